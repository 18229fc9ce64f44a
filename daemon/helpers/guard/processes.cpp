#include "processes.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstring>

#include "platform/unique_fd.hpp"
#include "postgres/server/server_title.hpp"
#include "process/pidfd_calls.hpp"

namespace repld::guard {
namespace {

int proc = -1;  // the folder /proc

using name_text = std::array<char, 64>;

name_text name_in_proc(pid_t pid, const char* file) noexcept {
    name_text name{};
    std::snprintf(name.data(), name.size(), "%d/%s", pid, file);
    return name;
}

platform::unique_fd open_in_proc(pid_t pid, const char* file) noexcept {
    return platform::unique_fd(
        ::openat(proc, name_in_proc(pid, file).data(), O_RDONLY | O_CLOEXEC));
}

// The first bytes of a file of a process; empty when it is gone.
std::string_view read_start(pid_t pid, const char* file, std::span<char> buffer) noexcept {
    const auto fd = open_in_proc(pid, file);
    if (!fd.valid()) return {};
    const ssize_t n = ::read(fd.get(), buffer.data(), buffer.size());
    return {buffer.data(), n > 0 ? static_cast<std::size_t>(n) : 0};
}

template <class T>
bool read_number(std::string_view text, T& value) noexcept {
    const char* const end = text.data() + text.size();
    const auto [stop, code] = std::from_chars(text.data(), end, value);
    return code == std::errc{} && stop == end;
}

std::string_view next_word(std::string_view& text) noexcept {
    const auto begin = std::min(text.find_first_not_of(" \n"), text.size());
    text.remove_prefix(begin);
    const auto word = text.substr(0, text.find_first_of(" \n"));
    text.remove_prefix(word.size());
    return word;
}

folder_id id_of(const struct statx& s) noexcept {
    return {::makedev(s.stx_dev_major, s.stx_dev_minor), s.stx_ino};
}

}  // namespace

bool open_process_table() noexcept {
    proc = ::open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return proc >= 0;
}

bool parse_stat(std::string_view text, process_line& out) noexcept {
    // "pid (name) state parent group session ...": the name may hold anything, so it ends at the
    // last parenthesis.
    const auto close = text.rfind(')');
    if (close == std::string_view::npos) return false;
    std::string_view head = text.substr(0, text.find(' '));
    if (!read_number(head, out.pid)) return false;
    text.remove_prefix(close + 1);
    const auto state = next_word(text);
    out.dead = state == "Z" || state == "X" || state == "x";
    if (!read_number(next_word(text), out.parent) || !read_number(next_word(text), out.group) ||
        !read_number(next_word(text), out.session))
        return false;
    constexpr int session_field = 6, flags_field = 9, start_field = 22;
    constexpr unsigned exiting_flag = 0x4;  // PF_EXITING
    for (int field = session_field + 1; field < start_field; ++field) {
        const auto word = next_word(text);
        if (unsigned flags = 0; field == flags_field)
            out.exiting = out.dead || (read_number(word, flags) && (flags & exiting_flag) != 0);
    }
    return read_number(next_word(text), out.start_ticks);
}

bool read_process(pid_t pid, process_line& out) noexcept {
    std::array<char, 1024> buffer{};
    return pid > 0 && parse_stat(read_start(pid, "stat", buffer), out);
}

bool lives(const process_name& name) noexcept {
    process_line line;
    return read_process(name.pid, line) && !line.dead && line.start_ticks == name.start_ticks;
}

bool descends_from(pid_t pid, pid_t ancestor) noexcept {
    constexpr int depth_max = 64;
    process_line line;
    for (int depth = 0; ancestor > 0 && depth < depth_max; ++depth) {
        if (pid == ancestor) return true;
        if (pid <= 1 || !read_process(pid, line)) return false;
        pid = line.parent;
    }
    return false;
}

folder_id folder_of(int descriptor) noexcept {
    struct statx s {};
    if (::statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &s) != 0) return {};
    return id_of(s);
}

bool stands_in(pid_t pid, const folder_id& folder) noexcept {
    struct statx s {};
    if (folder.inode == 0) return false;
    // DONT_SYNC: a network file system that does not answer must not hold the guard up.
    if (::statx(proc, name_in_proc(pid, "cwd").data(), AT_STATX_DONT_SYNC, STATX_INO, &s) != 0)
        return false;
    return id_of(s) == folder;
}

