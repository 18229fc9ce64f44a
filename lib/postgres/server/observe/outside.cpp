#include "postgres/server/observe/outside.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <string>

#include "async/disk_worker.hpp"
#include "platform/os_error.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/list_note.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/observe/work_watch.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/session/reload.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;
using asio::experimental::awaitable_operators::operator||;
namespace fs = std::filesystem;

constexpr duration answer_within = 200ms;
constexpr duration signs_within = 500ms;
// Between two looks at a login. A login that makes progress has slept again.
constexpr duration between_samples = 20ms;
// The processes of an idle server sleep for up to ten seconds.
constexpr duration wakes_within = 12s;

template <class Protocol>
task<postmaster_answer> ask_at(typename Protocol::endpoint where) {
    // "SSLRequest": the process that the postmaster starts for it answers with one byte, before any
    // login.
    static constexpr std::array<unsigned char, 8> request{0, 0, 0, 8, 4, 210, 22, 47};
    typename Protocol::socket socket(co_await asio::this_coro::executor);
    const auto [refused] = co_await socket.async_connect(where, as_result);
    if (refused) co_return postmaster_answer::nobody_listens;
    const auto [unsent, sent] =
        co_await asio::async_write(socket, asio::buffer(request), as_result);
    std::array<char, 1> answer{};
    if (unsent) co_return postmaster_answer::silent;
    const auto [lost, read] = co_await asio::async_read(socket, asio::buffer(answer), as_result);
    co_return lost ? postmaster_answer::silent : postmaster_answer::answers;
}

task<postmaster_answer> in_time(task<postmaster_answer> asked) {
    asio::steady_timer timer(co_await asio::this_coro::executor, answer_within);
    auto either = std::move(asked) || timer.async_wait(as_result);
    const auto first = co_await std::move(either);
    co_return first.index() == 0 ? std::get<0>(first) : postmaster_answer::silent;
}

// Asks at the address in postmaster.pid, not at the configured one.
task<postmaster_answer> ask_postmaster(postmaster_file file) {
    const std::string directory = file.socket_directory.string();
    if (!directory.empty()) {
        std::string path = fmt::format("{}/.s.PGSQL.{}", directory, file.port);
        if (path.front() == '@') path.front() = '\0';
        if (path.front() != '/' && path.front() != '\0')
            path = (file.data_directory / path).string();
        if (path.size() < sizeof(sockaddr_un::sun_path)) {
            auto asked = ask_at<asio::local::stream_protocol>(path);
            const auto answer = co_await in_time(std::move(asked));
            if (answer != postmaster_answer::nobody_listens) co_return answer;
        }
    }
    if (file.listen_address.empty()) co_return postmaster_answer::nobody_listens;
    boost::system::error_code no_number;
    auto address = asio::ip::make_address(file.listen_address, no_number);
    if (no_number || address.is_unspecified()) address = asio::ip::address_v4::loopback();
    const asio::ip::tcp::endpoint where(address, static_cast<unsigned short>(file.port));
    auto asked = ask_at<asio::ip::tcp>(where);
    co_return co_await in_time(std::move(asked));
}

login_process judge_login(pid_t pid, const process_rest& now, std::string_view title) {
    if (now.state == 'R') return login_process::works;
    if (now.state == 'S') {
        // "waiting": for a lock. In poll() and the like a process also waits for a lock, or for the
        // other end of a connection, but not for a disk or for the short work of another process.
        const std::string where = process::read_proc(pid, "wchan");
        const bool known = !where.empty() && where != "0";
        if (title.ends_with("waiting") || where.find("poll") != std::string::npos ||
            (!known && title.ends_with("authentication")))
            return login_process::waits;
    }
    return login_process::stands;
}

struct process_signs {
    login_process login = login_process::none;
    pid_t standing = 0;  // for `stands`; it may continue a moment later
    std::uint64_t standing_sleeps = 0;
    std::uint64_t sleeps = 0;  // of all processes of the server
    std::uint64_t newest_child = 0;
    bool disk_wait = false;
};

