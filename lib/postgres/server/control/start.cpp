#include "postgres/server/control/start.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <sstream>
#include <utility>

#include <sys/stat.h>
#include <unistd.h>

#include <spdlog/fmt/fmt.h>

#include "async/disk_worker.hpp"
#include "core/assert.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/client/causes.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/server/control/archiver.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/control/limits.hpp"
#include "postgres/server/control/stale_locks.hpp"
#include "postgres/server/control/unborn_timeline.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_log.hpp"
#include "postgres/server/server_state.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/session/reload_errors.hpp"
#include "process/proc_table.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// Between the return of pg_ctl, or of the service command, and the first sign of a postmaster.
constexpr duration appears_within = 5s;
// pg_ctl has forked the postmaster when it returns. Two looks rule out the moment of an exec.
constexpr duration child_look_again = 100ms;
constexpr int child_looks = 2;
constexpr duration start_look_again = 5ms;
constexpr duration log_limit = 1s;
constexpr duration start_file_limit = 500ms;
constexpr duration limits_limit = 10s;
constexpr duration last_steps_limit = 1s;        // of a dying process on a busy machine
constexpr duration primary_start_patience = 2s;  // with archive_command, while clients wait
constexpr std::string_view start_purpose = "start PostgreSQL as a standby";

result<void> check_data_is_there(const fs::path& data_directory) {
    std::error_code failed;
    const bool exists = fs::exists(data_directory, failed) || failed;
    if (exists && !holds_no_data(data_directory)) return {};
    return error{errc::io,
                 fmt::format("data directory \"{}\" {}", data_directory.string(),
                             exists ? "is empty" : "does not exist"),
                 "Either its disk is not mounted, or the data is lost.", "",
                 error_kind::data_missing};
}

result<void> prepare(const fs::path& data_directory, const upstream_target& upstream,
                     const std::optional<mark_owner>& owner,
                     const std::map<std::string, std::string>& own_settings,
                     const std::optional<gate_paths>& gate) {
    // The start overwrites the control file's record of the time before. standby.signal is written
    // even if this fails: if somebody else starts the server, it must not start as a primary.
    const auto marked = mark_as_standby(data_directory, owner);
    // All of these files decide the role of the server. standby.signal comes first, so that the
    // server starts as a standby even after a crash in between.
    if (auto put = put_standby_signal(data_directory); !put) return put;
    if (!marked) return marked.error();
    if (auto back = bring_links_back(data_directory); !back) return back;
    if (auto gone = platform::remove_file_durably(data_directory / "promote"); !gone) return gone;
    if (auto gone = drop_unborn_timelines(data_directory); !gone) return gone;
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    if (auto led = lead_to_newest_timeline(data_directory, control->timeline); !led) return led;
    if (auto gone = forget_recovery_target(data_directory); !gone) return gone;
    setting_changes changes(own_settings.begin(), own_settings.end());
    changes["primary_conninfo"] = upstream.conninfo;
    changes["primary_slot_name"] = upstream.slot;
    if (auto put = write_auto_settings(data_directory, changes); !put) return put;
    // The running server gets it later, or is reported as unprotected.
    static_cast<void>(set_gate(data_directory, gate).has_value());
    return {};
}

// After a power cut, another program may have the postmaster's process ID. repld leaves the file
// alone, because the server may also be running in another container.
result<std::string> stale_lock_hint(const fs::path& data_directory) {
    const fs::path path = data_directory / "postmaster.pid";
    const auto text = platform::read_file(path, 16384);
    const auto file = parse_postmaster_file(text.value_or(""));
    const auto living = living_server_processes(data_directory);
    if (!file || !process::look_up(file->pid) || !living || !living->empty()) return std::string();
    return fmt::format(
        "postmaster.pid names process {}, which is not this server. Unless PostgreSQL runs on this "
        "data directory in another container or on another host, remove \"{}\".",
        file->pid, path.string());
}

// The lines of the last attempt. Earlier ones ended with a shutdown, or went on in another file.
std::string_view last_attempt(std::string_view tail) {
    for (const std::string_view end :
         {"database system is shut down", "Future log output will appear"})
        for (auto at = tail.find(end); at != std::string_view::npos; at = tail.find(end)) {
            const auto next = tail.find('\n', at);
            if (next == std::string_view::npos || next + 1 == tail.size()) break;
            tail.remove_prefix(next + 1);
        }
    return tail;
}

