// One look at the server: its state, and all facts that can be seen in that state.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <utility>

#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/parse_number.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/standby_names.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// The time for a look at the processes after the limit has passed.
constexpr duration last_look = 100ms;
// The least time for the data directory when the server has taken the rest. No disk that works
// takes so long.
constexpr duration folder_least = 250ms;
constexpr std::uint64_t start_is_young = 10;  // seconds

// After primary_conninfo was changed, the walreceiver streams from the former upstream for a
// moment.
bool is_from_its_upstream(const observation& seen, conninfo_memory& known) {
    const auto wanted = known.parse(seen.primary_conninfo);
    return !wanted || may_lead_to(*wanted, seen.sender_host, seen.sender_port);
}

// True for a postmaster that has not written its postmaster.pid yet, the first thing that it does
// in the folder.
bool server_being_started(const std::vector<server_process>& there) {
    static const auto ticks_per_second = static_cast<std::uint64_t>(::sysconf(_SC_CLK_TCK));
    const auto now = static_cast<std::uint64_t>(platform::boot_now().time_since_epoch() / 1s);
    bool young = false;
    for (const server_process& p : there) {
        const auto words = process::command_line(p.pid);
        // A new postmaster has no children yet, so this is a backend of a dead one.
        if (words.empty() || words.front().starts_with("postgres: ")) return false;
        young = young || p.start_ticks / ticks_per_second + start_is_young >= now;
    }
    return young;
}

observation silent_folder(const error& why) {
    observation seen;
    seen.core.reason = words_of(why);
    if (why.code != errc::timed_out) return seen;
    seen.core.reason = fmt::format("the data directory is not responding: {}", seen.core.reason);
    note_verdict(judge_life({.disk_wait = true}), seen.core);
    return seen;
}

signal_files signals_in(const fs::path& directory) {
    std::error_code failed;
    if (fs::exists(directory / "promote", failed)) return {true, false};
    // A server in recovery that accepts clients has standby.signal or recovery.signal. The end of
    // recovery removes the file some time before pg_is_in_recovery() turns false.
    const bool standby = fs::exists(directory / "standby.signal", failed);
    const bool recovery = fs::exists(directory / "recovery.signal", failed);
    return {!failed && !standby && !recovery, !failed && !standby && recovery};
}

// The reason is also why its WAL position is not known.
observation not_serving(server_state state, const std::string& reason) {
    observation seen;
    seen.core.state = state;
    seen.core.reason = seen.core.position_unknown = reason;
    return seen;
}

// Only a postmaster that is killed leaves its file behind. One that gives up after a PANIC does
// not, so the control file decides whether the shutdown was clean.
std::string how_it_exited(const fs::path& directory) {
    std::error_code failed;
    if (fs::exists(directory / "postmaster.pid", failed))
        return "the postmaster exited unexpectedly";
    const auto control = stored_control_of(directory);
    const bool clean = control && (control->state == cluster_state_on_disk::shut_down ||
                                   control->state == cluster_state_on_disk::shut_down_in_recovery);
    return clean ? "PostgreSQL was shut down" : "PostgreSQL exited without a clean shutdown";
}

enum class missing_data { no, with_its_server, server_may_run };

bool was_started_in(const fs::path& working_directory, const fs::path& directory) {
    constexpr std::size_t pid_file_max = 8192;
    const auto file = parse_postmaster_file(
        platform::read_file(working_directory / "postmaster.pid", pid_file_max).value_or(""));
    std::error_code failed;
    return !file || fs::equivalent(file->data_directory, directory, failed);
}

