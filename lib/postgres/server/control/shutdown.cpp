#include "postgres/server/control/shutdown.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <csignal>
#include <utility>

#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/control/archiver.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

// Their progress cannot be seen from outside: a logical walsender that only waits for a
// confirmation reads WAL as busily as one that decodes.
constexpr duration confirmation_limit = std::chrono::seconds(2);
constexpr duration backlog_limit = std::chrono::seconds(8);
constexpr duration shutdown_file_limit = std::chrono::milliseconds(500);
constexpr std::size_t blockers_named_max = 3;

std::string describe_process(pid_t pid) {
    const auto words = process::command_line(pid);
    if (words.empty()) return fmt::format("process {}", pid);
    return fmt::format("process {} ({})", pid, short_title(words.front()));
}

std::string list_processes(const server_activity& sample, server_role role) {
    std::string out;
    std::size_t count = 0;
    for (const process_activity& p : sample)
        if (p.role == role && ++count <= blockers_named_max)
            out += (out.empty() ? "" : ", ") + describe_process(p.pid);
    if (count > blockers_named_max) out += fmt::format(" and {} more", count - blockers_named_max);
    return out;
}

// In the order in which a fast shutdown waits for them. From PostgreSQL 18 on, the checkpointer
// outlives its checkpoint.
std::string describe_blockers(const server_activity& sample, bool checkpoint_written) {
    if (has_role(sample, server_role::session))
        return fmt::format("sessions that have not exited: {}",
                           list_processes(sample, server_role::session));
    std::string out;
    if (!checkpoint_written && has_role(sample, server_role::checkpointer))
        out = "the shutdown checkpoint has not been written yet";
    if (has_role(sample, server_role::walsender))
        out += std::string(out.empty() ? "" : "; ") + "standbys that have not confirmed all WAL: " +
               list_processes(sample, server_role::walsender);
    if (out.empty() && has_role(sample, server_role::archiver))
        out = "the archiver has not archived all WAL";
    return out.empty() ? "the postmaster has not exited" : out;
}

using namespace std::chrono_literals;

// After the end of the postmaster: for its last children, and for a program to read the control
// file.
constexpr duration afterwards = 1s;
constexpr duration stop_look_again = 2ms;
constexpr duration statistics_limit = 100ms;
constexpr std::size_t last_files_max = 3;
constexpr duration last_files_limit = 1s;

// The position of the shutdown checkpoint, once the control file has it. It is written after the
// last session has ended, and nothing writes WAL after it (ShutdownXLOG in xlog.c). Walsenders may
// live longer, and so may backends that only refuse late clients. Read twice, since the file may be
// in the middle of a write.
result<stored_control> final_checkpoint(const std::filesystem::path& data_directory) {
    auto first = stored_control_of(data_directory);
    if (!first || first->state != cluster_state_on_disk::shut_down)
        return error{errc::refused, "the shutdown checkpoint has not been written yet"};
    const auto second = stored_control_of(data_directory);
    if (!second || *second != *first)
        return error{errc::refused, "the control file is being written"};
    return first;
}

}  // namespace

task<std::string> shutdown_deadline::blockers() {
    const auto sample = co_await sample_activity(server());
    if (!sample) co_return "the server processes could not be inspected";
    const auto checkpoint = co_await server().looking.run(
        async::job(final_checkpoint, server().settings.data_directory), shutdown_file_limit);
    co_return describe_blockers(*sample, checkpoint.has_value());
}

task<bool> shutdown_deadline::has_no_checkpoint_to_send() {
    const auto sample = co_await sample_activity(server());
    if (!sample || has_role(*sample, server_role::session) ||
        has_role(*sample, server_role::walsender))
        co_return false;
    const auto control = co_await server().looking.run(
        async::job(stored_control_of, server().settings.data_directory), shutdown_file_limit);
    co_return control.has_value() && control->state != cluster_state_on_disk::shut_down &&
        control->state != cluster_state_on_disk::shutting_down;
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
        server().note(note_level::warning, fmt::format("terminating {}: the shutdown is waiting "
                                                       "for replication clients to confirm all WAL",
                                                       describe_process(p.pid)));
        terminate(p);
    }
    if (!std::exchange(others_ended_, true)) extend();
    awaited_since_ = platform::boot_now();
}

// The archiver gets time for the last segment, and for a backlog only if that would be lost. Its
// progress does not move the deadline: that may take hours, and the server can restart at once.
// The postmaster ends an exclusive backup as its last step, and the server could not start without.
task<result<stored_control>> watched_stop::await_checkpoint(
    const process::process_watch& postmaster, pid_t pid, shutdown_deadline& deadline) {
    // All of this off the event loop: finding the children takes a scan of /proc.
    struct progress {
        stored_control control;
        bool in_backup = false;
        bool archives = false;
        bool has_backlog = false;
    };
    std::function<result<progress>()> look = [directory = server_.settings.data_directory,
                                              pid]() -> result<progress> {
        const auto control = final_checkpoint(directory);
        if (!control) return control.error();
        std::error_code failed;
        progress now{*control, std::filesystem::exists(directory / "backup_label", failed),
                     find_child(pid, server_role::archiver).has_value()};
        if (!now.archives) return now;
        const auto waiting = waiting_for_archiver(directory);
        now.has_backlog = waiting && waiting->size() > last_files_max;
        return now;
    };
    auto command_patience = server_.settings.leaves_backlog();
    boot_time halt_at = boot_time::max();
    boot_time leave_at = boot_time::max();
    while (!postmaster.dead() && !passed(deadline.at())) {
        co_await until_dead(postmaster, std::min(until(deadline.at()), stop_look_again));
        auto found = co_await server_.looking.run(look, until(deadline.at()));
        if (found && !found->in_backup) {
            if (!found->archives || passed(leave_at)) co_return found->control;
            halt_at = std::min(halt_at, platform::boot_now() + last_files_limit);
            if (command_patience && (found->has_backlog || passed(halt_at))) {
                const process_life halted = co_await halt_archiver(server_, until(deadline.at()));
                if (halted.pid != 0) leave_at = platform::boot_now() + *command_patience;
                command_patience.reset();
            }
        }
        if (found) deadline.fix();
        co_await deadline.poll();
    }
    co_return error{errc::timed_out, "the shutdown checkpoint has not been written yet"};
}