task<error> did_not_start(server_base& server, std::string what) {
    error e{errc::io, "could not start PostgreSQL as a standby", std::move(what)};
    const auto hint = co_await server.looking.run(
        async::job(stale_lock_hint, server.settings.data_directory), log_limit);
    e.hint = hint.value_or("");
    const auto tail =
        co_await server.log_reading.run(async::job(log_tail, server.settings), log_limit);
    if (tail && !tail->empty())
        e.detail += fmt::format(" The server log ends with: {}", last_attempt(*tail));
    e.kind = classify_start_failure(tail.value_or(""));
    co_return e;
}

// Debian keeps these below /run, where only pg_ctlcluster creates them after a reboot. The server
// does not start without them.
void make_run_directories(const fs::path& data_directory) {
    const std::vector<std::string> names{"unix_socket_directories", "stats_temp_directory"};
    for (const fs::path& file : conf_candidates(data_directory)) {
        const auto set = read_conf(file, names);
        if (!set) continue;
        for (const auto& [name, value] : *set) {
            const std::string first = value.substr(0, value.find(','));
            if (first.starts_with('/') && ::mkdir(first.c_str(), S_IRWXU) == 0 && name == names[0])
                ::chmod(first.c_str(), S_IRWXU | S_IRWXG | S_IROTH | S_IXOTH);
        }
    }
}

// What pg_ctlcluster gives the server, such as credentials for archive_command.
std::map<std::string, std::string> debian_environment(const fs::path& data_directory) {
    std::map<std::string, std::string> found;
    const auto conf = conf_outside(data_directory);
    if (!conf) return found;
    std::istringstream lines(
        platform::read_file(conf->parent_path() / "environment", config_file_bytes_max)
            .value_or(""));
    for (std::string line; std::getline(lines, line);)
        for (auto& [lower_case, value] : parse_settings(line))
            found[line.substr(line.find_first_not_of(" \t"), lower_case.size())] = std::move(value);
    return found;
}

// The postmaster keeps its own intact; only its children overwrite theirs with a process title.
result<std::map<std::string, std::string>> environment_of(const process_life& postmaster) {
    std::map<std::string, std::string> found;
    std::istringstream entries(process::read_proc(postmaster.pid, "environ"));
    for (std::string entry; std::getline(entries, entry, '\0');)
        if (const auto equals = entry.find('='); equals != std::string::npos && equals != 0)
            found.emplace(entry.substr(0, equals), entry.substr(equals + 1));
    if (!lives(postmaster)) found.clear();
    return found;
}

result<std::map<std::string, std::string>> environment_of_start(const fs::path& data_directory) {
    auto found = debian_environment(data_directory);
    found["PGDATA"] = data_directory.string();
    return found;
}

struct pg_ctl_start {
    std::string arguments{};  // see start_arguments()
    std::string log{};        // the file that pg_ctl gives the server for its output
    std::map<std::string, std::string> environment{};
};