// `since`: when the current login began; zero: there is none.
process_signs look_at_processes(pid_t postmaster, boot_time since) {
    static const auto ticks_per_second = static_cast<std::uint64_t>(::sysconf(_SC_CLK_TCK));
    const std::uint64_t since_ticks =
        static_cast<std::uint64_t>(since.time_since_epoch() / 1ms) * ticks_per_second / 1000;
    process_signs found;
    const auto add = [&found](pid_t pid) {
        const auto rest = rest_of(pid);
        if (!rest) return;
        found.sleeps += rest->sleeps + 1;
        found.disk_wait = found.disk_wait || wait_of(pid, *rest) == process_wait::disk;
    };
    add(postmaster);
    const auto children = process::children_of(postmaster);
    if (!children) return found;
    for (const auto& child : *children) {
        add(child.pid);
        found.newest_child = std::max(found.newest_child, child.start_ticks);
        const auto words = process::command_line(child.pid);
        const bool begun_since = since != boot_time{} && child.start_ticks + 1 >= since_ticks;
        if (words.empty() || !begun_since || found.login == login_process::waits ||
            found.login == login_process::works ||
            role_of_title(words.front()) != server_role::session)
            continue;
        const auto now = rest_of(child.pid);
        if (!now) continue;
        found.login = judge_login(child.pid, *now, short_title(words.front()));
        found.standing = child.pid;
        found.standing_sleeps = now->sleeps;
    }
    return found;
}

constexpr duration files_limit = 200ms;
// A longer search continues in the background, and the next look has less to read.
constexpr duration search_limit = 300ms;
constexpr duration long_rest = 200ms;
// Time for a look to find out that recovery is idle.
constexpr duration rest_shows_within = 400ms;
constexpr duration look_at_rest_again = 50ms;

struct files_view {
    role_signs role{};
    stored_control control{};
    std::uint64_t identifier = 0;
    std::uint64_t segment_size = 0;
    int major = 0;
    timeline_id newest = 0;  // of the timelines that have a history file
    pid_t startup = 0;
    pid_t walreceiver = 0;
    bool streams = false;
    std::map<std::string, std::string> settings{};
    bool own_list = false;  // repld wrote the list of standbys
};

// In the server's order: postgresql.auto.conf counts after all others.
std::map<std::string, std::string> settings_on_disk(const fs::path& data_directory,
                                                    const std::string& config_file) {
    const std::vector<std::string> names{"primary_conninfo", "primary_slot_name",
                                         "synchronous_standby_names", "recovery_min_apply_delay"};
    std::map<std::string, std::string> found;
    std::vector<fs::path> files{config_file};
    if (config_file.empty()) files = conf_candidates(data_directory);
    for (const fs::path& file : files)
        if (auto set = read_conf(file, names)) found.merge(*set);
    for (const std::string& name : names)
        if (const auto set = read_auto_setting(data_directory, name); set && *set)
            found[name] = **set;
    return found;
}

result<files_view> look_at_disk(const fs::path& data_directory, const std::string& config_file,
                                pid_t postmaster) {
    files_view view;
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    const auto identifier = stored_system_identifier(data_directory);
    if (!identifier) return identifier.error();
    view.control = *control;
    view.identifier = *identifier;
    view.major = data_directory_version(data_directory).value_or(0);
    view.newest = newest_history(data_directory);
    view.segment_size = stored_segment_size(data_directory);
    view.settings = settings_on_disk(data_directory, config_file);
    const auto list = read_auto_setting(data_directory, "synchronous_standby_names");
    view.own_list = list && *list && is_own_entry(data_directory, **list);
    view.role.control = view.control.state;

    // If the search for a file fails, the file may still be there. Without it a standby would pass
    // for a primary.
    for (const auto& [name, there] : {std::pair{"promote", &view.role.promote_file},
                                      {"standby.signal", &view.role.signal_file},
                                      {"recovery.signal", &view.role.signal_file}}) {
        std::error_code failed;
        const fs::path file = data_directory / name;
        *there = fs::exists(file, failed) || *there;
        if (failed) return platform::path_error("stat file", file, failed);
    }
    const auto children = server_children(postmaster);
    if (!children) return children.error();
    for (const server_child& child : *children) {
        if (child.role == server_role::startup) view.startup = child.pid;
        if (is_walwriter_title(child.title)) view.role.walwriter = true;
        if (!is_walreceiver_title(child.title)) continue;
        view.walreceiver = child.pid;
        view.streams = child.title.find("streaming") != std::string::npos;
    }
    view.role.startup = view.startup != 0;
    view.role.walreceiver = view.walreceiver != 0;
    return view;
}

