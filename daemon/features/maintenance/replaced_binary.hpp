// A postmaster whose binary was replaced loads the new version's libraries, which may fail with
// "undefined symbol". Reports such a server as a problem, and restarts it if it is a standby: one
// standby at a time. Event loop only.
#pragma once

#include <string>

#include "api/request_context.hpp"
#include "api/restart.hpp"
#include "features/maintenance/context.hpp"
#include "node/scheduler.hpp"

namespace repld {

class command_table;
class planned_stop;

// The part of a standby in a rolling restart. It leaves the synchronous set first.
task<result<api::no_fields>> restart_standby_on_request(const maintenance_context& node,
                                                        planned_stop& stops,
                                                        const command_table& commands,
                                                        api::restart_standby_request request,
                                                        request_context call);

class replaced_binary_watch {
public:
    replaced_binary_watch(const maintenance_context& node, planned_stop& stops,
                          const command_table& commands)
        : node_(node), stops_(stops), commands_(commands) {}

    void add_jobs(scheduler& jobs);

private:
    void report();
    task<void> restart();
    task<bool> take_turn();
    [[nodiscard]] bool may_restart() const;
    task<std::string> restart_standby();

    const maintenance_context& node_;
    planned_stop& stops_;
    const command_table& commands_;
    scheduler::handle restart_job_;
    bool replaced_ = false;
    std::string refusal_;  // of the last restart
};

}  // namespace repld