task<result<void>> run_pg_ctl(const server_settings& settings, pg_ctl_start how, duration limit) {
    std::vector<std::string> words{(settings.bin_directory / "pg_ctl").string(),
                                   "start",
                                   "-W",
                                   "-s",
                                   "-D",
                                   settings.data_directory.string(),
                                   "-l",
                                   std::move(how.log)};
    if (!how.arguments.empty()) {
        words.push_back("-o");
        words.push_back(std::move(how.arguments));
    }
    process::command start(std::move(words));
    start.extra_env = std::move(how.environment);
    auto outcome = co_await process::run_command(std::move(start), limit);
    auto done = process::require_success(std::move(outcome), start_purpose);
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

// pg_ctl passes the directory on without a trailing or repeated slash.
result<bool> has_launched_process(const fs::path& data_directory) {
    return process::is_in_any_command_line((data_directory / "").lexically_normal().parent_path());
}

// Processes that the server leaves for a moment when it ends, such as one that is about to become
// its restore_command.
bool are_last_ones(const std::vector<server_process>& living) {
    return !living.empty() && std::none_of(living.begin(), living.end(), [](const auto& p) {
        return p.kind == server_process_kind::postmaster;
    });
}

constexpr duration version_limit = 5s;
constexpr duration first_login_limit = 5s;

result<void> prepare_primary(const fs::path& data, const std::optional<mark_owner>& owner) {
    if (owner)
        if (auto marked = mark_as_primary(data, *owner); !marked) return marked;
    return platform::remove_file_durably(data / "standby.signal");
}

result<void> remove_slots(const fs::path& data, const rejected_slots& rejected,
                          std::vector<fs::path> directories) {
    for (const std::string& name : rejected.names)
        directories.push_back(data / "pg_replslot" / name);
    for (const fs::path& slot : directories)
        if (auto removed = remove_slot_directory(slot); !removed) return removed;
    if (!rejected.sync_worker) return {};
    return write_auto_settings(data, {{"sync_replication_slots", std::nullopt}});
}

// `limits`: those of the control file, which lacks the one on origins.
task<limit_values> with_origin_limit(server_base& server, limit_values limits) {
    std::function<result<limit_values>()> read = [data = server.settings.data_directory,
                                                  value = server.settings.primary_origin_limit()] {
        return result<limit_values>(required_origin_limit(data, value));
    };
    const auto origins = co_await server.looking.run(std::move(read), limits_limit);
    if (origins) limits.insert(origins->begin(), origins->end());
    co_return limits;
}

task<result<void>> raise_and_log(server_base& server, limit_values limits) {
    const auto raised = co_await server.disk.run(
        async::job(raise_limits, server.settings.data_directory, std::move(limits)), limits_limit);
    if (!raised) co_return raised.error();
    if (!raised->empty())
        server.note(note_level::warning,
                    fmt::format("raised parameters in postgresql.auto.conf that must not be "
                                "lower on a standby than on the primary: {}",
                                *raised));
    co_return result<void>{};
}

// An origin that does not fit ends a standby that has started well, and does so again just after
// the next start. So the limit is raised whenever the server was not shut down cleanly.
task<void> make_room_for_origins(server_base& server) {
    const auto control = co_await server.looking.run(
        async::job(stored_control_of, server.settings.data_directory), limits_limit);
    if (!control || control->state == cluster_state_on_disk::shut_down ||
        control->state == cluster_state_on_disk::shut_down_in_recovery)
        co_return;
    const limit_values none;
    limit_values limits = co_await with_origin_limit(server, none);
    // If this fails, the server may well run without it.
    static_cast<void>(co_await raise_and_log(server, std::move(limits)));
}

// `standby`: the server has to replay WAL, so the limits in its control file apply.
task<result<setting_changes>> overrides_to_drop(server_base& server, bool standby, duration limit) {
    const fs::path data = server.settings.data_directory;
    const limit_values none;
    auto found = co_await server.looking.run(async::job(unneeded_overrides, data, none), limit);
    if (!found || found->empty() || !standby) co_return found;
    const auto control = co_await read_control_data(server.settings.bin_directory, data, limit);
    if (!control) co_return control.error();
    limit_values required = control->primary_limits;
    if (server.settings.primary_origin_limit() != 0)
        required = co_await with_origin_limit(server, std::move(required));
    co_return co_await server.looking.run(async::job(unneeded_overrides, data, required), limit);
}

void log_dropped(const server_base& server, const setting_changes& overrides) {
    for (const auto& [name, value] : overrides)
        server.note(
            note_level::info,
            fmt::format(
                "removed repld's override of {}; the configured value applies from the next start",
                name));
}

constexpr duration failed_start_limit = 3s;

}  // namespace

task<result<void>> server_starter::wait_until_up(run& current, progress_deadline& deadline,
                                                 bool by_pg_ctl) {
    const boot_time appears = std::min(deadline.at(), platform::boot_now() + appears_within);
    bool seen_alive = false;
    int looks_left = child_looks;
    boot_time look_at = by_pg_ctl ? platform::boot_now() + child_look_again : boot_time::max();
    for (;;) {
        auto alive =
            co_await server_.find(std::max<duration>(until(deadline.at()), start_file_limit));
        if (!alive) co_return std::move(alive).error();
        if (alive->has_value()) {
            seen_alive = true;
            const auto status = (*alive)->file.status;
            if (status == postmaster_status::standby) {
                co_return error{errc::refused, "PostgreSQL is not accepting connections",
                                "The server is in recovery and hot_standby is off.",
                                "Set hot_standby to on."};
            }
            if (status == postmaster_status::ready) {
                // A standby that has replayed a lock on a catalog admits nobody until it gets more
                // WAL or is rewound, and neither happens before its start has ended.
                const boot_time answer_by =
                    current.upstream
                        ? std::min(deadline.at(), platform::boot_now() + first_login_limit)
                        : deadline.at();
                auto rows = co_await link_.statement_until("SELECT pg_is_in_recovery()", answer_by);
                if (!rows && rows.error().code == errc::timed_out && answer_by < deadline.at())
                    co_return result<void>{};
                // Any other error is also the answer of a running server.
                if (rows || (rows.error().code == errc::postgres && !is_not_up(rows.error())))
                    co_return result<void>{};
            } else if (current.upstream) {
                const process_life postmaster{(*alive)->file.pid, (*alive)->start_ticks};
                const bool closed = co_await halts_.stays_closed(postmaster);
                if (closed) co_return result<void>{};
            }
            co_await deadline.poll();
        } else if (seen_alive || looks_left == 0 || passed(appears)) {
            co_return co_await did_not_start(server_, seen_alive || looks_left == 0
                                                          ? "The postmaster exited."
                                                          : "No postmaster process was started.");
        } else if (passed(look_at)) {
            const auto runs = co_await server_.looking.run(
                async::job(has_launched_process, server_.settings.data_directory),
                start_file_limit);
            looks_left = runs.value_or(true) ? child_looks : looks_left - 1;
            look_at = platform::boot_now() + child_look_again;
        }
        if (passed(deadline.at())) {
            const auto startup = seen_alive
                                     ? find_child(server_.last_postmaster.pid, server_role::startup)
                                     : std::nullopt;
            co_return time_is_up(
                std::string(start_purpose),
                startup ? fmt::format(R"(Recovery is at "{}".)", startup->title) : "");
        }
        co_await pause_for(start_look_again);
    }
}

