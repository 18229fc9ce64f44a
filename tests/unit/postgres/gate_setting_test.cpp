// The gate's prefix in restore_command, and what earlier releases have left there.
#include "postgres/gate/gate_setting.hpp"

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/gate/gate_state.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

const gate_paths odd_gate{"/opt/it's 100%/repld-gate", "/var/lib/repld"};

std::optional<std::string> stored_command(const std::filesystem::path& data) {
    return read_auto_setting(data, restore_parameter).value();
}

}  // namespace

TEST_CASE("the user's restore_command survives the gate, wherever it is set") {
    const testing::temporary_directory dir;
    const std::string command = "fetch '%f' \"%p\" %r; : command; # 100%%";
    const std::string file = GENERATE("postgresql.conf", "postgresql.auto.conf");
    std::ofstream(dir.path() / "postgresql.conf").flush();
    std::ofstream(dir.path() / file) << "restore_command = " << quote_setting(command) << "\n";
    const auto before = stored_command(dir.path());
    REQUIRE(set_gate(dir.path(), odd_gate));
    CHECK(is_gated(stored_command(dir.path()).value()));
    CHECK(users_command(stored_command(dir.path()).value()) == command);
    CHECK(configured_restore_command(dir.path()).value() == command);
    CHECK(gate_changes(dir.path(), {}, odd_gate).value().empty());
    REQUIRE(set_gate(dir.path(), std::nullopt));
    CHECK(stored_command(dir.path()) == before);
}

TEST_CASE("a restore_command that release 0.5 has disabled or wrapped is restored") {
    const testing::temporary_directory dir;
    const auto [stored, saved, restored] =
        GENERATE(table<std::string, const char*, std::optional<std::string>>(
            {{"false", "=own %f %p", "own %f %p"},
             {"false", "", std::nullopt},
             {"false", nullptr, "false"},
             {": repld wraps postgresql.auto.conf; trap 'x' EXIT; own %f", nullptr, "own %f"},
             {": repld wraps postgresql.conf; trap 'x' EXIT; conf %f", nullptr, std::nullopt}}));
    std::ofstream(dir.path() / "postgresql.conf") << "restore_command = 'conf %f'\n";
    REQUIRE(write_auto_settings(dir.path(), {{restore_parameter, stored}}));
    if (saved != nullptr) std::ofstream(dir.path() / "repld.restore_command") << saved;
    const bool with_gate = GENERATE(false, true);
    REQUIRE(set_gate(dir.path(), with_gate ? std::optional(odd_gate) : std::nullopt));
    CHECK(read_users_entry(dir.path(), restore_parameter).value() == restored);
    CHECK(configured_restore_command(dir.path()).value() == restored.value_or("conf %f"));
    CHECK_FALSE(std::filesystem::exists(dir.path() / "repld.restore_command"));
}

TEST_CASE("the gate reads the state that the daemon has written") {
    const testing::temporary_directory dir;
    CHECK_FALSE(read_gate_state(dir.path()));
    gate_state state{"/data/it's", "/etc/postgresql.conf", 12, {{2, lsn{9}}, {10, lsn{99}}}, 12};
    state.limit_until = boot_time::max();
    state.limit = lsn{UINT64_MAX};
    REQUIRE(write_gate_state(dir.path(), state));
    CHECK(read_gate_state(dir.path()) == state);
    std::ofstream(dir.path() / "archive-gate").flush();
    CHECK(read_gate_state(dir.path()) == gate_state());
}
