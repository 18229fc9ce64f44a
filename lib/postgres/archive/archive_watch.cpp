#include "postgres/archive/archive_watch.hpp"

#include <spdlog/fmt/fmt.h>

#include "postgres/server/server_title.hpp"

namespace repld::postgres {
namespace {

// PostgreSQL asks restore_command for each segment and history file that may come next, and
// recovery waits for the answer. No single file takes longer than this.
constexpr duration archive_patience = std::chrono::seconds(10);

// The program that restore_command runs now; pid 0: none.
process::process_info archive_program(pid_t postmaster) {
    const auto children = process::children_of(postmaster);
    if (!children) return {};
    for (const auto& child : *children) {
        const auto words = process::command_line(child.pid);
        if (words.empty() || !is_startup_title(words.front())) continue;
        auto own = process::children_of(child.pid);
        if (own && !own->empty()) return std::move(own->front());
    }
    return {};
}

}  // namespace

task<std::optional<std::string>> archive_watch::look(async::disk_worker& looking,
                                                     pid_t postmaster) {
    std::function<result<process::process_info>()> see = [postmaster] {
        return result<process::process_info>(archive_program(postmaster));
    };
    auto seen = co_await looking.run(std::move(see), between_looks);
    const process::process_info now = seen ? std::move(*seen) : process::process_info{};
    next_ = platform::boot_now() + between_looks;
    if (now.pid != program_.pid || now.start_ticks != program_.start_ticks) {
        program_ = now;
        since_ = platform::boot_now();
    }
    if (program_.pid == 0 || platform::boot_now() < since_ + archive_patience)
        co_return std::nullopt;
    co_return fmt::format("Process {} ({}) is still running.", program_.pid, program_.comm);
}

}  // namespace repld::postgres
