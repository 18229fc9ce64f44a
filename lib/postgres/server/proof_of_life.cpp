#include "postgres/server/proof_of_life.hpp"

namespace repld::postgres {

life_verdict judge_life(const life_signs& signs) noexcept {
    if (signs.held) return {false, "the postmaster is stopped by a signal or a debugger"};
    if (signs.refused || signs.wal_written) return {true};
    switch (signs.answer) {
        case postmaster_answer::silent: return {false, "the postmaster is not responding"};
        case postmaster_answer::nobody_listens:
            if (signs.woke) return {true};
            return {false,
                    "nothing is listening at the server's address, and none of its processes is "
                    "active"};
        case postmaster_answer::answers: break;
    }
    switch (signs.login) {
        case login_process::ended:
        case login_process::waits:
        case login_process::works: return {true};
        case login_process::none: return {false, "the monitoring query has not returned"};
        case login_process::stands: break;
    }
    return {false, "a login is stuck, and no WAL is being written"};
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
