#include "postgres/client/session_settings.hpp"

#include <array>

namespace repld::postgres {
namespace {

struct own_setting {
    const char* name;
    const char* value;
    int since = 0;  // the first version that has it
};

constexpr int version_14 = 140000;
constexpr int version_17 = 170000;

// The time limits come first: they could end the statements that follow.
constexpr std::array own_settings{
    own_setting{"statement_timeout", "0"}, own_setting{"transaction_timeout", "0", version_17},
    own_setting{"lock_timeout", "0"}, own_setting{"idle_in_transaction_session_timeout", "0"},
    own_setting{"idle_session_timeout", "0", version_14},
    // ALTER ROLE ... SET role gives its sessions the rights of another one.
    own_setting{"role", "none"}, own_setting{"default_transaction_isolation", "'read committed'"},
    own_setting{"default_transaction_read_only", "off"},
    own_setting{"default_transaction_deferrable", "off"},
    // A function or table in "public" could be anybody's, and must never run with repld's rights.
    own_setting{"search_path", "pg_catalog"}, own_setting{"row_security", "on"},
    // A commit that waits for standbys would hang exactly when it is needed.
    own_setting{"synchronous_commit", "local"},
    // These decide how answers are written and literals are read.
    own_setting{"client_encoding", "'UTF8'"}, own_setting{"standard_conforming_strings", "on"},
    own_setting{"bytea_output", "hex"}, own_setting{"datestyle", "'ISO, YMD'"},
    own_setting{"intervalstyle", "postgres"}, own_setting{"extra_float_digits", "1"},
    own_setting{"transform_null_equals", "off"}, own_setting{"client_min_messages", "notice"},
    // Compiling takes longer than any statement of repld's.
    own_setting{"jit", "off"}};

void add_options(conninfo& c, const std::string& more) {
    const std::string given = c.get("options").value_or("");
    c.set("options", given.empty() ? more : given + " " + more);
}

}  // namespace

std::string session_settings(int server_version) {
    std::string sql;
    for (const own_setting& each : own_settings) {
        if (each.since > server_version) continue;
        sql += std::string(sql.empty() ? "SET " : "; SET ") + each.name + " = " + each.value;
    }
    return sql;
}

bool takes_settings(const conninfo& c) {
    return !c.has("replication");
}

void log_in_plainly(conninfo& c, int major) {
    add_options(c, "-c session_preload_libraries=");
    if (major * 10000 >= version_17) add_options(c, "-c event_triggers=off");
}

void settle_program(conninfo& c) {
    add_options(c,
                "-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 "
                "-c default_transaction_isolation=read\\ committed "
                "-c default_transaction_read_only=off -c role=none "
                // pg_rewind's list of files looks expensive: compiling it takes a second.
                "-c jit=off");
}

}  // namespace repld::postgres