// R13: a server may still run from a directory that was renamed, deleted, unmounted or replaced.
// That is ruled out if every PostgreSQL process works in somebody else's data directory, or in a
// copy that was started under its own path.
result<missing_data> look_for_missing_data(const fs::path& directory, const mark_owner& self) {
    std::error_code failed;
    const bool has_data = (fs::exists(directory, failed) && !holds_no_data(directory)) || failed;
    for (fs::directory_iterator it("/proc", failed), end; !failed && it != end;
         it.increment(failed)) {
        const auto pid = platform::parse_number<pid_t>(it->path().filename().string());
        // That of another user cannot be read, as in all_server_processes().
        const std::string program = pid ? process::executable(*pid).filename().string() : "";
        if (!program.ends_with("postgres") && !program.ends_with("postmaster")) continue;
        const auto found = read_mark(it->path() / "cwd");
        const auto system = stored_system_identifier(it->path() / "cwd");
        // A clone has no mark until its join has finished.
        const bool is_ours =
            found && (*found ? (*found)->owner.cluster == self.cluster &&
                                   ((*found)->owner.identity == self.identity ||
                                    ((*found)->owner.node == self.node &&
                                     (*found)->owner.system_identifier == self.system_identifier))
                             : system.value_or(0) == self.system_identifier);
        const bool is_anothers = found && !is_ours && system;
        std::error_code unknown;
        const bool may_be_it =
            has_data ? is_ours && !fs::equivalent(it->path() / "cwd", directory, unknown) &&
                           was_started_in(it->path() / "cwd", directory)
                     : !is_anothers;
        if (may_be_it && process::is_alive(*pid)) return missing_data::server_may_run;
    }
    if (has_data) return missing_data::no;
    return failed ? missing_data::server_may_run : missing_data::with_its_server;
}

}  // namespace

// No postmaster lives. A backend can outlive it by seconds and still commit.
task<observation> local_server::state::without_postmaster(duration limit) {
    observation seen;
    auto left = co_await living(limit);
    if (const mark_wish wish = mark.wish();
        wish.mark == mark_wish::kind::keep && (!left || left->empty())) {
        auto check = async::job(look_for_missing_data, settings.data_directory, wish.owner);
        const auto missing = co_await looking.run(std::move(check), limit);
        if (!missing) co_return silent_folder(missing.error());
        if (*missing == missing_data::server_may_run)
            co_return not_serving(server_state::unknown,
                                  "its data directory is missing or was replaced, but a PostgreSQL "
                                  "process may still use it");
        if (*missing == missing_data::with_its_server && !left)
            co_return not_serving(server_state::stopped, "its data directory does not exist");
    }
    if (!left) {
        seen.core.reason = words_of(left.error());
        co_return seen;
    }
    // A postmaster removes its file at its very end, when all its children are gone. A process
    // without a command line is freeing its memory, and a start has to wait for that.
    const bool alone = left->size() == 1;
    const bool all_end =
        !left->empty() && std::all_of(left->begin(), left->end(), [&](const server_process& p) {
            return process::command_line(p.pid).empty() ||
                   (alone && process_life{p.pid, p.start_ticks} == last_postmaster);
        });
    if (all_end) co_return not_serving(server_state::unknown, "PostgreSQL is shutting down");
    if (server_being_started(*left))
        co_return not_serving(server_state::starting, "PostgreSQL is starting up");
    if (!left->empty()) {
        seen.core.state = server_state::orphaned;
        seen.core.reason = fmt::format(
            "the postmaster has exited, but {} of its child processes are still running",
            left->size());
        co_return seen;
    }
    seen = not_serving(server_state::stopped, "PostgreSQL is not running");
    std::function<result<bool>()> look = [directory = settings.data_directory] {
        std::error_code failed;
        return result<bool>(!fs::exists(directory / "postmaster.pid", failed) && !failed);
    };
    const auto in_order = co_await looking.run(std::move(look), limit);
    seen.shut_down = in_order && *in_order;
    const auto identifier =
        co_await looking.run(async::job(stored_system_identifier, settings.data_directory), limit);
    seen.core.system_identifier = identifier.value_or(0);
    co_return seen;
}

