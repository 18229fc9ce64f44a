#include "server/unreplayed_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/disk_worker.hpp"
#include "postgres/server/control/wal_salvage.hpp"

namespace repld {

task<lsn> last_complete_record(postgres::local_server& server, const postgres::observation& seen,
                               timeline_id timeline) {
    // Clients wait, and the pages were written a moment ago.
    constexpr duration scan_limit = std::chrono::milliseconds(200);
    const lsn replayed = seen.replay;
    if (seen.wal_end <= replayed || seen.wal_segment_size == 0) co_return replayed;
    auto scan = async::job(postgres::find_end_of_wal, server.settings().data_directory,
                           wal_position{timeline, seen.wal_end}, seen.wal_segment_size);
    const auto end = co_await server.read_disk(std::move(scan), scan_limit);
    co_return end ? std::max(end->end, replayed) : replayed;
}

note wal_not_replayed(lsn fork, lsn complete) {
    return {severity::error, "wal_not_replayed",
            fmt::format("recovery ended at {}, but this node had received WAL up to {}: a segment "
                        "was damaged or replaced, and the commits after that point are missing; "
                        "check the storage and restore_command, and run \"replctl cluster lost\"",
                        to_string(fork), to_string(complete))};
}

note promotion_called_off(const error& why) {
    return {severity::error, "wal_not_replayed",
            fmt::format("not promoting this node: {}; check its storage for damage", why.message)};
}

}  // namespace repld
