#include "postgres/server/server_start.hpp"

#include <algorithm>
#include <array>
#include <fstream>
#include <utility>

#include <unistd.h>

#include <spdlog/fmt/fmt.h>

#include "platform/files.hpp"
#include "postgres/archive/archive_watch.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_kill.hpp"
#include "postgres/server/server_state.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/unborn_timeline.hpp"
#include "process/proc_table.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// Between the return of pg_ctl, or of the service command, and the first sign of a postmaster.
constexpr duration appears_within = 5s;
constexpr duration start_look_again = 5ms;
constexpr duration log_limit = 1s;
constexpr duration start_file_limit = 500ms;
constexpr duration limits_limit = 10s;
constexpr duration last_steps_limit = 1s;  // of a dying process on a busy machine
constexpr std::size_t log_lines_shown = 12;
constexpr std::size_t log_bytes_read = 8192;
constexpr std::string_view start_purpose = "start PostgreSQL as a standby";

result<void> prepare(const fs::path& data_directory, const upstream_target& upstream,
                     const std::optional<mark_owner>& owner,
                     const std::map<std::string, std::string>& own_settings) {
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
    if (auto back = give_archive_back(data_directory); !back) return back;
    setting_changes changes(own_settings.begin(), own_settings.end());
    changes["primary_conninfo"] = upstream.conninfo;
    changes["primary_slot_name"] = upstream.slot;
    if (auto put = write_auto_settings(data_directory, changes); !put) return put;
    return keep_primary_from_archive(data_directory);
}

bool can_append_to(const fs::path& file) {
    return ::access(file.c_str(), W_OK) == 0 ||
           (::access(file.c_str(), F_OK) != 0 && ::access(file.parent_path().c_str(), W_OK) == 0);
}

fs::path log_beside(fs::path data_directory) {
    if (!data_directory.has_filename()) data_directory = data_directory.parent_path();
    return data_directory += ".log";
}

fs::path log_file_of(const server_settings& settings) {
    if (!settings.log_file.empty()) return settings.log_file;
    if (const auto configuration = conf_outside(settings.data_directory)) {
        const auto debian = debian_log_file(configuration->parent_path());
        if (debian && can_append_to(*debian)) return *debian;
    }
    const fs::path beside = log_beside(settings.data_directory);
    return can_append_to(beside) ? beside : settings.data_directory / "repld-start.log";
}

// The log is beside the data directory on other systems, and was on Debian in earlier versions.
// Whoever looks there is sent on, and does not take old lines for the latest.
void point_to_log(const server_settings& settings, const fs::path& log) {
    const fs::path usual = log_beside(settings.data_directory);
    if (!settings.log_file.empty() || log == usual || !can_append_to(usual)) return;
    const std::string line = fmt::format("repld: this server logs to {}\n", log.string());
    std::string last(line.size(), '\0');
    const auto size = static_cast<std::streamoff>(line.size());
    std::ifstream(usual, std::ios::binary).seekg(-size, std::ios::end).read(last.data(), size);
    if (last != line) std::ofstream(usual, std::ios::app) << line;
}

// The last lines of the log: the collector's file, else repld's.
std::string log_tail(const server_settings& settings) {
    fs::path path = log_file_of(settings);
    if (auto text = platform::read_file(settings.data_directory / "current_logfiles", 4096)) {
        if (const auto at = text->find("stderr "); at != std::string::npos) {
            const auto begin = at + 7;
            fs::path collected = text->substr(begin, text->find('\n', begin) - begin);
            if (collected.is_relative()) collected = settings.data_directory / collected;
            std::error_code failed;
            const auto ours = fs::last_write_time(path, failed);
            const bool no_ours = static_cast<bool>(failed);
            const auto theirs = fs::last_write_time(collected, failed);
            if (!failed && (no_ours || theirs >= ours)) path = collected;
        }
    }
    std::ifstream file(path, std::ios::binary | std::ios::ate);
    if (!file) return {};
    const auto size = static_cast<std::size_t>(std::max<std::streamoff>(0, file.tellg()));
    const std::size_t from = size > log_bytes_read ? size - log_bytes_read : 0;
    file.seekg(static_cast<std::streamoff>(from));
    std::string text(size - from, '\0');
    file.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(std::max<std::streamsize>(0, file.gcount())));
    while (!text.empty() && text.back() == '\n') text.pop_back();
    std::size_t at = text.size();
    for (std::size_t lines = 0; lines < log_lines_shown && at != std::string::npos && at > 0;
         ++lines)
        at = text.rfind('\n', at - 1);
    return at == std::string::npos || at == 0 ? text : text.substr(at + 1);
}

