// Where a feature reports what happens. It does no I/O besides the log, so tests use it as it is.
#pragma once

#include <memory>

#include "logging/log.hpp"
#include "node/event_history.hpp"
#include "node/health.hpp"
#include "platform/boottime.hpp"

namespace repld {

class damage_record;
[[nodiscard]] std::shared_ptr<damage_record> make_damage_record();

struct event_service {
    event_service(logging::logger& logger, node_id self)
        : log(logger), history(logger, self), health(logger, platform::boot_now) {}

    // Logs it. With a name it is also an event, for repld.events and the hooks.
    void record(const note& n) { history.record(n); }

    logging::logger& log;
    event_history history;
    health_monitor health;

private:
    std::shared_ptr<damage_record> damage_ = make_damage_record();

public:
    damage_record& damage = *damage_;  // node/damage_record.hpp
};

}  // namespace repld
