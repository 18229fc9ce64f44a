#include "postgres/archive/archive_status.hpp"

#include <spdlog/fmt/fmt.h>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <optional>
#include <string_view>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view ready_suffix = ".ready";
constexpr std::string_view withheld_suffix = ".withheld";
constexpr std::size_t list_bytes_max = 64 * 1024 * 1024;

fs::path status_folder(const fs::path& data_directory) {
    return data_directory / "pg_wal" / "archive_status";
}

fs::path status_file(const fs::path& data_directory, const std::string& name, archive_state state) {
    return status_folder(data_directory) /
           (name + (state == archive_state::ready ? ".ready" : ".done"));
}

fs::path withheld_file(const fs::path& data_directory, const std::string& name) {
    return status_folder(data_directory) / (name + std::string(withheld_suffix));
}

// The archiver or a restartpoint may have been quicker.
result<void> rename_status(const fs::path& from, const fs::path& to) {
    if (::rename(from.c_str(), to.c_str()) == 0 || errno == ENOENT) return {};
    return platform::path_error("rename file", from, errno);
}

result<void> put_status(const fs::path& path) {
    const platform::unique_fd fd(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!fd.valid()) return platform::path_error("create file", path, errno);
    static_cast<void>(::fchmod(fd.get(), file_mode_in(path.parent_path())));
    return {};
}

result<void> remove_status(const fs::path& path) {
    if (::unlink(path.c_str()) == 0 || errno == ENOENT) return {};
    return platform::os_error(fmt::format("could not remove file \"{}\"", path.string()), errno);
}

// The archiver's order: history files first, then the older of two.
bool goes_first(const std::string& a, const std::string& b) {
    const bool a_history = parse_history_name(a).has_value();
    const bool b_history = parse_history_name(b).has_value();
    return a_history != b_history ? a_history : a < b;
}

result<std::vector<std::string>> listed_in(const fs::path& folder) {
    std::vector<std::string> names;
    std::error_code failed;
    fs::directory_iterator it(folder, failed);
    if (failed) return platform::path_error("read directory", folder, failed);
    for (const fs::directory_iterator end; it != end; it.increment(failed)) {
        if (failed) return platform::path_error("read directory", folder, failed);
        names.push_back(it->path().filename().string());
    }
    return names;
}

result<std::vector<std::string>> with_status(const fs::path& data_directory,
                                             std::string_view suffix) {
    auto names = listed_in(status_folder(data_directory));
    if (!names) return names;
    std::erase_if(*names, [&](const std::string& name) { return !name.ends_with(suffix); });
    for (std::string& name : *names) name.resize(name.size() - suffix.size());
    std::sort(names->begin(), names->end(), goes_first);
    return names;
}

}  // namespace

archive_state archive_state_of(const fs::path& data_directory, const std::string& name) {
    std::error_code failed;
    // In this order: the archiver renames the one to the other.
    for (const archive_state state : {archive_state::ready, archive_state::done})
        if (fs::exists(status_file(data_directory, name, state), failed)) return state;
    return archive_state::open;
}

result<void> set_archive_state(const fs::path& data_directory, const std::string& name,
                               archive_state wanted) {
    const fs::path ready = status_file(data_directory, name, archive_state::ready);
    const fs::path done = status_file(data_directory, name, archive_state::done);
    if (auto moved = rename_status(withheld_file(data_directory, name),
                                   wanted == archive_state::done ? done : ready);
        !moved)
        return moved;
    if (wanted == archive_state::done) {
        if (::rename(ready.c_str(), done.c_str()) == 0) return {};
        return put_status(done);
    }
    if (auto gone = remove_status(done); !gone) return gone;
    return wanted == archive_state::ready ? put_status(ready) : remove_status(ready);
}

result<std::vector<std::string>> waiting_for_archiver(const fs::path& data_directory) {
    return with_status(data_directory, ready_suffix);
}

result<std::vector<std::string>> withheld_from_archiver(const fs::path& data_directory) {
    return with_status(data_directory, withheld_suffix);
}

result<void> withhold_only(const fs::path& data_directory, const std::set<std::string>& names) {
    const auto ready = [&](const std::string& name) {
        return status_file(data_directory, name, archive_state::ready);
    };
    // First, so that a tool that is running sees none of them beside a file that is released.
    for (const std::string& name : names)
        if (auto moved = rename_status(ready(name), withheld_file(data_directory, name)); !moved)
            return moved;
    const auto withheld = withheld_from_archiver(data_directory);
    if (!withheld) return withheld.error();
    for (const std::string& name : *withheld) {
        const fs::path status = withheld_file(data_directory, name);
        std::error_code failed;
        const bool is_gone = !fs::exists(data_directory / "pg_wal" / name, failed) && !failed;
        result<void> changed;
        if (is_gone || archive_state_of(data_directory, name) == archive_state::done)
            changed = remove_status(status);
        else if (!names.contains(name))
            changed = rename_status(status, ready(name));
        if (!changed) return changed;
    }
    return {};
}

