// A planned handover stops the old primary's server under watch, and seals it (R38). A new daemon
// ends the sessions of the old one.
#include "postgres/server/server_handover.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <csignal>

#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// After the end of the postmaster: for its last children, and for a program to read the control
// file.
constexpr duration afterwards = 1s;
constexpr duration stop_look_again = 2ms;
constexpr duration statistics_limit = 100ms;

bool has_child(pid_t postmaster, server_role role) {
    const auto children = process::children_of(postmaster);
    return children && std::any_of(children->begin(), children->end(), [&](const auto& child) {
               const auto words = process::command_line(child.pid);
               return child.state == process::process_state::alive && !words.empty() &&
                      role_of_title(words.front()) == role;
           });
}

// The position of the shutdown checkpoint, once the control file has it. It is written after the
// last session has ended, and nothing writes WAL after it (ShutdownXLOG in xlog.c). Walsenders may
// live longer, and so may backends that only refuse late clients. Read twice, since the file may be
// in the middle of a write.
result<stored_control> final_checkpoint(const std::filesystem::path& data_directory) {
    auto first = stored_control_of(data_directory);
    if (!first || first->state != cluster_state_on_disk::shut_down)
        return error{errc::refused, "there is no shutdown checkpoint yet"};
    const auto second = stored_control_of(data_directory);
    if (!second || *second != *first)
        return error{errc::refused, "the control file is being written"};
    return first;
}

}  // namespace

// The archiver gets time to finish: no other node archives the rest of its WAL. Its progress does
// not move the deadline: its backlog may take hours, and the server can restart at once by then.
task<result<stored_control>> watched_stop::await_checkpoint(
    const process::process_watch& postmaster, pid_t pid, shutdown_deadline& deadline) {
    // All of this off the event loop: finding the children takes a scan of /proc.
    using progress = std::pair<stored_control, bool>;  // and whether the archiver still runs
    std::function<result<progress>()> look = [directory = server_.settings.data_directory,
                                              pid]() -> result<progress> {
        const auto control = final_checkpoint(directory);
        if (!control) return control.error();
        return progress(*control, has_child(pid, server_role::archiver));
    };
    while (!postmaster.dead() && !passed(deadline.at())) {
        co_await until_dead(postmaster, std::min(until(deadline.at()), stop_look_again));
        auto found = co_await server_.looking.run(look, until(deadline.at()));
        if (found && !found->second) co_return found->first;
        if (found) deadline.fix();
        co_await deadline.poll();
    }
    co_return error{errc::timed_out, "there is no shutdown checkpoint yet"};
}

// Ends the remaining processes of a server that has written its shutdown checkpoint. Its
// checkpointer may still have to write the statistics.
task<void> watched_stop::end_the_rest(boot_time deadline) {
    const auto held = server_.shared_from_this();
    const boot_time patience = std::min(deadline, platform::boot_now() + statistics_limit);
    std::function<result<bool>()> writes = [pid = postmaster_.pid] {
        return result<bool>(has_child(pid, server_role::checkpointer));
    };
    while (!passed(patience)) {
        const auto busy = co_await server_.looking.run(writes, until(patience));
        if (!busy || !*busy) break;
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
        co_return error{errc::io, "PostgreSQL ended without a shutdown checkpoint",
                        fmt::format(R"(Its control file says "{}".)", to_string(control->state))};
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
        report.kept_by = "the postmaster has ended and others of its processes have not";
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
            through = error{errc::refused, "cannot make a standby of PostgreSQL while it runs"};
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
        co_return error{errc::refused, "PostgreSQL was started while it was made a standby"};
    if (!ending_) {
        ending_ = true;
        death_.stop();
        async::spawn(server_.executor, end_the_rest(deadline));
    }
    co_return sealed;
}

}  // namespace repld::postgres