task<error> did_not_start(async::disk_worker& looking, server_settings settings, std::string what) {
    error e{errc::io, "could not start PostgreSQL as a standby", std::move(what)};
    std::function<result<std::string>()> read = [settings = std::move(settings)] {
        return result<std::string>(log_tail(settings));
    };
    const auto tail = co_await looking.run(std::move(read), log_limit);
    if (tail && !tail->empty()) e.detail += " Its log ends with:\n" + *tail;
    co_return e;
}

// The title of the startup process, which names the current segment.
std::string recovery_title(pid_t postmaster) {
    const auto children = process::children_of(postmaster);
    if (!children) return {};
    for (const auto& child : *children) {
        const auto words = process::command_line(child.pid);
        if (!words.empty() && is_startup_title(words.front())) return words.front();
    }
    return {};
}

// `arguments`: see start_arguments(). `log`: the file that pg_ctl gives the server for its output.
task<result<void>> run_pg_ctl(const server_settings& settings, std::string arguments,
                              std::string log, duration limit) {
    std::vector<std::string> words{(settings.bin_directory / "pg_ctl").string(),
                                   "start",
                                   "-W",
                                   "-s",
                                   "-D",
                                   settings.data_directory.string(),
                                   "-l",
                                   std::move(log)};
    if (!arguments.empty()) {
        words.push_back("-o");
        words.push_back(std::move(arguments));
    }
    auto outcome = co_await process::run_command(process::command(std::move(words)), limit);
    auto done = process::require_success(std::move(outcome), start_purpose);
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

// Processes that the server leaves for a moment when it ends, such as one that is about to become
// its restore_command.
bool are_last_ones(const std::vector<server_process>& living) {
    return !living.empty() && std::none_of(living.begin(), living.end(), [](const auto& p) {
        return p.kind == server_process_kind::postmaster;
    });
}

}  // namespace

task<result<void>> server_starter::wait_until_up(progress_deadline& deadline) {
    const boot_time appears = std::min(deadline.at(), platform::boot_now() + appears_within);
    bool seen_alive = false;
    archive_watch archive;
    for (;;) {
        auto alive =
            co_await server_.find(std::max<duration>(until(deadline.at()), start_file_limit));
        if (!alive) co_return std::move(alive).error();
        if (alive->has_value()) {
            seen_alive = true;
            const auto status = (*alive)->file.status;
            if (status == postmaster_status::standby) {
                co_return error{errc::refused, "PostgreSQL does not accept connections",
                                "It is in recovery and hot_standby is off.",
                                "Set hot_standby to on."};
            }
            if (status == postmaster_status::ready) {
                auto rows =
                    co_await link_.statement_until("SELECT pg_is_in_recovery()", deadline.at());
                // Any other error is also the answer of a running server.
                if (rows || (rows.error().code == errc::postgres && !is_not_up(rows.error())))
                    co_return result<void>{};
            }
            co_await deadline.poll();
            if (archive.due())
                if (auto hangs = co_await archive.look(server_.looking, (*alive)->file.pid)) {
                    archive_hangs_ = true;
                    co_return error{errc::timed_out,
                                    "could not start PostgreSQL: its restore_command hangs",
                                    std::move(*hangs)};
                }
        } else if (seen_alive || passed(appears)) {
            co_return co_await did_not_start(
                server_.looking, server_.settings,
                seen_alive ? "The postmaster ended." : "No postmaster appeared.");
        }
        if (passed(deadline.at())) {
            const std::string title = seen_alive ? recovery_title(server_.last_postmaster.pid) : "";
            co_return time_is_up(std::string(start_purpose),
                                 title.empty() ? "" : "Recovery stands at \"" + title + "\".");
        }
        co_await pause_for(start_look_again);
    }
}