// CPU time that the process has used.
std::optional<duration> worked(pid_t pid) {
    const std::string text = process::read_proc(pid, "schedstat");
    const auto nanoseconds = platform::parse_number<std::int64_t>(text.substr(0, text.find(' ')));
    if (!nanoseconds) return std::nullopt;
    return std::chrono::nanoseconds(*nanoseconds);
}

}  // namespace

// Signs of life of a server that has not answered a statement (proof_of_life.hpp).

task<life_signs> outside_view::gather_signs(postmaster_process alive, error failure) {
    life_signs signs;
    const pid_t pid = alive.file.pid;
    const auto rest = rest_of(pid);
    signs.held = rest && (rest->state == 'T' || rest->state == 't');
    signs.refused = failure.code == errc::postgres;
    if (signs.held || signs.refused) co_return signs;
    signs.answer = co_await ask_postmaster(alive.file);
    const auto found = co_await server_.looking.run(
        async::job(look_at_processes, pid, link_.login_begun()), signs_within);
    if (found) {
        signs.login = failure.code == errc::timed_out ? found->login : login_process::ended;
        if (signs.login == login_process::stands) {
            co_await pause_for(between_samples);
            const auto later = rest_of(found->standing);
            if (!later || later->state == 'R' || later->sleeps != found->standing_sleeps)
                signs.login = login_process::works;
        }
        if (found->sleeps != slept_) woke_at_ = platform::boot_now();
        slept_ = found->sleeps;
        signs.forks = newest_child_ != 0 && found->newest_child > newest_child_;
        newest_child_ = found->newest_child;
    }
    // The same thread reads the data directory.
    signs.disk_wait = !found || found->disk_wait;
    signs.woke = platform::boot_now() - woke_at_ < wakes_within;
    co_return signs;
}

// Looks at a living server that accepts no session of repld's. Files and processes tell its role,
// the end of its WAL and its upstream.

// Recovery that has taken up a promotion waits only for a program of its own (restore_command) or
// for a session in its way. Its title shows that.
bool outside_view::startup_rests(pid_t startup) {
    const auto words = process::command_line(startup);
    const auto own = process::children_of(startup);
    const auto rest = rest_of(startup);
    const auto cpu = worked(startup);
    const boot_time now = platform::boot_now();
    if (words.empty() || short_title(words.front()).ends_with(" waiting") || !own ||
        !own->empty() || !rest || rest->state != 'S' || !cpu) {
        resting_ = {};
        return false;
    }
    const duration span = now - resting_.since;
    if (resting_.startup != startup || *cpu - resting_.cpu > 1ms + span / 50) {
        resting_ = {startup, *cpu, now, false};
        return false;
    }
    if (span >= long_rest) resting_ = {startup, *cpu, now, true};
    return resting_.settled;
}

// Begins again with each call, so that it finds all WAL written before the call.
task<result<wal_position>> outside_view::search_end(wal_position from, timeline_id newest,
                                                    pid_t startup, boot_time deadline) {
    if (!search_ || searched_in_ != std::pair(server_.last_postmaster, startup))
        search_ = std::make_shared<wal_position>();
    searched_in_ = {server_.last_postmaster, startup};
    std::function<result<wal_position>()> find = [directory = server_.settings.data_directory, from,
                                                  newest, size = server_.segment_size,
                                                  known = search_] {
        auto end = find_end_of_history(directory, std::max(from, *known), newest, size);
        if (end) *known = *end;
        return end;
    };
    co_return co_await server_.copying.run(std::move(find), until(deadline));
}