// The postmaster lives and did not answer the statement.
bool local_server::state::classify_connect_error(const error& failure,
                                                 const postmaster_process& alive,
                                                 observation& seen) {
    const auto status = alive.file.status;
    // The status is written only after the libraries are loaded and the sockets are open. While the
    // server is starting no client can write, and the control file still shows its last life.
    const bool early = status == postmaster_status::starting ||
                       (status == postmaster_status::unknown && !alive.file.standalone);
    seen.postmaster = alive.file.pid;
    seen.core.reason = words_of(failure);
    seen.core.position_unknown = "PostgreSQL is not responding";
    if (status == postmaster_status::stopping) {
        seen.shutting_down = true;
        seen.core.reason = "PostgreSQL is shutting down";
    } else if (status == postmaster_status::standby) {
        seen.core.state = server_state::starting;
        seen.core.reason = "PostgreSQL is in recovery and hot_standby is off";
    } else if (is_not_up(failure) || early) {
        seen.core.state = server_state::starting;
    } else {
        return status != postmaster_status::ready;
    }
    return true;
}

// In one piece of work, since each wakes another thread and then this one. Errors: those of
// find_postmaster(); timed_out.
task<result<datadir_view>> local_server::state::read_datadir(duration limit) {
    std::function<result<datadir_view>()> read =
        [directory = settings.data_directory]() -> result<datadir_view> {
        auto alive = find_postmaster(directory);
        if (!alive) return std::move(alive).error();
        return datadir_view{std::move(*alive), signals_in(directory), read_mark(directory)};
    };
    co_return co_await looking.run(std::move(read), limit);
}

task<observation> local_server::state::look(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    const std::uint64_t epoch = mark.epoch();
    const wal_position flushed = mark.wish().flushed;
    // Before the look at the files, so that later changes are reported.
    co_await file_events.arm(limit / 4);
    bool mark_is_read = false;
    observation seen = co_await observe_server(deadline, mark_is_read);
    if (seen.system_identifier != 0) seen.core.system_identifier = seen.system_identifier;
    const duration left = mark_is_read ? duration::zero() : until(deadline);
    co_await mark.look(seen, epoch, flushed, promoting.pid != 0, left);
    seen_following = {};
    if (seen.core.state == server_state::standby && !seen.primary_conninfo.empty())
        seen_following = {last_postmaster, platform::boot_now()};
    co_return seen;
}

task<observation> local_server::state::without_answer(postmaster_process alive, error failure,
                                                      boot_time deadline) {
    observation seen;
    const process_life life = last_postmaster;
    // The postmaster may have died meanwhile.
    if (!lives(life)) co_return co_await without_postmaster(last_look);
    const bool classified = classify_connect_error(failure, alive, seen);
    bool closed = false;
    if (classified && is_not_up(failure)) {
        seen.core.wants_upstream = co_await halts.waits_for_upstream(life, last_look);
        if (alive.file.status == postmaster_status::starting)
            closed = co_await halts.stays_closed(life);
        if (seen.core.wants_upstream && alive.file.status == postmaster_status::starting) {
            seen.core.reason = "its recovery is waiting for WAL";
            seen.core.fault = error_kind::wal_awaited;
        }
    }
    if (!classified || closed) {
        seen = co_await outside.look(alive, failure, deadline);
        seen.core.fault = failure.kind;
        if (!lives(life)) co_return co_await without_postmaster(last_look);
        co_await inside.add_ancestors(seen.core, last_look);
        seen.closed = closed && seen.core.state == server_state::standby;
        if (seen.closed) seen.core.reason = "PostgreSQL accepts no connections yet";
    }
    if (seen.shutting_down)
        seen.core.advances = co_await has_advanced(server_work::shutdown);
    else if (seen.core.state == server_state::starting)
        seen.core.advances = co_await has_advanced(server_work::recovery);
    if (seen.core.state == server_state::starting) seen.replaying = unanswered_work.segment();
    if (seen.shutting_down || seen.core.state == server_state::starting)
        co_await judge_transition(seen, std::move(alive), std::move(failure));
    if (seen.core.state == server_state::standby) {
        const auto startup = find_child(life.pid, server_role::startup);
        const pid_t startup_pid = startup ? startup->pid : 0;
        note_verdict(judge_work(work_pace.of_standby(life, startup_pid, seen.walreceiver)),
                     seen.core);
    }
    co_return seen;
}