// Ends the remaining processes of a server that has written its shutdown checkpoint. Its
// checkpointer may still have to write the statistics.
task<void> watched_stop::end_the_rest(boot_time deadline) {
    const auto held = server_.shared_from_this();
    const boot_time patience = std::min(deadline, platform::boot_now() + statistics_limit);
    while (!passed(patience)) {
        const auto busy = co_await server_.looking.run(
            async::job(find_child, postmaster_.pid, server_role::checkpointer), until(patience));
        if (!busy || !busy->has_value()) break;
        co_await pause_for(stop_look_again);
    }
    const auto ended = co_await kill_all(server_.looking, server_.settings.data_directory,
                                         server_.known_processes(), deadline);
    if (!ended) server_.note(note_level::warning, ended.error().message);
    ending_ = false;
}

task<result<stop_report>> watched_stop::report_stopped(boot_time deadline) {
    auto control = co_await server_.looking.run(
        async::job(stored_control_of, server_.settings.data_directory), until(deadline));
    if (!control) co_return std::move(control).error();
    if (control->state != cluster_state_on_disk::shut_down) {
        co_return error{
            errc::io, "PostgreSQL exited without a shutdown checkpoint",
            fmt::format(R"(The state in the control file is "{}".)", to_string(control->state)), "",
            error_kind::unclean_stop};
    }
    stop_report report;
    report.stopped = true;
    report.checkpoint = {control->timeline, control->checkpoint};
    co_return report;
}

task<result<stop_report>> watched_stop::run(shutdown_deadline& deadline) {
    const auto& directory = server_.settings.data_directory;
    postmaster_ = {};
    auto alive = co_await server_.find(until(deadline.at()));
    if (!alive) co_return std::move(alive).error();
    if (alive->has_value()) {
        const process_life life = server_.last_postmaster;
        auto watch = process::process_watch::open(server_.executor, life.pid, life.start_ticks);
        if (watch) {
            auto sent = watch->send(SIGINT);
            if (!sent && sent.error().code != errc::unreachable) co_return std::move(sent).error();
            postmaster_ = life;
            // Clients wait from this signal on.
            const auto through = co_await await_checkpoint(*watch, life.pid, deadline);
            if (through) {
                stop_report report;
                report.stopped = true;
                report.checkpoint = {through->timeline, through->checkpoint};
                co_return report;
            }
            if (!watch->dead()) {
                stop_report report;
                report.kept_by = co_await deadline.blockers();
                co_return report;
            }
        } else if (watch.error().code != errc::unreachable) {
            co_return std::move(watch).error();
        }
    }
    const boot_time last = deadline.at() + afterwards;
    if (!co_await wait_for_end(server_.looking, directory, last)) {
        stop_report report;
        report.kept_by = "the postmaster has exited, but some of its child processes have not";
        co_return report;
    }
    co_return co_await report_stopped(last);
}

task<result<void>> watched_stop::seal(boot_time deadline) {
    // If the server was started meanwhile, it was as a primary. The control file shows that only
    // once it is up, but the postmaster is another one.
    std::function<result<stored_control>()> look = [directory = server_.settings.data_directory,
                                                    own = postmaster_] {
        const auto there = find_postmaster(directory);
        const bool same = there && (!there->has_value() ||
                                    process_life{(*there)->file.pid, (*there)->start_ticks} == own);
        auto through = final_checkpoint(directory);
        if (!same || !through)
            through =
                error{errc::refused, "cannot demote PostgreSQL to a standby while it is running"};
        return through;
    };
    // Beside a running primary the file would demote it at the next crash of a backend.
    const auto through = co_await server_.looking.run(look, until(deadline));
    if (!through) co_return through.error();
    auto sealed = co_await server_.disk.run(
        async::job(leave_as_standby, server_.settings.data_directory), until(deadline));
    if (!sealed) co_return sealed;
    // A server that was started before the file existed has its own pid by now.
    const auto after_all = co_await server_.looking.run(look, until(deadline));
    if (!after_all) co_return after_all.error();
    if (*after_all != *through)
        co_return error{errc::refused, "PostgreSQL was started while being demoted to a standby"};
    if (!ending_) {
        ending_ = true;
        death_.stop();
        async::spawn(server_.executor, end_the_rest(deadline));
    }
    co_return sealed;
}

}  // namespace repld::postgres