task<result<void>> server_starter::launch(run& current, std::function<result<void>()> edit_files) {
    const duration limit = current.limit;
    const boot_time patience = platform::boot_now() + limit;
    while (stopping_.ending() && !passed(patience)) co_await pause_for(start_look_again);
    if (auto open = co_await gate_.pass(); !open) co_return open;
    auto alive = co_await server_.living(limit);
    const boot_time gone_by = platform::boot_now() + last_steps_limit;
    while (alive && are_last_ones(*alive) && !passed(gone_by)) {
        co_await pause_for(start_look_again);
        alive = co_await server_.living(limit);
    }
    if (!alive) co_return std::move(alive).error();
    if (!alive->empty()) {
        co_return error{errc::refused, "cannot start PostgreSQL: it is already running",
                        fmt::format(R"(Process {} is using data directory "{}".)",
                                    alive->front().pid, server_.settings.data_directory.string())};
    }
    const auto awaited = co_await server_.looking.run(
        async::job(why_address_is_awaited, server_.settings.data_directory), limit);
    if (awaited && *awaited) co_return **awaited;
    mark_.begin_epoch();
    auto prepared = co_await server_.disk.run(std::move(edit_files), limit);
    if (!prepared) co_return prepared;
    const boot_time dead_by = platform::boot_now() + last_steps_limit;
    for (bool dies = true; dies && !passed(dead_by);) {
        const auto left = co_await server_.disk.run(
            async::job(drop_stale_pid_file, server_.settings.data_directory), limit);
        if (!left) co_return left.error();
        dies = *left;
        if (dies) co_await pause_for(start_look_again);
    }
    server_.promoting = {};
    mark_.straying_is_written();
    std::function<result<pg_ctl_start>()> read = [settings = server_.settings] {
        const fs::path log = log_file_of(settings);
        if (settings.service.start.empty()) {
            point_to_log(settings, log);
            make_run_directories(settings.data_directory);
        }
        return result<pg_ctl_start>(pg_ctl_start{start_arguments(settings.data_directory),
                                                 log.string(),
                                                 debian_environment(settings.data_directory)});
    };
    auto how = co_await server_.looking.run(std::move(read), limit);
    if (!how) co_return std::move(how).error();
    service_command what{"start", server_.settings.service.start, std::string(start_purpose)};
    if (std::exchange(restarts_, false) && !server_.settings.service.restart.empty()) {
        what.name = "restart";
        what.line = server_.settings.service.restart;
    }
    progress_deadline deadline(server_, server_work::recovery, limit);
    result<void> started{};
    const bool by_pg_ctl = what.line.empty();
    if (by_pg_ctl)
        started = co_await run_pg_ctl(server_.settings, std::move(*how), limit);
    else if (current.upstream)
        started = co_await gate_.command().run(std::move(what), deadline, limit);
    else
        started = co_await deadline.run(std::move(what));
    if (started) {
        deadline.extend();
    } else if (!passed(deadline.at())) {
        // pg_ctl and systemd give up after a fixed time, while recovery continues.
        const auto there = co_await server_.find(start_file_limit);
        if (there && there->has_value() && (*there)->file.status == postmaster_status::starting)
            started = result<void>{};
    }
    if (!started) {
        error e = started.error();
        if (e.code == errc::io) e = co_await did_not_start(server_, e.detail);
        co_return e;
    }
    co_return co_await wait_until_up(current, deadline, by_pg_ctl);
}