task<void> local_server::state::judge_transition(observation& seen, postmaster_process alive,
                                                 error failure) {
    const process_life life = last_postmaster;
    if (seen.shutting_down) {
        // R42: a primary's shutdown has its own limits, since its clients are already shut out.
        if (!mark.wish().leads)
            note_verdict(judge_work(work_pace.of_shutdown(life, seen.core.advances)), seen.core);
        co_return;
    }
    if (!seen.by_files && (alive.held || failure.code == errc::timed_out)) {
        const life_verdict verdict =
            co_await outside.check_life(std::move(alive), std::move(failure));
        if (!verdict.lives) {
            // It may have finished its start unnoticed.
            seen.core.state = server_state::unknown;
            co_return note_verdict(verdict, seen.core);
        }
    }
    note_verdict(judge_work(work_pace.of_start(life, seen.core.advances)), seen.core);
}

task<bool> local_server::state::has_advanced(server_work work) {
    if (!passed(unanswered_sample_due)) co_return false;
    unanswered_sample_due = platform::boot_now() + progress_interval;
    auto sample = co_await sample_activity(*this);
    if (!sample) co_return false;
    co_return unanswered_work.advanced(work, std::move(*sample));
}

task<observation> local_server::state::observe_server(boot_time deadline, bool& mark_is_read) {
    const duration whole = until(deadline);
    const auto for_folder = [deadline] { return std::max(until(deadline), folder_least); };
    // A server in which repld has a session is asked first. The data directory then tells all the
    // rest together, and nothing that is older than the answer.
    const bool has_session = !stopping.ending() && link.is_open() &&
                             link.life() == last_postmaster && lives(last_postmaster);
    std::optional<result<observation>> answered;
    if (has_session) {
        death.arm(last_postmaster);
        answered = co_await inside.answer(deadline);
    }
    if (!answered || !answered->has_value()) {
        auto alive = co_await find(for_folder());
        if (!alive) co_return silent_folder(alive.error());
        if (stopping.ending())
            co_return not_serving(server_state::unknown, "PostgreSQL is shutting down");
        if (!alive->has_value()) co_return co_await without_postmaster(for_folder());
        // R49: it serves nobody, so it must never count as a standby.
        if ((*alive)->file.socket_directory.filename() == temporary_socket_directory) {
            observation temporary;
            temporary.core.state = server_state::starting;
            temporary.core.borrowed = true;
            temporary.core.reason = "repld is reading the lost rows";
            temporary.core.position_unknown = temporary.core.reason;
            co_return temporary;
        }
        death.arm(last_postmaster);
        if (!answered) answered = co_await inside.answer(deadline);
        if (!answered->has_value())
            co_return co_await without_answer(std::move(**alive), answered->error(), deadline);
    }
    shut_out = {};
    halts.has_opened();
    observation seen = std::move(**answered);
    last_senders = seen.senders;
    seen.session_is_walsender = link.uses_walsender();
    if (!seen.writes_wal || seen.wal_end != last_wal_end) flush_stalled_since.reset();
    if (seen.writes_wal && !flush_stalled_since) flush_stalled_since = platform::boot_now();
    if (flush_stalled_since) seen.core.flush_stall = platform::boot_now() - *flush_stalled_since;
    last_wal_end = seen.wal_end;
    unanswered_work = {};
    // However late the answer was, the server lives.
    auto datadir = co_await read_datadir(whole);
    if (!datadir) co_return silent_folder(datadir.error());
    mark.learn(std::move(datadir->mark));
    mark_is_read = true;
    if (!datadir->postmaster) co_return co_await without_postmaster(for_folder());
    const process_life life{datadir->postmaster->file.pid, datadir->postmaster->start_ticks};
    last_postmaster = life;
    death.arm(life);
    seen.postmaster = life.pid;
    seen.core.commits_wait =
        co_await rule.is_own_list(seen.synchronous_standby_names, until(deadline));
    if (!seen.core.commits_wait)
        seen.core.owners_needed = standbys_awaited(seen.synchronous_standby_names);
    rule.note_lists_soon(seen.synchronous_standby_names);
    seen.core.streaming = seen.walreceiver != 0 && seen.walreceiver_status == "streaming" &&
                          is_from_its_upstream(seen, upstreams);
    if (seen.core.streaming && stream_end.pid() != seen.walreceiver)
        stream_end.arm({seen.walreceiver, process::start_ticks(seen.walreceiver).value_or(0)});
    if (!seen.in_recovery) {
        promoting = {};
        torn.forget();
        seen.core.state = server_state::primary;
        seen.core.standbys = members_seen(seen.senders, members);
        seen.core.rule = rule_of(seen.synchronous_standby_names, members);
        co_await waits.find(seen, life, deadline);
    } else {
        if (promoting.pid != 0 && promoting == life) datadir->signals = {true, false};
        co_await judge_standby(seen, datadir->signals, deadline);
    }
    co_await inside.add_ancestors(seen.core, until(deadline));
    // If the postmaster is stopped, the kept connection still works, but no new one is accepted.
    if (datadir->postmaster->held) {
        seen.core = {};
        note_verdict(judge_life({.held = true}), seen.core);
        seen.core.position_unknown = "PostgreSQL is not accepting connections";
    } else if (seen.core.state == server_state::standby) {
        const work_signs signs = work_pace.of_standby(life, inside.startup(), seen.walreceiver);
        note_verdict(judge_work(signs), seen.core);
    }
    co_return seen;
}

