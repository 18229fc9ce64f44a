#include "postgres/server/observe/proof_of_life.hpp"

namespace repld::postgres {

namespace {

constexpr life_verdict verdict_lives{.lives = true};
constexpr life_verdict verdict_waits_for_disk{
    .stalled = true, .disk_wait = true, .why = "it is waiting for its disk"};

constexpr life_verdict verdict_hangs(std::string_view why) {
    return {.why = why};
}

constexpr life_verdict verdict_stalled(std::string_view why) {
    return {.stalled = true, .why = why};
}

}  // namespace

life_verdict judge_life(const life_signs& signs) noexcept {
    if (signs.held) return verdict_hangs("the postmaster is stopped by a signal or a debugger");
    if (signs.refused || signs.wal_written) return verdict_lives;
    if (signs.answer == postmaster_answer::nobody_listens && signs.woke) return verdict_lives;
    // In a storm of connections the postmaster is too busy to answer in time.
    const bool accepts = signs.answer == postmaster_answer::answers ||
                         (signs.answer == postmaster_answer::silent && signs.forks);
    if (accepts && signs.login != login_process::none && signs.login != login_process::stands)
        return verdict_lives;
    if (signs.disk_wait) return verdict_waits_for_disk;
    if (accepts)
        return verdict_stalled(signs.login == login_process::none
                                   ? "the monitoring query is waiting, and no WAL is being written"
                                   : "a login is waiting, and no WAL is being written");
    return verdict_hangs(signs.answer == postmaster_answer::silent
                             ? "the postmaster is not responding"
                             : "nothing is listening at the server's address, and none of its "
                               "processes is active");
}

life_verdict judge_work(const work_signs& signs) noexcept {
    constexpr duration still_counts_after = std::chrono::seconds(3);
    if (signs.still_for < still_counts_after) return verdict_lives;
    if (signs.held)
        return verdict_hangs("one of its processes is stopped by a signal or a debugger");
    if (signs.disk_wait) return verdict_waits_for_disk;
    switch (signs.in) {
        // It has clients, and not every wait for a disk shows as one.
        case work_signs::phase::standby: return verdict_stalled("its walreceiver is blocked");
        case work_signs::phase::shutdown: return verdict_hangs("its shutdown is not advancing");
        case work_signs::phase::start: break;
    }
    constexpr std::string_view why = "its start is not advancing";
    return signs.busy ? verdict_stalled(why) : verdict_hangs(why);
}

void note_verdict(const life_verdict& verdict, server_observation& seen) {
    if (verdict.lives) return;
    seen.stalled = verdict.stalled;
    seen.waits_for_disk = verdict.disk_wait;
    seen.hangs = !verdict.stalled;
    seen.reason = seen.reason.empty() ? std::string(verdict.why)
                                      : std::string(verdict.why) + " (" + seen.reason + ")";
}

role_verdict judge_role(const role_signs& signs) noexcept {
    switch (signs.control) {
        case cluster_state_on_disk::in_production:
            // After a crash the control file says so until recovery has begun. A postmaster that
            // was just started has no startup process yet.
            if (signs.startup || !signs.walwriter) return {server_state::starting};
            return {server_state::primary};
        case cluster_state_on_disk::in_archive_recovery: break;
        case cluster_state_on_disk::starting_up:
        case cluster_state_on_disk::shut_down:
        case cluster_state_on_disk::shut_down_in_recovery:
        case cluster_state_on_disk::shutting_down:
        case cluster_state_on_disk::in_crash_recovery: return {server_state::starting};
    }
    // The end of recovery removes the signal file some time before it writes the control file.
    if (signs.promote_file || !signs.signal_file) return {server_state::primary, true};
    // A promotion that recovery has taken up shows in no file until all WAL is replayed. It first
    // ends the walreceiver and every pause, and then waits for nothing.
    if (signs.walreceiver || signs.startup_rests) return {server_state::standby};
    return {server_state::unknown, false,
            "the server is replaying WAL, and without a session repld cannot tell whether it is "
            "being promoted"};
}

}  // namespace repld::postgres