task<result<start_facts>> server_starter::gather_facts(run& current) {
    if (programs_ == 0)
        co_await learn_versions();
    else
        co_await fit_programs(version_limit);
    const fs::path data = server_.settings.data_directory;
    std::function<result<directory_facts>()> read = [data,
                                                     state = server_.settings.state_directory] {
        return read_directory_facts(data, state);
    };
    auto directory = co_await server_.looking.run(std::move(read), current.limit);
    if (!directory) co_return std::move(directory).error();
    start_facts facts{std::move(*directory), !current.upstream};
    facts.file_edits = server_.settings.file_edits();
    facts.directory.binary_version = programs_;
    if (const auto owner = mark_.owner())
        facts.directory.cluster_identifier = owner->system_identifier;
    if (facts.as_primary) co_return facts;
    current.torn = torn_.take();
    facts.torn_record = current.torn.has_value();
    co_return facts;
}

task<start_failure> server_starter::diagnose(run& current, errc code) {
    start_failure found;
    if (code != errc::io && code != errc::timed_out) co_return found;
    const fs::path data = server_.settings.data_directory;
    auto control = co_await read_control_data(server_.settings.bin_directory, data, limits_limit);
    if (control) current.control = *control;
    // Recovery looks for its checkpoint in the WAL of its target timeline. It then exits, or reads
    // that segment again and again.
    if (control) {
        const auto left = co_await server_.looking.run(
            async::job(has_left_newest_timeline, data, current.control), limits_limit);
        found.wrong_timeline = left.value_or(false);
    }
    if (code == errc::timed_out) co_return found;
    current.rejected = co_await find_rejected_slots(server_, !current.upstream);
    found.slots_rejected = !current.rejected.empty();
    found.slots_installed = !current.installed->empty();
    if (!control) co_return found;
    current.control.primary_limits = co_await with_origin_limit(server_, control->primary_limits);
    const auto low = co_await server_.looking.run(
        async::job(has_low_limits, data, current.control.primary_limits), limits_limit);
    found.limits_too_low = low.value_or(false);
    co_return found;
}

std::function<result<void>()> server_starter::file_edits(const run& current,
                                                         const start_plan& plan) const {
    const server_settings& settings = server_.settings;
    const bool installs = plan.install_slots && settings.slots;
    return [current, plan, data = settings.data_directory, owner = mark_.owner(),
            own_settings = settings.standby, gate = gate_of(server_),
            slots = installs ? settings.slots() : slots_to_load{}]() -> result<void> {
        result<void> done;
        if (plan.drop_slots) done = remove_slots(data, current.rejected, *current.installed);
        if (!current.upstream) return done ? prepare_primary(data, owner) : done;
        if (done && plan.drop_left_timelines) done = drop_left_timelines(data, current.control);
        if (done && plan.erase_torn_record) done = erase_torn_record(data, *current.torn);
        if (done) done = prepare(data, *current.upstream, owner, own_settings, gate);
        if (!done) return done;
        static_cast<void>(withhold_backlog(data).has_value());  // no reason to stay down
        for (fs::path& slot : install_slot_files(data, slots))
            current.installed->push_back(std::move(slot));
        return done;
    };
}

task<result<void>> server_starter::attempt(run& current, const start_plan& plan) {
    REPLD_ASSERT(!plan.refusal && !plan.gives_up);
    REPLD_ASSERT(!plan.erase_torn_record || current.torn);
    if (plan.raise_limits) {
        const auto raised = co_await raise_and_log(server_, current.control.primary_limits);
        if (!raised) co_return raised;
    }
    if (plan.drop_slots && !current.rejected.names.empty())
        server_.note(note_level::warning,
                     fmt::format("removing repld's own replication slots, which wal_level or "
                                 "max_replication_slots no longer allows: {}",
                                 fmt::join(current.rejected.names, ", ")));
    co_return co_await launch(current, file_edits(current, plan));
}

task<std::map<std::string, std::string>> local_server::command_environment() {
    const auto held = state_;
    const process_life postmaster = held->last_postmaster;
    if (postmaster.pid != 0 && !(held->environment_of == postmaster)) {
        auto read =
            co_await held->looking.run(async::job(environment_of, postmaster), limits_limit);
        if (read && !read->empty()) {
            held->environment = std::move(*read);
            held->environment_of = postmaster;
        }
    }
    if (!held->environment.empty()) co_return held->environment;
    auto added = co_await held->looking.run(
        async::job(environment_of_start, held->settings.data_directory), limits_limit);
    co_return added ? std::move(*added) : held->environment;
}