// `failure`: why there is no session.
task<void> outside_view::look_at_files(observation& seen, error failure, boot_time deadline) {
    const auto view =
        co_await server_.looking.run(async::job(look_at_disk, server_.settings.data_directory,
                                                server_.config_file, server_.last_postmaster.pid),
                                     std::max<duration>(until(deadline), files_limit));
    if (!view) {
        seen.core.reason =
            fmt::format("the data directory is not responding: {}", view.error().message);
        co_return;
    }
    role_signs signs = view->role;
    signs.startup_rests = signs.startup && startup_rests(view->startup);
    auto role = judge_role(signs);
    const boot_time shows = platform::boot_now() + rest_shows_within;
    while (role.state == server_state::unknown && !passed(shows)) {
        co_await pause_for(look_at_rest_again);
        signs.startup_rests = startup_rests(view->startup);
        role = judge_role(signs);
    }
    seen.core.state = role.state;
    seen.by_files = true;
    seen.core.position_unknown = "the WAL is still being scanned";
    seen.login_failure = failure;
    seen.core.reason = fmt::format("repld cannot log in to PostgreSQL: {}",
                                   failure.detail.empty() ? failure.message : failure.detail);
    if (role.state == server_state::unknown) seen.core.reason = role.why;
    if (role.promotion) seen.core.reason = "a promotion is in progress";
    seen.in_recovery = signs.startup;
    seen.promotion_under_way = role.promotion;
    seen.server_version = view->major * 10000;
    seen.system_identifier = view->identifier;
    seen.wal_segment_size = server_.segment_size = view->segment_size;
    seen.walreceiver = view->walreceiver;
    seen.core.streaming = view->streams;
    const auto set = [&](const char* name) {
        const auto at = view->settings.find(name);
        return at == view->settings.end() ? std::string() : at->second;
    };
    seen.primary_conninfo = set("primary_conninfo");
    seen.primary_slot_name = set("primary_slot_name");
    seen.files_lack_restore_command = set("restore_command").empty();
    seen.synchronous_standby_names = set("synchronous_standby_names");
    const std::string delay = set("recovery_min_apply_delay");
    if (seen.in_recovery && delay.find_first_of("123456789") != std::string::npos)
        seen.core.held_back = "replay is delayed (recovery_min_apply_delay)";
    seen.core.commits_wait = view->own_list;
    if (!valid_segment_size(server_.segment_size)) co_return;

    wal_position from{view->control.timeline, view->control.checkpoint};
    // A busy primary is gigabytes past its checkpoint.
    if (role.state == server_state::primary && server_.last_answered == server_.last_postmaster)
        from = std::max(from, server_.primary_wal);
    const auto end = co_await search_end(from, view->newest, view->startup,
                                         std::max(deadline, platform::boot_now() + search_limit));
    if (!end) {
        if (end.error().code != errc::timed_out) seen.core.position_unknown = end.error().message;
        co_return;
    }
    seen.core.position = *end;
    seen.core.position_unknown.clear();
    seen.timeline = end->timeline;
    if (seen.core.streaming) seen.received_timeline = end->timeline;
    seen.wal_end = seen.insert = end->end;
    server_.primary_wal = role.state == server_state::primary ? *end : wal_position{};
}

task<life_verdict> outside_view::check_life(postmaster_process alive, error failure) {
    const life_signs signs = co_await gather_signs(std::move(alive), std::move(failure));
    co_return judge_life(signs);
}

task<observation> outside_view::look(postmaster_process alive, error failure, boot_time deadline) {
    observation seen;
    seen.postmaster = alive.file.pid;
    life_signs signs = co_await gather_signs(alive, failure);
    const lsn before = seen_end_;
    if (!signs.held) co_await look_at_files(seen, failure, deadline);
    seen_end_ = seen.core.position ? seen.core.position->end : lsn{};
    signs.wal_written = before.valid() && seen_end_ > before;
    const bool files_unread = !signs.held && !seen.by_files;
    signs.disk_wait = signs.disk_wait || (files_unread && server_.looking.is_busy());
    const auto verdict = judge_life(signs);
    server_.shut_out = verdict.lives ? server_.last_postmaster : process_life{};
    if (verdict.lives) {
        seen.core.stalled = seen.core.waits_for_disk = files_unread && signs.disk_wait;
        co_return seen;
    }
    observation silent;
    silent.postmaster = alive.file.pid;
    silent.core.reason = failure.message;
    silent.core.position_unknown = "PostgreSQL is not responding";
    note_verdict(verdict, silent.core);
    co_return silent;
}

}  // namespace repld::postgres
