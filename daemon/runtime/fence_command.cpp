#include "fence_command.hpp"

#include "async/spawn.hpp"
#include "config/command_line.hpp"
#include "core/plain_text.hpp"
#include "process/runner.hpp"

namespace repld {

namespace {

// The core waits for a minute. Killing the command takes a moment more.
constexpr duration fence_run_limit = std::chrono::seconds(55);

std::string fence_line(const fence_order& order) {
    return config::fill_placeholders(order.command, [&](char letter) {
        if (letter == 'n') return order.name;
        if (letter == 'i') return std::to_string(order.closed.node);
        return std::string(1, letter);
    });
}

task<void> run_fence(logging::logger& log, fence_order order,
                     std::function<void(fence_command_done)> answer) {
    fence_command_done done{order.closed, false, "the node to fence has no name"};
    // The name goes to a shell.
    if (is_plain_name(order.name)) {
        process::command what = process::shell_command(fence_line(order));
        what.on_line = [&log](std::string_view line) {
            log.info("postgres.fence_command: " + std::string(line));
        };
        auto ran = co_await process::run_command(std::move(what), fence_run_limit);
        const auto judged =
            process::require_success(std::move(ran), "fence node \"" + order.name + "\"");
        done.ok = judged.has_value();
        done.text =
            judged ? "the command reports that the host is powered off" : to_string(judged.error());
    }
    answer(std::move(done));
}

}  // namespace

void fence_by_command(const asio::any_io_executor& executor, logging::logger& log,
                      fence_order order, std::function<void(fence_command_done)> answer) {
    async::spawn(executor, run_fence(log, std::move(order), std::move(answer)));
}

}  // namespace repld
