// Runs pg_upgrade and the steps around it: initdb with the old server's properties, checks while
// the old server runs, and the timeline of the new data.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/upgrade_home.hpp"

namespace repld::postgres {

// The properties that initdb needs so that pg_upgrade accepts the new data.
struct old_properties {
    std::string owner{};  // the superuser that initdb made
    std::string encoding{};
    std::string collate{};
    std::string ctype{};
    char provider = 'c';            // of locales: libc, icu, builtin
    std::string provider_locale{};  // of the latter two
    bool checksums = false;
    std::uint64_t wal_segment_size = 0;  // bytes
    bool group_access = false;
};
// Asks the running server. Errors: those of connection::open() and query().
[[nodiscard]] task<result<old_properties>> ask_properties(std::string conninfo, duration limit);
// The arguments of initdb; `wal`: where pg_wal is to lie, empty: in the data directory. Pure.
[[nodiscard]] std::vector<std::string> initdb_arguments(const old_properties& old,
                                                        const std::filesystem::path& place,
                                                        const std::filesystem::path& wal,
                                                        int version);

struct upgrade_request {
    std::filesystem::path old_programs{};
    std::filesystem::path new_programs{};
    server_home old{};
    server_home fresh{};  // where the new data grow
    std::filesystem::path sockets{};
    std::string owner{};
    std::function<void(std::string step)> on_step{};  // in pg_upgrade's words
    duration limit{};
    int old_version = 0;
    std::filesystem::path logs{};  // where pg_upgrade's logs are kept
    disk_runner disk{};
};

using upgrade_notices = std::vector<std::string>;  // pg_upgrade's warnings

// Errors of all: io (with the program's last words), timed_out.
[[nodiscard]] task<result<void>> make_new_data(std::filesystem::path new_programs,
                                               std::vector<std::string> arguments, duration limit);
// pg_upgrade --check. The old server may run, and lets the owner in by its pg_hba.conf then.
[[nodiscard]] task<result<upgrade_notices>> check_upgrade(upgrade_request request);
// Links the files. Precondition: neither server runs. Errors: also corrupt, if a transaction wrote
// to the old server while pg_upgrade had it running; the old data is intact, the new data is not.
[[nodiscard]] task<result<upgrade_notices>> run_upgrade(upgrade_request request);

// "Checking for prepared transactions                            ok" -> its first words; empty: no
// step. Pure.
[[nodiscard]] std::string upgrade_step_of(std::string_view line);

// The new data continue on this timeline, which is above theirs. Their system identifier.
// Precondition: shut down cleanly.
[[nodiscard]] task<result<std::uint64_t>> put_on_timeline(std::filesystem::path new_programs,
                                                          std::filesystem::path place,
                                                          timeline_id timeline, duration limit);

}  // namespace repld::postgres