task<void> local_server::state::judge_standby(observation& seen, signal_files files,
                                              boot_time deadline) {
    seen.core.restores = files.restores;
    result<bool> signalled = files.promotes;
    // Recovery that waits for WAL from a walreceiver has not taken up a promotion.
    if (!*signalled && inside.startup_wait() != "RecoveryWalStream") {
        signalled = co_await inside.promotion_taken_up(deadline);
        if (!signalled) {
            seen.core.reason =
                fmt::format("cannot determine whether a promotion is in progress: {}",
                            words_of(signalled.error()));
            seen.core.position_unknown = seen.core.reason;
            co_return;
        }
    }
    seen.promotion_under_way = *signalled;
    seen.core.state = *signalled ? server_state::primary : server_state::standby;
    if (*signalled) seen.core.reason = "a promotion is in progress";
    co_await inside.locate(seen, deadline);
    seen.core.replay_time = replay_pace.estimate(
        {platform::boot_now(), seen.replay, seen.wal_end, inside.startup_wait()});
    co_await halts.explain_pause(seen, inside.startup(), deadline);
    if (!*signalled) co_await halts.explain_no_stream(seen, inside.startup(), deadline);
    co_await torn.look(seen, inside.startup(), inside.startup_wait(), deadline);
    if (seen.core.streaming || seen.primary_conninfo.empty() || !seen.core.position) co_return;
    // Replay that is held up is reason enough not to stream, and a start would end a person's
    // pause.
    if (seen.replay_paused || inside.startup_wait() == "RecoveryApplyDelay") co_return;
    auto later = co_await looking.run(
        async::job(later_histories, settings.data_directory, seen.core.position->timeline),
        until(deadline));
    if (later) seen.core.heard_of = std::move(*later);
}

void server_controller::know_members(member_names names) {
    state_->members = std::move(names);
}

task<observation> server_controller::observe(duration limit) {
    const auto held = state_;
    co_return co_await held->look(limit);
}

task<std::string> server_controller::describe_exit(duration limit) {
    const auto held = state_;
    const auto how =
        co_await held->looking.run(async::job(how_it_exited, held->settings.data_directory), limit);
    co_return how.value_or("the postmaster exited");
}

}  // namespace repld::postgres
