#include "background_fetch.hpp"

#include <fcntl.h>
#include <poll.h>
#include <spdlog/fmt/fmt.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <thread>
#include <vector>

#include "core/utf8.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/parse_number.hpp"
#include "postgres/archive/archive_order.hpp"
#include "postgres/format/segment_check.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "process/proc_table.hpp"

namespace repld::gate {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using postgres::fetch_kind;
using postgres::fetch_outcome;
using postgres::fetch_record;
using postgres::highest_ordinary_status;

// Doubles with each timeout in a row, so that any speed works in the end.
constexpr duration first_timeout = 2min;
constexpr unsigned doublings_max = 4;
constexpr duration kill_grace = 1s;
constexpr timespec supervision_interval{0, 50'000'000};
constexpr int gate_poll_ms = 10;
constexpr std::uintmax_t output_bytes_max = std::uintmax_t{64} * 1024;
constexpr std::size_t message_bytes_max = 300;
constexpr unsigned histories_max = 64;
// A supervisor removes this file from the spool when promotion_mark is up to date.
constexpr const char* question_name = "question";
constexpr duration question_limit = 500ms;

std::string last_line(const fs::path& file) {
    std::string text = platform::read_file(file, 4 * output_bytes_max).value_or("");
    text.erase(text.find_last_not_of(" \t\r\n") + 1);
    // pgBackRest ends with a summary, and rsync with its own status.
    const auto marked = text.find("ERROR");
    const auto lines = std::ranges::count(text, '\n');
    if (marked != std::string::npos)
        text.erase(0, marked);
    else if (lines > 2)
        text.erase(0, text.rfind('\n') + 1);
    std::ranges::replace(text, '\n', ' ');
    return utf8_head(text, message_bytes_max);
}

// PostgreSQL's log pipe among them: its logger stays for as long as anybody has that.
void close_inherited(std::array<int, 2> kept) {
    std::vector<int> open;
    std::error_code failed;
    for (const auto& entry : fs::directory_iterator("/proc/self/fd", failed))
        open.push_back(platform::parse_number<int>(entry.path().filename().native()).value_or(0));
    for (const int fd : open)
        if (fd > STDERR_FILENO && std::ranges::count(kept, fd) == 0) ::close(fd);
    const platform::unique_fd null(::open("/dev/null", O_RDWR | O_CLOEXEC));
    for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null.get(), fd);
}

// Recovery that is waiting for a stream removes the file "promote" before it asks the archive once
// more (WaitForWALToBecomeAvailable() in xlogrecovery.c). The gate would then end it early.
class promotion_watch {
public:
    promotion_watch() { ::inotify_add_watch(events_.get(), ".", IN_CREATE); }

    void poll() const {
        std::error_code failed;
        const bool is_asked = fs::exists(spool_ / question_name, failed);
        alignas(inotify_event) std::array<char, 4096> buffer{};
        for (ssize_t got = 0; (got = ::read(events_.get(), buffer.data(), buffer.size())) > 0;)
            for (const char* at = buffer.data(); at < buffer.data() + got;) {
                inotify_event event{};
                std::memcpy(&event, at, sizeof event);
                at += sizeof event;
                if (event.len != 0 && std::string_view(at) == "promote")
                    std::ofstream{spool_ / postgres::promotion_mark};
                at += event.len;
            }
        if (is_asked) fs::remove(spool_ / question_name, failed);
    }

private:
    platform::unique_fd events_{::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)};
    fs::path spool_ = fs::current_path() / postgres::gate_spool;
};

class supervisor {
public:
    supervisor(fetch_kind kind, request wanted, fetch_record record, process::process_info startup)
        : kind_(kind),
          wanted_(std::move(wanted)),
          record_(std::move(record)),
          startup_(std::move(startup)) {}

    // False: recovery has no reason to ask again at once.
    bool run() {
        // A fence kills whatever works in the data directory, and the command must be ended.
        if (::chdir("/") != 0) return false;
        ::prctl(PR_SET_CHILD_SUBREAPER, 1);
        ::sigemptyset(&child_ended_);
        ::sigaddset(&child_ended_, SIGCHLD);
        ::sigprocmask(SIG_BLOCK, &child_ended_, nullptr);
        record_.outcome = fetch(wanted_.name);
        record_.output = last_line(spool_ / "output");
        if (const auto first = postgres::parse_history_name(wanted_.name))
            for (unsigned n = 1; record_.outcome == fetch_outcome::fetched && n < histories_max;
                 ++n)
                if (fetch(postgres::history_name(*first + n)) != fetch_outcome::fetched) break;
        if (is_cancelled()) return true;
        const bool fetched = record_.outcome == fetch_outcome::fetched;
        if (fetched)
            record_.slowest = std::max(record_.slowest, platform::boot_now() - record_.started);
        else if (record_.outcome == fetch_outcome::absent || record_.timeouts != 0)
            record_.slowest = 0s;
        return postgres::write_fetch_record(data_, kind_, record_) && fetched;
    }

