#include "process/proc_table.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <memory>
#include <string_view>

#include "platform/os_error.hpp"
#include "platform/parse_number.hpp"
#include "platform/unique_fd.hpp"

namespace repld::process {
namespace {

namespace fs = std::filesystem;

// PF_EXITING and PF_SIGNALED of the kernel's sched.h.
constexpr unsigned exiting_flag = 0x4U;
constexpr unsigned signaled_flag = 0x400U;
constexpr std::size_t file_bytes_max = 65536;

std::string proc_path(pid_t pid, const char* name) {
    return "/proc/" + std::to_string(pid) + "/" + name;
}

struct close_directory {
    void operator()(DIR* directory) const { ::closedir(directory); }
};

template <class Visit>
result<void> for_each_pid(Visit visit) {
    const std::unique_ptr<DIR, close_directory> proc(::opendir("/proc"));
    if (!proc) return platform::os_error("could not open directory \"/proc\"", errno);
    for (;;) {
        errno = 0;
        const dirent* const entry = ::readdir(proc.get());
        if (entry == nullptr) {
            if (errno != 0) return platform::os_error("could not read directory \"/proc\"", errno);
            return {};
        }
        if (const auto pid = platform::parse_number<pid_t>(entry->d_name); pid && *pid > 0)
            visit(*pid);
    }
}

// The kernel's own list, where it is certain to be whole. The kernel skips an entry if a child
// that it has named ends while the list is read. The next reading then lacks that child.
std::optional<std::vector<pid_t>> listed_children(pid_t pid) {
    // Each thread has its own list. This folder has two links, and one for each thread.
    struct stat threads {};
    if (::stat(proc_path(pid, "task").c_str(), &threads) != 0 || threads.st_nlink != 3)
        return std::nullopt;
    const std::string name = "task/" + std::to_string(pid) + "/children";
    const std::string text = read_proc(pid, name.c_str());
    // Empty also if the kernel was built without such lists.
    if (text.empty() || text.size() >= file_bytes_max || read_proc(pid, name.c_str()) != text)
        return std::nullopt;
    std::vector<pid_t> pids;
    for (std::string_view rest = text; !rest.empty();) {
        const auto blank = rest.find(' ');
        const auto child = platform::parse_number<pid_t>(rest.substr(0, blank));
        if (!child || blank == std::string_view::npos) return std::nullopt;
        pids.push_back(*child);
        rest.remove_prefix(blank + 1);
    }
    return pids;
}

// It has released its memory and is closing its files, which never ends if their file system hangs.
bool is_blocked_in_exit(pid_t pid) {
    const std::string status = read_proc(pid, "status");
    return status.find("\nFDSize:\t0\n") != std::string::npos &&
           status.find("\nState:\tR") == std::string::npos;
}

}  // namespace

// A file of /proc has no size before it is read; 64 KiB bounds a huge command line.
std::string read_proc(pid_t pid, const char* name) {
    const platform::unique_fd fd(::open(proc_path(pid, name).c_str(), O_RDONLY | O_CLOEXEC));
    std::string text;
    if (!fd.valid()) return text;
    std::array<char, 4096> chunk{};
    while (text.size() < file_bytes_max) {
        const ssize_t n = ::read(fd.get(), chunk.data(), chunk.size());
        if (n <= 0) break;  // ESRCH: it ended between open and read
        text.append(chunk.data(), static_cast<std::size_t>(n));
    }
    return text;
}

std::optional<process_info> parse_stat(const std::string& text) {
    // "pid (comm) state ppid ...": comm may hold spaces and parentheses, so its end is the last
    // ')'.
    const auto open = text.find('(');
    const auto close = text.rfind(')');
    if (open == std::string::npos || close == std::string::npos || close < open)
        return std::nullopt;
    process_info info;
    const auto pid = open > 0
                         ? platform::parse_number<pid_t>(std::string_view(text).substr(0, open - 1))
                         : std::nullopt;
    if (!pid) return std::nullopt;
    info.pid = *pid;
    info.comm = text.substr(open + 1, close - open - 1);

    std::string_view rest = std::string_view(text).substr(close + 1);
    constexpr int state_field = 3, parent_field = 4, flags_field = 9, start_field = 22;
    for (int field = state_field; field <= start_field; ++field) {
        const auto begin = rest.find_first_not_of(" \n");
        if (begin == std::string_view::npos) return std::nullopt;
        rest.remove_prefix(begin);
        const std::string_view word = rest.substr(0, rest.find_first_of(" \n"));
        rest.remove_prefix(word.size());
        if (field == state_field) {
            const bool gone = word == "Z" || word == "X" || word == "x";
            info.state = gone ? process_state::zombie : process_state::alive;
            info.held = word == "T" || word == "t";
        } else if (field == parent_field) {
            const auto parent = platform::parse_number<pid_t>(word);
            if (!parent) return std::nullopt;
            info.parent = *parent;
        } else if (field == flags_field) {
            const unsigned flags = platform::parse_number<unsigned>(word).value_or(0);
            info.exits = (flags & exiting_flag) != 0;
            info.killed = info.exits && (flags & signaled_flag) != 0;
        } else if (field == start_field) {
            const auto ticks = platform::parse_number<std::uint64_t>(word);
            if (!ticks) return std::nullopt;
            info.start_ticks = *ticks;
        }
    }
    return info;
}

std::optional<process_info> look_up(pid_t pid) {
    if (pid <= 0) return std::nullopt;
    auto info = parse_stat(read_proc(pid, "stat"));
    if (info && info->exits && is_blocked_in_exit(pid)) info->state = process_state::zombie;
    return info;
}

process_state state_of(pid_t pid) {
    const auto info = look_up(pid);
    return info ? info->state : process_state::absent;
}

bool is_alive(pid_t pid) {
    return state_of(pid) == process_state::alive;
}

std::optional<std::uint64_t> start_ticks(pid_t pid) {
    const auto info = look_up(pid);
    if (!info) return std::nullopt;
    return info->start_ticks;
}

result<std::vector<process_info>> children_of(pid_t pid) {
    std::vector<process_info> children;
    const auto add = [&](pid_t candidate) {
        auto info = look_up(candidate);
        if (info && info->parent == pid) children.push_back(std::move(*info));
    };
    if (const auto listed = listed_children(pid)) {
        for (const pid_t child : *listed) add(child);
        return children;
    }
    auto scanned = for_each_pid(add);
    if (!scanned) return std::move(scanned).error();
    return children;
}

result<std::vector<process_info>> processes_with_cwd(const fs::path& directory) {
    struct stat wanted {};
    if (::stat(directory.c_str(), &wanted) != 0)
        return platform::path_error("stat directory", directory, errno);
    std::vector<process_info> found;
    auto scanned = for_each_pid([&](pid_t pid) {
        struct stat cwd {};
        if (::stat(proc_path(pid, "cwd").c_str(), &cwd) != 0) return;
        if (cwd.st_dev != wanted.st_dev || cwd.st_ino != wanted.st_ino) return;
        auto info = look_up(pid);
        if (info && info->state == process_state::alive) found.push_back(std::move(*info));
    });
    if (!scanned) return std::move(scanned).error();
    return found;
}

result<std::vector<pid_t>> processes_with_argument(const std::string& text) {
    std::vector<pid_t> found;
    auto scanned = for_each_pid([&](pid_t pid) {
        // Reading it blocks while that process waits for a disk in a page fault.
        struct stat owner {};
        if (::stat(proc_path(pid, "").c_str(), &owner) != 0 || owner.st_uid != ::geteuid()) return;
        if (read_proc(pid, "cmdline").find(text) != std::string::npos) found.push_back(pid);
    });
    if (!scanned) return std::move(scanned).error();
    return found;
}

result<bool> is_in_any_command_line(const std::string& text) {
    const auto found = processes_with_argument(text);
    if (!found) return found.error();
    return !found->empty();
}

std::optional<bool> has_cwd(pid_t pid, const fs::path& directory) {
    struct stat wanted {
    }, cwd{};
    if (::stat(directory.c_str(), &wanted) != 0) return std::nullopt;
    if (::stat(proc_path(pid, "cwd").c_str(), &cwd) != 0) return std::nullopt;
    return cwd.st_dev == wanted.st_dev && cwd.st_ino == wanted.st_ino;
}

std::vector<std::string> command_line(pid_t pid) {
    std::vector<std::string> arguments;
    const std::string text = read_proc(pid, "cmdline");
    std::size_t begin = 0;
    while (begin < text.size()) {
        const auto end = text.find('\0', begin);
        arguments.push_back(text.substr(begin, end - begin));
        if (end == std::string::npos) break;
        begin = end + 1;
    }
    return arguments;
}

fs::path executable(pid_t pid) {
    std::error_code failed;
    std::string path = fs::read_symlink(proc_path(pid, "exe"), failed).string();
    if (failed) return {};
    constexpr std::string_view mark = " (deleted)";
    if (path.ends_with(mark)) path.resize(path.size() - mark.size());
    return path;
}

bool executable_was_replaced(pid_t pid) {
    std::error_code failed;
    const fs::path link = fs::read_symlink(proc_path(pid, "exe"), failed);
    if (failed) return false;
    const fs::path program = executable(pid);
    return program != link && fs::exists(program, failed);
}

}  // namespace repld::process
