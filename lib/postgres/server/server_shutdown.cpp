#include "postgres/server/server_shutdown.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "postgres/format/controldata.hpp"
#include "postgres/server/server_rule.hpp"
#include "postgres/server/server_state.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

// Their progress cannot be seen from outside: a logical walsender that only waits for a
// confirmation reads WAL as busily as one that decodes.
constexpr duration confirmation_limit = std::chrono::seconds(2);
constexpr duration backlog_limit = std::chrono::seconds(8);
constexpr std::uint64_t sender_backlog_bytes = std::uint64_t{1024} * 1024;
constexpr duration shutdown_file_limit = std::chrono::milliseconds(500);
constexpr std::size_t blockers_named_max = 3;

std::string describe_process(pid_t pid) {
    const auto words = process::command_line(pid);
    return "process " + std::to_string(pid) +
           (words.empty() ? "" : " (" + std::string(short_title(words.front())) + ")");
}

std::string list_processes(const server_activity& sample, server_role role) {
    std::string out;
    std::size_t count = 0;
    for (const process_activity& p : sample)
        if (p.role == role && ++count <= blockers_named_max)
            out += (out.empty() ? "" : ", ") + describe_process(p.pid);
    if (count > blockers_named_max)
        out += " and " + std::to_string(count - blockers_named_max) + " more";
    return out;
}

// In the order in which a fast shutdown waits for them.
std::string describe_blockers(const server_activity& sample) {
    if (has_role(sample, server_role::session))
        return "sessions that do not end: " + list_processes(sample, server_role::session);
    std::string out;
    if (has_role(sample, server_role::checkpointer))
        out = "the shutdown checkpoint is not written yet";
    if (has_role(sample, server_role::walsender))
        out += std::string(out.empty() ? "" : "; ") + "standbys that have not confirmed all WAL: " +
               list_processes(sample, server_role::walsender);
    if (out.empty() && has_role(sample, server_role::archiver))
        out = "the archiver has not archived all WAL";
    return out.empty() ? "the postmaster has not ended" : out;
}

}  // namespace

task<std::string> shutdown_deadline::blockers() {
    const auto sample = co_await sample_activity(server());
    if (!sample) co_return "its processes cannot be examined";
    co_return describe_blockers(*sample);
}

// PostgreSQL waits for them before the shutdown checkpoint (WalSndWaitStopping) and after it. The
// control file says "shutting down" only in between.
task<bool> shutdown_deadline::awaits_walsenders(const server_activity& sample) {
    if (has_role(sample, server_role::session) || !has_role(sample, server_role::walsender))
        co_return false;
    std::function<result<bool>()> check = [directory = server().settings.data_directory] {
        const auto alive = find_postmaster(directory);
        const auto control = stored_control_of(directory);
        return result<bool>(alive && alive->has_value() &&
                            (*alive)->file.status == postmaster_status::stopping && control &&
                            control->state != cluster_state_on_disk::shutting_down);
    };
    const auto awaits = co_await server().looking.run(std::move(check), shutdown_file_limit);
    co_return awaits.value_or(false);
}

known_sender shutdown_deadline::sender_of(pid_t pid) const {
    const auto found = senders_.find(pid);
    return found == senders_.end() ? known_sender{} : found->second;
}

// Members come last: they may only be waiting for the shutdown checkpoint that the others delay.
server_activity shutdown_deadline::next_to_end(server_activity sample) const {
    std::erase_if(sample, [this](const process_activity& p) {
        return p.role != server_role::walsender ||
               (successor_ != 0 && sender_of(p.pid).member == successor_);
    });
    const auto of_member = [this](const auto& p) { return sender_of(p.pid).member != 0; };
    if (!others_ended_ && !std::all_of(sample.begin(), sample.end(), of_member))
        std::erase_if(sample, of_member);
    return sample;
}

void shutdown_deadline::terminate(const process_activity& walsender) {
    terminated_.insert(walsender.pid);
    static_cast<void>(
        signal_process(server().executor, {walsender.pid, walsender.start_ticks}, SIGTERM)
            .has_value());
}

task<void> shutdown_deadline::examine(const server_activity& sample, bool advanced) {
    // One whose client reads nothing blocks in sending its FATAL message, until the next signal.
    for (const process_activity& p : sample)
        if (terminated_.contains(p.pid) && p.role == server_role::walsender) terminate(p);
    bool awaited = false;
    if (!advanced) awaited = co_await awaits_walsenders(sample);
    if (!awaited) awaited_since_ = platform::boot_now();
    const server_activity chosen = next_to_end(sample);
    // After a switchover a member fetches its backlog from the new primary.
    const bool behind = std::any_of(chosen.begin(), chosen.end(), [this](const auto& p) {
        const known_sender sender = sender_of(p.pid);
        return sender.behind && (sender.member == 0 || successor_ == 0);
    });
    if (chosen.empty() || !passed(awaited_since_ + (behind ? backlog_limit : confirmation_limit)))
        co_return;
    for (const process_activity& p : chosen) {
        server().note(note_level::warning,
                      "terminating " + describe_process(p.pid) +
                          ": the shutdown is waiting for replication clients to confirm all WAL");
        terminate(p);
    }
    if (!std::exchange(others_ended_, true)) extend();
    awaited_since_ = platform::boot_now();
}

known_senders local_server::state::describe_senders() const {
    known_senders found;
    for (const sender_facts& sender : last_senders) {
        const auto served = members_seen({sender}, members);
        found[sender.pid] = {served.empty() ? 0 : served.front().id,
                             sender.sent.value + sender_backlog_bytes < last_wal_end.value};
    }
    return found;
}

task<result<void>> local_server::stop(stop_mode mode, duration limit) {
    const auto held = state_;
    shutdown_deadline deadline(*held, limit, held->describe_senders());
    const std::string& service = held->settings.service.stop;
    start_gate& gate = held->starter.gate();
    // Its unit is known only while it runs, and the next start has to wait for that unit.
    if (const auto running = co_await held->find(shutdown_file_limit); running && *running)
        co_await gate.update((*running)->file.pid);
    if (mode == stop_mode::fast && !service.empty() && !gate.in_unit_stop()) {
        const auto own_stop = gate.begin_own_stop();
        service_command what{"stop", service, "stop PostgreSQL"};
        auto done = co_await deadline.run(std::move(what));
        if (!done) {
            // Such commands also fail for a server that is already stopped, and pg_ctl gives up
            // after a minute while the shutdown continues.
            const auto alive = co_await held->find(shutdown_file_limit);
            if (!alive ||
                (alive->has_value() && (*alive)->file.status != postmaster_status::stopping))
                co_return done;
        }
    } else {
        const int number = mode == stop_mode::fast ? SIGINT : SIGQUIT;
        auto sent = co_await held->signal(number, limit);
        if (!sent) co_return sent;
    }
    do {
        const boot_time next = std::min(deadline.at(), platform::boot_now() + progress_interval);
        if (co_await wait_for_end(held->looking, held->settings.data_directory, next))
            co_return result<void>{};
        co_await deadline.poll();
    } while (!passed(deadline.at()));
    const std::string blockers = co_await deadline.blockers();
    co_return time_is_up("stop PostgreSQL", "The shutdown makes no progress: " + blockers + ".");
}

}  // namespace repld::postgres
