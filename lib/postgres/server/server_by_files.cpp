// Looks at a living server that accepts no session of repld's. Files and processes tell its role,
// the end of its WAL and its upstream.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "platform/unique_fd.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/list_note.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_outside.hpp"
#include "postgres/server/server_reload.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/wal_salvage.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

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
                                         "synchronous_standby_names"};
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
    view.role.promote_file = false;
    view.role.signal_file = false;
    // If the search for a file fails, the file may still be there. Without it a standby would pass
    // for a primary.
    for (const auto& [name, there] : {std::pair{"promote", &view.role.promote_file},
                                      {"standby.signal", &view.role.signal_file},
                                      {"recovery.signal", &view.role.signal_file}}) {
        std::error_code failed;
        const fs::path file = data_directory / name;
        *there = fs::exists(file, failed) || *there;
        if (failed)
            return error{errc::io,
                         "could not look for \"" + file.string() + "\": " + failed.message()};
    }
    const auto children = process::children_of(postmaster);
    if (!children) return children.error();
    for (const auto& child : *children) {
        const auto words = process::command_line(child.pid);
        if (words.empty()) continue;
        if (is_startup_title(words.front())) view.startup = child.pid;
        if (is_walwriter_title(words.front())) view.role.walwriter = true;
        if (!is_walreceiver_title(words.front())) continue;
        view.walreceiver = child.pid;
        view.streams = words.front().find("streaming") != std::string::npos;
    }
    view.role.startup = view.startup != 0;
    view.role.walreceiver = view.walreceiver != 0;
    return view;
}

// CPU time that the process has used.
std::optional<duration> worked(pid_t pid) {
    const std::string path = "/proc/" + std::to_string(pid) + "/schedstat";
    const platform::unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    std::array<char, 64> text{};
    const ssize_t n = fd.valid() ? ::read(fd.get(), text.data(), text.size()) : -1;
    std::int64_t nanoseconds = 0;
    if (n <= 0 || std::from_chars(text.data(), text.data() + n, nanoseconds).ec != std::errc())
        return std::nullopt;
    return std::chrono::nanoseconds(nanoseconds);
}

}  // namespace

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
    std::function<result<files_view>()> look =
        [directory = server_.settings.data_directory, file = server_.config_file,
         pid = server_.last_postmaster.pid] { return look_at_disk(directory, file, pid); };
    const auto view = co_await server_.looking.run(
        std::move(look), std::max<duration>(until(deadline), files_limit));
    if (!view) {
        seen.core.reason = "its data directory does not answer: " + view.error().message;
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
    seen.core.position_unknown = "its WAL is being read";
    seen.shut_out = failure.detail.empty() ? failure.message : failure.detail;
    seen.core.reason = "repld cannot log in to it: " + seen.shut_out;
    if (role.state == server_state::unknown) seen.core.reason = role.why;
    if (role.promotion) seen.core.reason = "a promotion is under way";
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
    seen.synchronous_standby_names = set("synchronous_standby_names");
    seen.core.commits_wait = view->own_list;
    if (!valid_segment_size(server_.segment_size)) co_return;

    const wal_position from{view->control.timeline, view->control.checkpoint};
    const auto end = co_await search_end(from, view->newest, view->startup,
                                         std::max(deadline, platform::boot_now() + search_limit));
    if (!end) {
        if (end.error().code != errc::timed_out) seen.core.position_unknown = end.error().message;
        co_return;
    }
    seen.core.position = *end;
    seen.core.position_unknown.clear();
    seen.timeline = end->timeline;
    seen.wal_end = seen.insert = end->end;
    server_.primary_wal = role.state == server_state::primary ? *end : wal_position{};
}

task<observation> outside_view::look(postmaster_process alive, error failure, boot_time deadline) {
    observation seen;
    seen.postmaster = alive.file.pid;
    life_signs signs = co_await gather_signs(alive, failure);
    const lsn before = seen_end_;
    if (!signs.held) co_await look_at_files(seen, failure, deadline);
    seen_end_ = seen.core.position ? seen.core.position->end : lsn{};
    signs.wal_written = before.valid() && seen_end_ > before;
    const auto verdict = judge_life(signs);
    server_.shut_out = verdict.lives ? server_.last_postmaster : process_life{};
    if (verdict.lives) {
        co_return seen;
    }
    observation hangs;
    hangs.postmaster = alive.file.pid;
    hangs.core.reason = std::string(verdict.why) + " (" + failure.message + ")";
    hangs.core.position_unknown = "PostgreSQL does not answer";
    co_return hangs;
}

}  // namespace repld::postgres
