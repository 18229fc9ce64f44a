#include "core/upgrade.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld {

namespace {

constexpr duration clock_step_max = std::chrono::milliseconds(100);
// WAL, catalogues of the new version, and some air for the server that runs beside it.
constexpr std::uint64_t trial_extra = std::uint64_t{512} << 20U;
constexpr std::uint64_t left_to_server = std::uint64_t{256} << 20U;

}  // namespace

// A switchover is possible before the upgrade pauses the cluster, and as soon as the new server
// serves. The person means the switchover then.
abort_target target_of_abort(const abort_view& v) {
    const bool upgrade = v.upgrade && !v.new_serves && !v.switchover;
    if (upgrade && !v.another_leads) return abort_target::upgrade;
    return v.leads ? abort_target::operation : abort_target::ask_leader;
}

bool clock_was_set(duration before, duration now) {
    return std::chrono::abs(now - before) > clock_step_max;
}

std::uint64_t room_for_trial(std::uint64_t bytes) {
    return bytes + bytes / 10 + trial_extra;
}

bool fills_the_disk(std::uint64_t free_bytes) {
    return free_bytes < left_to_server;
}

std::string why_no_links(const stopped_server& primary, const stopped_server& standby) {
    if (!primary.clean || !primary.checkpoint.end.valid())
        return "the old primary is not known to have shut down cleanly";
    if (standby.system_identifier != primary.system_identifier)
        return "its system identifier differs from the old primary's";
    if (!standby.clean) return "its PostgreSQL was not shut down cleanly";
    if (standby.checkpoint != primary.checkpoint)
        return fmt::format(
            "its last checkpoint is at {}, but the old primary's shutdown checkpoint is at {}",
            to_string(standby.checkpoint), to_string(primary.checkpoint));
    if (standby.end > primary.end)
        return fmt::format("its WAL ends at {}, beyond the old primary's end at {}",
                           to_string(standby.end), to_string(primary.end));
    if (standby.checksums != primary.checksums)
        return "its data checksum setting differs from the old primary's";
    return {};
}

}  // namespace repld
