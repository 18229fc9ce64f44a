// Ends the processes of a server by signal, up to the last backend.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/server/postmaster.hpp"
#include "postgres/server/server_types.hpp"
#include "process/pidfd.hpp"

namespace repld::postgres {

// The limit for one look at the processes. It takes milliseconds unless the file system hangs.
inline constexpr duration kill_look_limit = std::chrono::milliseconds(100);

// One life of a process: a reused pid has other ticks.
struct process_life {
    pid_t pid = 0;
    std::uint64_t start_ticks = 0;
    bool operator==(const process_life&) const = default;
};
// Reads only /proc.
[[nodiscard]] bool lives(const process_life& process);
// A signal has ended it: it runs no code any more, though lives() may still be true.
[[nodiscard]] bool is_killed(const process_life& process);
// Also success if the process is dead. Errors: io.
[[nodiscard]] result<void> signal_process(const asio::any_io_executor& executor,
                                          const process_life& process, int signal);

// Waits until it is dead, or for so long. Uses an event of the kernel: polling /proc would scan all
// processes each time.
[[nodiscard]] task<void> until_dead(const process::process_watch& process, duration limit);

// The living processes of the server program, except a logger that has outlived its postmaster. May
// block on the data directory.
[[nodiscard]] result<std::vector<server_process>> living_server_processes(
    const std::filesystem::path& data_directory);
// The same on the thread of `looking`. Errors: also timed_out.
[[nodiscard]] task<result<std::vector<server_process>>> living_server_processes(
    async::disk_worker& looking, std::filesystem::path data_directory, duration limit);

// True when no process of the server lives. False when the moment came first, or the data directory
// did not answer.
[[nodiscard]] task<bool> wait_for_end(async::disk_worker& looking,
                                      std::filesystem::path data_directory, boot_time moment);

// Whose look is the second in a row that has to find no process. `of_caller`: the caller has just
// looked, which gave `noted`, and looks again afterwards.
enum class second_look { own, of_caller };

// Sends SIGKILL to all processes of the server and to the living ones of `noted`, until two looks
// in a row find none. Those of `noted` are killed even if the data directory does not answer.
// Errors: timed_out, io.
[[nodiscard]] task<result<void>> kill_all(async::disk_worker& looking,
                                          std::filesystem::path data_directory,
                                          std::vector<server_process> noted, boot_time deadline,
                                          second_look second = second_look::own,
                                          ended_when ended = ended_when::gone);
[[nodiscard]] bool has_ended(const server_process& p, ended_when ended);

}  // namespace repld::postgres
