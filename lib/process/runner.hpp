// Runs one program to its end, with a time limit and bounded output, without blocking the event
// loop.
//
// The child gets its own process group, /dev/null as standard input, one pipe for standard output
// and standard error together, an empty signal mask, default signal actions and no other
// descriptor. Its death is an event (pidfd), and with it the output is complete. A descendant that
// lives on, such as a server that it has started, does not hold up the caller and finds the pipe
// closed. Precondition: SIGCHLD is not ignored in this process. All calls come from one thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::process {

struct command {
    explicit command(std::vector<std::string> arguments) : argv(std::move(arguments)) {}

    std::vector<std::string> argv;  // argv[0] is searched in PATH when it has no slash
    std::map<std::string, std::string> extra_env{};  // added to, or in place of, our own
    std::filesystem::path working_dir{};             // empty: ours
    // Called for each line as it comes. Lines end with \n or \r, which are removed; empty lines are
    // left out. A line longer than 8 KiB comes in pieces. Must not throw.
    std::function<void(std::string_view line)> on_line{};
    // Called after on_line. If it returns true, the group gets SIGKILL.
    std::function<bool(std::string_view line)> ends_after{};
    std::size_t output_limit = 64 * 1024;  // bytes; the tail is kept
    // Time between SIGTERM, which the group gets when the limit passes, and SIGKILL. 0: SIGKILL at
    // once.
    duration kill_grace = std::chrono::seconds(1);
    // Unless this is `nothing`, the limit starts again whenever the program makes progress.
    enum class watch {
        nothing,
        process,       // it reads, writes, or wakes up from a wait such as fsync
        process_tree,  // it or a descendant reads or writes
    } progress_of = watch::nothing;
    // With `progress_of`: a change of this value is progress too. Must not block or throw.
    std::function<std::uint64_t()> other_progress{};
};

struct command_outcome {
    int exit_code = 0;  // valid when signal == 0
    int signal = 0;     // that ended the child; 0: it exited
    bool timed_out = false;
    std::string output{};    // made valid UTF-8, like the lines for on_line
    duration stalled_for{};  // the limit, if it passed without progress

    [[nodiscard]] bool succeeded() const noexcept {
        return exit_code == 0 && signal == 0 && !timed_out;
    }
};

// Waits for the end at most `limit`, plus the grace, plus one second for SIGKILL to take effect. A
// child that even SIGKILL does not end (another user's, or stuck in the kernel) is left alone:
// timed_out with signal SIGKILL, and a later call reaps it. If the coroutine is cancelled or
// destroyed, the group is killed. Errors: io when the program could not be started, timed_out when
// it could not even be loaded within the limit. The outcome of a started program is a value.
[[nodiscard]] task<result<command_outcome>> run_command(command what, duration limit);

// Through "/bin/sh -c", for command lines from the configuration.
[[nodiscard]] command shell_command(std::string line);

// "exited with status 1", "was killed by signal 9", "did not end in time".
[[nodiscard]] std::string describe(const command_outcome& outcome);

// Passes success on. Any other outcome becomes an error of this code: the message is `could not
// <purpose>`, the detail has the outcome and the last lines of the output.
[[nodiscard]] result<command_outcome> require_success(result<command_outcome> outcome,
                                                      std::string_view purpose,
                                                      errc code = errc::io);

}  // namespace repld::process
