// R33: the owner's command that switches another host off.
#pragma once

#include <functional>
#include <string>

#include "async/asio.hpp"
#include "core/event.hpp"
#include "logging/log.hpp"

namespace repld {

struct fence_order {
    std::string command;  // with %n, %i and %% (postgres.fence_command)
    ballot closed{};
    std::string name;  // of closed.node
};

// Answers in any case, within a minute. Only exit code 0 is a success.
void fence_by_command(const asio::any_io_executor& executor, logging::logger& log,
                      fence_order order, std::function<void(fence_command_done)> answer);

}  // namespace repld