    [[nodiscard]] bool recovery_runs() const {
        return process::start_ticks(startup_.pid) == startup_.start_ticks;
    }

    // Recovery takes the file only when its attempt to stream has failed, or a promotion ends that.
    void await_gate() const {
        const boot_time deadline = platform::boot_now() + first_timeout;
        while (!is_cancelled() && platform::boot_now() < deadline &&
               postgres::read_fetch_record(data_, kind_).outcome == fetch_outcome::fetched) {
            promotion_.poll();
            ::nanosleep(&supervision_interval, nullptr);
        }
        promotion_.poll();
    }

private:
    [[nodiscard]] bool is_cancelled() const {
        const fetch_record now = postgres::read_fetch_record(data_, kind_);
        return !recovery_runs() || now.name != record_.name || now.started != record_.started;
    }

    [[noreturn]] void become_command(const std::string& line) const {
        ::setpgid(0, 0);
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        ::sigprocmask(SIG_UNBLOCK, &child_ended_, nullptr);
        const int output =
            ::open((spool_ / "output").c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC,
                   S_IRUSR | S_IWUSR | S_IRGRP);
        ::dup2(output, STDOUT_FILENO);
        ::dup2(output, STDERR_FILENO);
        if (::chdir(data_.c_str()) == 0) ::execl("/bin/sh", "sh", "-c", line.c_str(), nullptr);
        ::_exit(highest_ordinary_status + 1);
    }

    // Nothing: it was cancelled, or its time is up.
    std::optional<int> wait_for(pid_t command, duration timeout) {
        const boot_time deadline = platform::boot_now() + timeout;
        for (;;) {
            ::sigtimedwait(&child_ended_, nullptr, &supervision_interval);
            promotion_.poll();
            if (int status = 0; ::waitpid(command, &status, WNOHANG) == command) return status;
            if (is_cancelled() || platform::boot_now() >= deadline) return std::nullopt;
            if (std::error_code failed; fs::file_size(spool_ / "output", failed) > output_bytes_max)
                fs::resize_file(spool_ / "output", 0, failed);
        }
    }

    // Returns only when all are gone, so a command that cannot be killed is not started again.
    static void end_descendants(pid_t group) {
        ::kill(-group, SIGTERM);
        const boot_time patience = platform::boot_now() + kill_grace;
        for (pid_t ended = 0; (ended = ::waitpid(-1, nullptr, WNOHANG)) >= 0;) {
            if (ended > 0) continue;
            const bool is_late = platform::boot_now() >= patience;
            if (const auto left = process::children_of(::getpid()); left && is_late)
                for (const auto& child : *left) ::kill(child.pid, SIGKILL);
            std::this_thread::sleep_for(is_late ? 100ms : 5ms);
        }
    }

    fetch_outcome fetch(const std::string& name) {
        // A new name each time, in case a process of an earlier command is still writing. The
        // directory stays the same, because WAL-G keeps prefetched files beside %p.
        const fs::path path = postgres::spool_of(kind_) /
                              fmt::format("{}.{}", record_.started.time_since_epoch().count(),
                                          fs::path(wanted_.destination).filename().string());
        const pid_t command = ::fork();
        if (command == 0) become_command(wanted_.line(name, path));
        if (command < 0) return fail("could not be started");
        const duration timeout = first_timeout * (1U << std::min(record_.timeouts, doublings_max));
        const std::optional<int> status = wait_for(command, timeout);
        record_.timeouts = status ? 0 : record_.timeouts + 1;
        std::error_code failed;
        // The gate rejects and reports a bad segment.
        if (status == 0 &&
            (kind_ == fetch_kind::segment || postgres::is_wal_file(data_ / path, name))) {
            fs::rename(data_ / path, spool_ / name, failed);
            if (!failed) return fetch_outcome::fetched;
        }
        if (!status) end_descendants(command);
        fs::remove(data_ / path, failed);
        if (!status) return fail(fmt::format("did not finish within {} s", timeout / 1s));
        if (WIFSIGNALED(*status))
            return fail(fmt::format("was terminated by signal {}", WTERMSIG(*status)));
        record_.problem = fmt::format("exited with status {}", WEXITSTATUS(*status));
        return WEXITSTATUS(*status) > highest_ordinary_status ? fetch_outcome::failed
                                                              : fetch_outcome::absent;
    }

