// The two files through which the daemon and the gate talk. Both have the syntax of
// postgresql.conf. The functions block on the disk.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld::postgres {

// What the daemon knows, in its state directory.
struct gate_state {
    std::filesystem::path data_directory{};
    std::filesystem::path config_file{};  // may be empty
    timeline_id timeline = 0;             // the cluster's newest; 0: none is known
    std::vector<wal_position> forks{};    // where each of its ancestors was left; oldest first
    timeline_id tainted = 0;              // R26

    // The rest holds only while this daemon runs.
    pid_t daemon = 0;
    std::uint64_t daemon_start = 0;
    bool is_current = false;  // the cluster has no later timeline
    // Until then the archive supplies no history file, and only WAL below `limit`.
    boot_time limit_until{};
    lsn limit{};
    // During a promotion: since and until when it waits, and the end of the WAL that it waits for.
    boot_time wait_from{};
    boot_time wait_until{};
    lsn archived{};
    lsn reported{};  // the part of that which the last primary has vouched for
    bool operator==(const gate_state&) const = default;
};

// Nothing: there is no file. A damaged one, as after a power cut, gives an empty state.
[[nodiscard]] std::optional<gate_state> read_gate_state(const std::filesystem::path& directory);
// Nothing removes the file. Not durable unless it has a taint, since a failover may be waiting.
[[nodiscard]] result<void> write_gate_state(const std::filesystem::path& directory,
                                            const std::optional<gate_state>& state);

inline constexpr int highest_ordinary_status = 125;  // as in RestoreArchivedFile()

enum class fetch_kind { segment, history };
enum class fetch_outcome {
    running,
    fetched,  // the gate has yet to judge the file
    delivered,
    unneeded,
    absent,  // an ordinary failure of the command, which may also mean an outage
    failed,  // a signal, a status above 125, or no end
    rejected
};

// The last run of the user's command, in the spool.
struct fetch_record {
    std::string name{};
    std::uint32_t command = 0;  // a checksum
    fetch_outcome outcome = fetch_outcome::absent;
    std::string problem{};  // completes "restore_command ..."
    std::string output{};   // the command's last line
    boot_time started{};
    duration slowest{};     // among the deliveries since the last miss
    unsigned timeouts = 0;  // in a row
    bool is_first = true;   // of its kind in this recovery
    bool operator==(const fetch_record&) const = default;
};

// Below the data directory. Backups and pg_rewind skip it, and PostgreSQL removes it at its start.
inline constexpr const char* gate_spool = "base/pgsql_tmp/pgsql_tmp.repld";
// A file in the spool: recovery has been asked to end. PostgreSQL removes its own signal file.
inline constexpr const char* promotion_mark = "promoted";
[[nodiscard]] std::filesystem::path spool_of(fetch_kind kind);

// An empty name: there is none.
[[nodiscard]] fetch_record read_fetch_record(const std::filesystem::path& data, fetch_kind kind);
[[nodiscard]] result<void> write_fetch_record(const std::filesystem::path& data, fetch_kind kind,
                                              const fetch_record& record);

}  // namespace repld::postgres
