// PgBouncer's admin console. Each call is one command on a session of open_console().
//
// PAUSE works on one database at a time, so that a pause made by a person stays visible and is left
// alone. It answers when no transaction is open any more. If another session sends RESUME, a
// waiting PAUSE hangs for ever (pgbouncer issue 715). So end the waiting session first, then resume
// on another.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"

namespace repld::postgres {

// Errors: as connection::open().
[[nodiscard]] task<result<std::unique_ptr<connection>>> open_console(std::string conninfo_text,
                                                                     duration limit);

// SHOW CONFIG.
using pooler_settings = std::map<std::string, std::string>;
[[nodiscard]] task<result<pooler_settings>> read_pooler_settings(connection& console,
                                                                 duration limit);

struct pooled_database {
    std::string name;
    bool paused = false;
    std::string host{};
    std::string port{};
    bool operator==(const pooled_database&) const = default;
};

// Databases that clients have asked for or that PgBouncer's configuration names, without the
// console's own.
[[nodiscard]] task<result<std::vector<pooled_database>>> pooled_databases(connection& console,
                                                                          duration limit);
// Error: timed_out when transactions stay open. The session cannot be used any more then, and the
// database stays paused until it is resumed.
[[nodiscard]] task<result<void>> pause_database(connection& console, std::string name,
                                                duration limit);
// A database that is not paused, or no longer there, is no error.
[[nodiscard]] task<result<void>> resume_database(connection& console, std::string name,
                                                 duration limit);
// Closes all client and server connections of the database, and leaves it paused.
[[nodiscard]] task<result<void>> kill_database(connection& console, std::string name,
                                               duration limit);
// The databases in which a client still holds a server connection that a reload has made obsolete.
[[nodiscard]] task<result<std::set<std::string>>> databases_with_obsolete_servers(
    connection& console, duration limit);
// PgBouncer reads its configuration again.
[[nodiscard]] task<result<void>> reload_pooler(connection& console, duration limit);

// The databases in `answer`, the answer to SHOW DATABASES.
[[nodiscard]] std::vector<pooled_database> read_pooled(const row_set& answer);

}  // namespace repld::postgres