bool is_server_program(pid_t pid) noexcept {
    std::array<char, 1024> path{};
    const ssize_t n = ::readlinkat(proc, name_in_proc(pid, "exe").data(), path.data(), path.size());
    if (n <= 0) return errno != ENOENT;
    std::string_view name(path.data(), static_cast<std::size_t>(n));
    name.remove_prefix(name.rfind('/') + 1);
    return name.find("postgres") != std::string_view::npos ||
           name.find("postmaster") != std::string_view::npos;
}

bool is_startup_process(pid_t pid) noexcept {
    std::array<char, 512> buffer{};
    auto title = read_start(pid, "cmdline", buffer);
    return postgres::is_startup_title(title.substr(0, title.find('\0')));
}

bool may_be_archiver(pid_t pid) noexcept {
    std::array<char, 512> buffer{};
    auto title = read_start(pid, "cmdline", buffer);
    title = title.substr(0, title.find('\0'));
    return title.empty() || postgres::role_of_title(title) == postgres::server_role::archiver;
}

bool has_environment(pid_t pid, std::string_view entry) noexcept {
    const auto fd = open_in_proc(pid, "environ");
    if (!fd.valid()) return false;
    std::array<char, 4096> buffer{};
    // Keeps the end of each piece, so that an entry that lies across two is found. A zero byte
    // stands before the first entry.
    std::size_t kept = 1;
    for (;;) {
        const ssize_t n = ::read(fd.get(), buffer.data() + kept, buffer.size() - kept);
        if (n <= 0) return false;
        const std::size_t size = kept + static_cast<std::size_t>(n);
        std::string_view seen(buffer.data(), size);
        for (auto at = seen.find(entry); at != std::string_view::npos;
             at = seen.find(entry, at + 1)) {
            const std::size_t end = at + entry.size();
            if (at > 0 && seen[at - 1] == '\0' && end < size && seen[end] == '\0') return true;
        }
        kept = std::min(size, entry.size() + 2);
        std::memmove(buffer.data(), buffer.data() + size - kept, kept);
    }
}

std::size_t listed_children(pid_t pid, std::span<pid_t> out) noexcept {
    std::array<char, 32> file{};
    std::snprintf(file.data(), file.size(), "task/%d/children", pid);
    const auto fd = open_in_proc(pid, file.data());
    if (!fd.valid()) return 0;
    std::array<char, 4096> buffer{};
    std::size_t count = 0, kept = 0;
    for (;;) {
        const ssize_t n = ::read(fd.get(), buffer.data() + kept, buffer.size() - kept);
        if (n <= 0) return count;
        const std::size_t size = kept + static_cast<std::size_t>(n);
        std::size_t at = 0;
        for (std::size_t i = 0; i < size; ++i) {
            if (buffer[i] != ' ') continue;
            pid_t child = 0;
            if (count < out.size() && read_number({buffer.data() + at, i - at}, child))
                out[count++] = child;
            at = i + 1;
        }
        kept = size - at;
        std::memmove(buffer.data(), buffer.data() + at, kept);
    }
}

bool visit_processes(void (*visit)(pid_t, void*), void* context) noexcept {
    if (::lseek(proc, 0, SEEK_SET) != 0) return false;
    alignas(dirent64) std::array<char, 8192> buffer{};
    for (;;) {
        const ssize_t n = ::getdents64(proc, buffer.data(), buffer.size());
        if (n <= 0) return n == 0;
        for (ssize_t at = 0; at < n;) {
            const auto* entry = reinterpret_cast<const dirent64*>(buffer.data() + at);
            pid_t pid = 0;
            if (read_number(std::string_view(entry->d_name), pid) && pid > 0) visit(pid, context);
            at += entry->d_reclen;
        }
    }
}

bool signal_process(const process_name& name, int signal) noexcept {
    const platform::unique_fd handle(process::open_pidfd(name.pid));
    if (!handle.valid()) {
        if (errno == ESRCH) return false;
        // No descriptor is available, so the number alone has to do.
        return ::kill(name.pid, signal) == 0;
    }
    // Read after the handle was opened: from here on the number cannot pass to another process
    // unseen.
    process_line line;
    if (read_process(name.pid, line) && line.start_ticks != name.start_ticks) {
        errno = ESRCH;
        return false;
    }
    return process::signal_pidfd(handle.get(), signal) == 0;
}

}  // namespace repld::guard