result<void> withhold_backlog(const fs::path& data_directory) {
    const auto waiting = waiting_for_archiver(data_directory);
    if (!waiting) return waiting.error();
    for (const std::string& name : *waiting)
        if (auto moved = rename_status(status_file(data_directory, name, archive_state::ready),
                                       withheld_file(data_directory, name));
            !moved)
            return moved;
    return {};
}

void end_background_push(const fs::path& data_directory) {
    const auto found = process::processes_with_argument("archive-push:async");
    for (const pid_t pid : found.value_or(std::vector<pid_t>())) {
        const auto words = process::command_line(pid);
        std::error_code failed;
        if (words.size() > 2 && words[words.size() - 2] == "archive-push:async" &&
            fs::equivalent(words.back(), data_directory / "pg_wal", failed))
            ::kill(pid, SIGTERM);
    }
}

std::vector<archived_file> history_to_archive(const fs::path& data_directory, timeline_id last) {
    std::vector<archived_file> found;
    const auto names = listed_in(data_directory / "pg_wal");
    if (!names) return found;
    for (const std::string& name : *names) {
        const auto timeline = parse_history_name(name);
        if (timeline && *timeline <= last)
            found.push_back({name, archive_state_of(data_directory, name)});
    }
    std::sort(found.begin(), found.end(),
              [](const archived_file& a, const archived_file& b) { return a.name > b.name; });
    return found;
}

timeline_id history_archived_up_to(const fs::path& data_directory, timeline_id own) {
    // Without this status file, the promotion has not replaced the standby's ones.
    if (archive_state_of(data_directory, history_name(own)) == archive_state::open) return 0;
    timeline_id last = 1;
    while (last < own &&
           archive_state_of(data_directory, history_name(last + 1)) == archive_state::done)
        ++last;
    return last;
}

result<void> prepare_archive(const fs::path& data_directory, const promotion_archive& about) {
    const auto names = listed_in(data_directory / "pg_wal");
    if (!names) return names.error();
    bool changed = false;
    for (const std::string& name : *names) {
        std::optional<archive_state> wanted;
        if (const auto timeline = parse_history_name(name)) {
            if (*timeline >= about.next) continue;
            wanted = *timeline <= about.known ? archive_state::done : archive_state::open;
        } else if (const auto segment = parse_segment_name(name, about.segment_size)) {
            const auto last = segment_of(about.end.timeline, about.end.end, about.segment_size);
            if (segment->number < last.number) wanted = archive_state::done;
        }
        if (!wanted) continue;
        const archive_state now = archive_state_of(data_directory, name);
        // Files that this server has not archived since it was the primary.
        if (now == archive_state::ready || now == *wanted) continue;
        if (std::error_code failed; fs::exists(withheld_file(data_directory, name), failed))
            continue;
        if (auto set = set_archive_state(data_directory, name, *wanted); !set) return set;
        changed = true;
    }
    return changed ? platform::sync_directory(status_folder(data_directory)) : result<void>{};
}

void wake_archiver(pid_t postmaster) {
    const auto children = process::children_of(postmaster);
    if (postmaster == 0 || !children) return;
    for (const auto& child : *children) {
        const auto words = process::command_line(child.pid);
        if (words.empty() || role_of_title(words.front()) != server_role::archiver) continue;
        // The signal that the postmaster sends for a new segment. It wakes the archiver on 13, and
        // sets its latch from 14 on.
        ::kill(child.pid, SIGUSR1);
    }
}

result<void> remember_unarchived(const fs::path& data_directory, const fs::path& list) {
    const auto waiting = waiting_for_archiver(data_directory);
    if (!waiting) return waiting.error();
    std::string text;
    for (const std::string& name : *waiting) text += name + "\n";
    if (text.empty()) return platform::remove_file_durably(list);
    return platform::write_file_durably(list, text, S_IRUSR | S_IWUSR);
}

result<void> recall_unarchived(const fs::path& data_directory, const fs::path& list) {
    const auto of_source = waiting_for_archiver(data_directory);
    if (!of_source) return of_source.error();
    for (const std::string& name : *of_source)
        if (auto set = set_archive_state(data_directory, name, archive_state::done); !set)
            return set;
    std::error_code failed;
    if (!fs::exists(list, failed)) return {};
    const auto text = platform::read_file(list, list_bytes_max);
    if (!text) return text.error();
    std::string_view rest = *text;
    while (!rest.empty()) {
        const std::string name(rest.substr(0, rest.find('\n')));
        rest.remove_prefix(std::min(rest.size(), name.size() + 1));
        if (!fs::exists(data_directory / "pg_wal" / name, failed)) continue;
        if (auto set = set_archive_state(data_directory, name, archive_state::ready); !set)
            return set;
    }
    if (auto synced = platform::sync_directory(status_folder(data_directory)); !synced)
        return synced;
    return platform::remove_file_durably(list);
}

}  // namespace repld::postgres
