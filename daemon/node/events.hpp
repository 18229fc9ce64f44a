// Where a feature reports what happens. It does no I/O besides the log, so tests use it as it is.
#pragma once

#include "logging/log.hpp"
#include "node/event_history.hpp"
#include "node/health.hpp"
#include "platform/boottime.hpp"

namespace repld {

struct event_service {
    event_service(logging::logger& logger, node_id self)
        : log(logger), history(logger, self), health(logger, platform::boot_now) {}

    // Logs it. With a name it is also an event, for repld.events and the hooks.
    void record(const note& n) { history.record(n); }

    logging::logger& log;
    event_history history;
    health_monitor health;
};

}  // namespace repld
