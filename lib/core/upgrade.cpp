#include "core/upgrade.hpp"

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
        return "how the old primary ended is not known";
    if (standby.system_identifier != primary.system_identifier)
        return "its data are not those of the old primary";
    if (!standby.clean) return "its PostgreSQL was not shut down cleanly";
    if (standby.checkpoint != primary.checkpoint)
        return "its last checkpoint is at " + to_string(standby.checkpoint) +
               ", the old primary ended with one at " + to_string(primary.checkpoint);
    if (standby.end > primary.end)
        return "it goes up to " + to_string(standby.end) + ", beyond the old primary's end at " +
               to_string(primary.end);
    if (standby.checksums != primary.checksums)
        return "data checksums are on at one of the two only";
    return {};
}

}  // namespace repld
