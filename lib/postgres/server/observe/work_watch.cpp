#include "postgres/server/observe/work_watch.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "platform/boottime.hpp"
#include "postgres/server/postmaster.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {

namespace {

// If every process of a standby gets SIGTERM, as from systemd while the unit is still starting, the
// postmaster may replace the background writer. It then waits for it forever without signaling it.
bool only_waits_for_background_writer(pid_t postmaster) {
    bool found = false;
    for (const server_child& child :
         server_children(postmaster).value_or(std::vector<server_child>())) {
        if (child.role == server_role::session || child.role == server_role::startup) return false;
        found = found || short_title(child.title) == "background writer";
    }
    return found;
}

}  // namespace

process_wait wait_of(pid_t pid, const process_rest& rest) {
    if (rest.state == 'T' || rest.state == 't') return process_wait::held;
    if (rest.state != 'S' && rest.state != 'D') return process_wait::running;
    const std::string where = process::read_proc(pid, "wchan");
    const auto is_in = [&where](std::initializer_list<const char*> names) {
        return std::ranges::any_of(
            names, [&](const char* name) { return where.find(name) != std::string::npos; });
    };
    const bool polls = is_in({"poll", "select", "do_wait"});
    if (is_in({"refrigerator", "freezer"}) || (polls && rest.state == 'D'))
        return process_wait::held;
    // FUSE and network file systems may sleep interruptibly.
    if (rest.state == 'D' || is_in({"request_wait_answer", "fuse", "nfs", "rpc_wait"}))
        return process_wait::disk;
    return where.size() <= 1 || polls ? process_wait::idle : process_wait::other;
}

bool work_watch::begin_sample(process_life postmaster, work_signs::phase phase, bool advances) {
    constexpr duration sample_interval = std::chrono::seconds(1);
    if (advances || postmaster != postmaster_ || phase != signs_.in) {
        signs_.still_for = {};
        still_since_ = {};
    }
    if (postmaster != postmaster_) checkpointer_ = 0;
    postmaster_ = postmaster;
    signs_.in = phase;
    const boot_time now = platform::boot_now();
    if (now - sampled_at_ < sample_interval) return false;
    sampled_at_ = now;
    signs_ = {.in = phase};
    return true;
}

process_wait work_watch::add_process(pid_t pid) {
    const auto rest = pid != 0 ? rest_of(pid) : std::nullopt;
    const process_wait wait = rest ? wait_of(pid, *rest) : process_wait::idle;
    signs_.held = signs_.held || wait == process_wait::held;
    signs_.disk_wait = signs_.disk_wait || wait == process_wait::disk;
    return wait;
}

bool work_watch::stays_in_call(pid_t pid) {
    const process_wait wait = add_process(pid);
    if (wait == process_wait::idle || wait == process_wait::running) return false;
    const std::uint64_t sleeps = rest_of(pid).value_or(process_rest{}).sleeps;
    const bool same = pid == sleeper_ && sleeps == sleeps_;
    sleeper_ = pid;
    sleeps_ = sleeps;
    return same;
}

work_signs work_watch::end_sample(bool still) {
    if (!still) still_since_ = {};
    if (still && still_since_ == boot_time{}) still_since_ = sampled_at_;
    signs_.still_for = still ? sampled_at_ - still_since_ : duration::zero();
    return signs_;
}

void work_watch::add_children(pid_t postmaster) {
    for (const auto& child :
         process::children_of(postmaster).value_or(std::vector<process::process_info>()))
        add_process(child.pid);
}

work_signs work_watch::of_start(process_life postmaster, bool advances) {
    if (!begin_sample(postmaster, work_signs::phase::start, advances)) return signs_;
    signs_.busy = add_process(postmaster.pid) == process_wait::running;
    // Recovery may wait for a lock that another process holds.
    add_children(postmaster.pid);
    // Until there is a startup process, the postmaster does the work.
    const auto startup = find_child(postmaster.pid, server_role::startup);
    return end_sample(!startup || stays_in_call(startup->pid) || signs_.held || signs_.disk_wait);
}

work_signs work_watch::of_shutdown(process_life postmaster, bool advances) {
    if (!begin_sample(postmaster, work_signs::phase::shutdown, advances)) return signs_;
    add_process(postmaster.pid);
    add_children(postmaster.pid);
    // A wait for a session, a replication client or archive_command is legitimate.
    const auto checkpointer = find_child(postmaster.pid, server_role::checkpointer);
    return end_sample(stays_in_call(checkpointer ? checkpointer->pid : postmaster.pid) ||
                      signs_.held || signs_.disk_wait ||
                      only_waits_for_background_writer(postmaster.pid));
}

work_signs work_watch::of_standby(process_life postmaster, pid_t startup, pid_t walreceiver) {
    if (!begin_sample(postmaster, work_signs::phase::standby, false)) return signs_;
    // Replay has many reasons to wait, and a standby confirms commits meanwhile.
    const bool replay_held = add_process(startup) == process_wait::held;
    // It has to apply the commit rule before a promotion.
    if (checkpointer_ == 0 || !rest_of(checkpointer_)) {
        const auto found = find_child(postmaster.pid, server_role::checkpointer);
        checkpointer_ = found ? found->pid : 0;
    }
    const bool checkpointer_held = add_process(checkpointer_) == process_wait::held;
    const bool receiver_blocked = stays_in_call(walreceiver);
    return end_sample(replay_held || checkpointer_held || receiver_blocked);
}

}  // namespace repld::postgres