task<result<void>> server_starter::start(std::function<result<void>()> prepare_files,
                                         duration limit) {
    // Reset first: a caller that finds it set kills the running server.
    archive_hangs_ = false;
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
        co_return error{errc::refused, "cannot start PostgreSQL while it runs",
                        "Process " + std::to_string(alive->front().pid) + " works in \"" +
                            server_.settings.data_directory.string() + "\"."};
    }
    if (auto fits = co_await check_fits(limit); !fits) co_return fits;
    mark_.begin_epoch();
    auto prepared = co_await server_.disk.run(std::move(prepare_files), limit);
    if (!prepared) co_return prepared;
    const boot_time dead_by = platform::boot_now() + last_steps_limit;
    for (bool dies = true; dies && !passed(dead_by);) {
        std::function<result<bool>()> drop = [data = server_.settings.data_directory] {
            return drop_stale_pid_file(data);
        };
        const auto left = co_await server_.disk.run(std::move(drop), limit);
        if (!left) co_return left.error();
        dies = *left;
        if (dies) co_await pause_for(start_look_again);
    }
    server_.promoting = {};
    mark_.straying_is_written();
    using arguments_and_log = std::pair<std::string, std::string>;
    std::function<result<arguments_and_log>()> read = [settings = server_.settings] {
        const fs::path log = log_file_of(settings);
        if (settings.service.start.empty()) point_to_log(settings, log);
        return result<arguments_and_log>(
            arguments_and_log(start_arguments(settings.data_directory), log.string()));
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
    if (what.line.empty())
        started = co_await run_pg_ctl(server_.settings, how->first, how->second, limit);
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
        if (e.code == errc::io)
            e = co_await did_not_start(server_.looking, server_.settings, e.detail);
        co_return e;
    }
    co_return co_await wait_until_up(deadline);
}

task<result<void>> server_starter::try_standby(std::function<result<void>()> prepare_files,
                                               std::optional<shunning> shun, duration limit) {
    if (shun) {
        std::function<result<void>()> without_it =
            [prepare = std::move(prepare_files), timeline = shun->timeline,
             wal = server_.settings.data_directory / "pg_wal"] {
                if (timeline == 0) return prepare();
                auto gone = platform::remove_file_durably(wal / history_name(timeline));
                return gone ? prepare() : gone;
            };
        co_return co_await start_without_archive(std::move(without_it), limit,
                                                 std::move(shun->why));
    }
    auto started = co_await start(prepare_files, limit);
    if (!archive_hangs_) co_return started;
    auto ended = co_await end_failed_start();
    if (!ended) co_return ended;
    co_return co_await start_without_archive(std::move(prepare_files), limit,
                                             "restore_command hangs");
}

task<result<void>> server_starter::start_standby(std::function<result<void>()> prepare_files,
                                                 duration limit) {
    co_await drop_limit_overrides(true, limits_limit);
    const auto shun = co_await why_without_archive(limits_limit);
    auto started = co_await try_standby(prepare_files, shun, limit);
    if (started || started.error().code != errc::io) co_return started;
    const auto raised = co_await raise_limits_after_failure(limits_limit);
    if (raised && *raised) co_return co_await try_standby(std::move(prepare_files), shun, limit);
    const fs::path data = server_.settings.data_directory;
    const auto control =
        co_await read_control_data(server_.settings.bin_directory, data, limits_limit);
    if (!control) co_return started;
    if (!co_await led_astray(*control, limits_limit)) co_return started;
    if (auto ended = co_await end_failed_start(); !ended) co_return ended;
    std::function<result<void>()> anew = [prepare = std::move(prepare_files), data,
                                          control = *control] {
        auto gone = drop_left_timelines(data, control);
        return gone ? prepare() : gone;
    };
    co_return co_await start_without_archive(
        std::move(anew), limit, "the archive has a timeline that this server is not of");
}

task<result<void>> local_server::start_as_standby(duration limit, upstream_target upstream) {
    const auto held = state_;
    std::function<result<void>()> work =
        [directory = held->settings.data_directory, upstream = std::move(upstream),
         owner = held->mark.owner(), own_settings = held->settings.standby] {
            return prepare(directory, upstream, owner, own_settings);
        };
    co_return co_await held->starter.start_standby(std::move(work), limit);
}

// Not a default argument: g++ 12 destroys an unnamed aggregate of a co_await expression twice.
task<result<void>> local_server::start_as_standby(duration limit) {
    upstream_target nobody;
    co_return co_await start_as_standby(limit, std::move(nobody));
}

task<result<void>> local_server::start_as_primary(duration limit) {
    const auto held = state_;
    std::function<result<void>()> work = [directory = held->settings.data_directory,
                                          owner = held->mark.owner()]() -> result<void> {
        if (owner)
            if (auto marked = mark_as_primary(directory, *owner); !marked) return marked;
        return platform::remove_file_durably(directory / "standby.signal");
    };
    co_await held->starter.drop_limit_overrides(false, limits_limit);
    co_return co_await held->starter.start(std::move(work), limit);
}

void local_server::start_by_restart() {
    state_->starter.start_by_restart();
}

task<void> local_server::learn_versions() {
    const auto held = state_;
    co_await held->starter.learn_versions();
}

}  // namespace repld::postgres