task<result<void>> server_starter::start(std::optional<upstream_target> upstream, duration limit) {
    run current{std::move(upstream), limit};
    co_await end_archive_commands(
        server_, current.upstream ? archive_command_patience : primary_start_patience);
    const auto facts = co_await gather_facts(current);
    if (!facts) co_return facts.error();
    std::vector<start_failure> failures;
    start_plan plan = plan_start(*facts, failures);
    if (plan.refusal) co_return *plan.refusal;
    if (current.upstream) {
        const auto there = co_await server_.looking.run(
            async::job(check_data_is_there, server_.settings.data_directory), limit);
        if (!there) co_return there;
    }
    co_await drop_limit_overrides(!facts->as_primary, limits_limit);
    if (current.upstream) co_await make_room_for_origins(server_);
    for (;;) {
        auto started = co_await attempt(current, plan);
        if (facts->directory.crashed_primary) recovering_ = server_.last_postmaster;
        if (started) co_return started;
        const start_failure failure = co_await diagnose(current, started.error().code);
        failures.push_back(failure);
        plan = plan_start(*facts, failures);
        if (!plan.withheld.empty())
            co_return error{.code = errc::io, .message = plan.withheld, .kind = plan.withheld_kind};
        if (plan.gives_up) co_return started;
        auto ended =
            co_await kill_all(server_.looking, server_.settings.data_directory,
                              server_.known_processes(), platform::boot_now() + failed_start_limit);
        if (!ended) co_return ended;
    }
}

task<result<void>> server_controller::start_as_standby(duration limit, upstream_target upstream) {
    const auto held = state_;
    std::optional<upstream_target> follows = std::move(upstream);
    co_return co_await held->starter.start(std::move(follows), limit);
}

task<result<void>> server_controller::start_as_standby(duration limit) {
    upstream_target nobody;
    co_return co_await start_as_standby(limit, std::move(nobody));
}

task<result<void>> server_controller::start_as_primary(duration limit) {
    const auto held = state_;
    co_return co_await held->starter.start(std::nullopt, limit);
}

void server_controller::start_by_restart() {
    state_->starter.start_by_restart();
}

bool server_controller::started_after_primary_crash() const {
    return state_->starter.started_after_primary_crash();
}

task<void> local_server::learn_versions() {
    const auto held = state_;
    co_await held->starter.learn_versions();
}

task<void> server_starter::learn_versions() {
    const auto known =
        co_await server_programs_version(server_.settings.bin_directory, version_limit);
    if (known) programs_ = *known;
    co_await fit_programs(version_limit);
}

task<void> server_starter::fit_programs(duration limit) {
    const auto version = co_await server_.looking.run(
        async::job(data_directory_version, server_.settings.data_directory), limit);
    // After an upgrade, the configured programs may be of the old version or have been removed.
    if (!version || *version == programs_ || !server_.settings.other_programs) co_return;
    auto places = server_.settings.other_programs(*version);
    const auto found = co_await find_programs(std::move(places), *version, limit);
    if (!found) co_return;
    server_.note(note_level::info,
                 fmt::format(R"(the data directory is version {}; using the binaries in "{}")",
                             *version, found->string()));
    server_.settings.bin_directory = *found;
    programs_ = *version;
    link_.forget_version();
}

// A failure is no reason not to start: the override stays until the next attempt.
task<void> server_starter::drop_limit_overrides(bool standby, duration limit) {
    const auto changes = co_await overrides_to_drop(server_, standby, limit);
    if (!changes || changes->empty()) co_return;
    const auto written = co_await server_.disk.run(
        async::job(write_auto_settings, server_.settings.data_directory, *changes), limit);
    if (written) log_dropped(server_, *changes);
}

task<result<void>> local_server::drop_limit_overrides(bool standby, duration limit) {
    const auto held = state_;
    const auto changes = co_await overrides_to_drop(*held, standby, limit);
    if (!changes) co_return changes.error();
    if (changes->empty()) co_return result<void>{};
    const boot_time deadline = platform::boot_now() + limit;
    auto stored = co_await held->feature_settings.change(*changes, deadline);
    if (stored) log_dropped(*held, *changes);
    co_return stored;
}

}  // namespace repld::postgres