    fetch_outcome fail(std::string problem) {
        record_.problem = std::move(problem);
        return fetch_outcome::failed;
    }

    fetch_kind kind_;
    request wanted_;
    fetch_record record_;
    process::process_info startup_;
    fs::path data_ = fs::current_path();
    fs::path spool_ = data_ / postgres::spool_of(kind_);
    sigset_t child_ended_{};
    promotion_watch promotion_{};
};

}  // namespace

std::string request::line(const std::string& file, const std::string& path) const {
    return postgres::command_for_file(command, {{'f', file}, {'p', path}, {'r', restart_point}});
}

void ask_for_promotion() {
    const auto runs = [](fetch_kind kind) {
        return postgres::read_fetch_record(".", kind).outcome == fetch_outcome::running;
    };
    const auto any_runs = [&] { return runs(fetch_kind::segment) || runs(fetch_kind::history); };
    if (!any_runs()) return;
    const fs::path question = fs::path(postgres::gate_spool) / question_name;
    std::ofstream(question).close();
    const boot_time deadline = platform::boot_now() + question_limit;
    while (fs::exists(question) && any_runs() && platform::boot_now() < deadline)
        std::this_thread::sleep_for(2ms);
}

background_fetch::background_fetch(fetch_kind kind, request wanted)
    : kind_(kind), wanted_(std::move(wanted)) {
    fs::create_directories(postgres::spool_of(kind_));
}

bool background_fetch::is_busy() {
    if (!lock_.valid())
        lock_.reset(::open(postgres::spool_of(kind_).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return ::flock(lock_.get(), LOCK_EX | LOCK_NB) != 0;
}

bool background_fetch::matches(const fetch_record& record) const {
    return record.name == wanted_.name && record.command == postgres::crc32c(wanted_.command);
}

bool background_fetch::start(const fetch_record& previous) {
    for (const auto& entry : fs::directory_iterator(postgres::spool_of(kind_)))
        if (!entry.is_directory() && entry.path().filename() != "record") fs::remove(entry);
    fetch_record record{wanted_.name, postgres::crc32c(wanted_.command), fetch_outcome::running};
    record.started = platform::boot_now();
    record.slowest = previous.slowest;
    record.timeouts = previous.timeouts;
    record.is_first = previous.name.empty();
    const auto startup = process::look_up(::getppid());
    std::array<int, 2> pipe{};
    if (!startup || !postgres::write_fetch_record(".", kind_, record) ||
        ::pipe2(pipe.data(), O_CLOEXEC) != 0)
        return false;
    ended_.reset(pipe[0]);
    const platform::unique_fd told(pipe[1]);
    const pid_t child = ::fork();
    if (child != 0) {
        lock_.reset();
        return child > 0;
    }
    ::setsid();
    close_inherited({lock_.get(), told.get()});
    std::signal(SIGPIPE, [](int) {});  // not ignored, which the command would inherit
    supervisor work(kind_, wanted_, record, *startup);
    const bool has_news = work.run();
    lock_.reset();
    const bool gate_waits = ::write(told.get(), "", 1) == 1;
    if (has_news && !gate_waits && work.recovery_runs()) {
        ::kill(startup->pid, SIGHUP);
        if (kind_ == fetch_kind::segment) work.await_gate();
    }
    ::_exit(0);
}

void background_fetch::cancel(const fetch_record& running) const {
    if (running.name.empty()) return;
    fetch_record none;
    none.started = platform::boot_now();
    save(none);
}

void background_fetch::pause() const {
    pollfd ended{ended_.get(), POLLIN, 0};
    ::poll(&ended, 1, gate_poll_ms);
}

fetch_record background_fetch::record() const {
    return postgres::read_fetch_record(".", kind_);
}

// Without it the next request merely fetches again.
void background_fetch::save(const fetch_record& record) const {
    static_cast<void>(postgres::write_fetch_record(".", kind_, record).has_value());
}

fs::path background_fetch::fetched(const std::string& name) const {
    return postgres::spool_of(kind_) / name;
}

void background_fetch::log_output() const {
    const fs::path file = postgres::spool_of(kind_) / "output";
    const std::string text = platform::read_file(file, 4 * output_bytes_max).value_or("");
    std::fwrite(text.data(), 1, text.size(), stderr);
    ::unlink(file.c_str());
}

}  // namespace repld::gate
