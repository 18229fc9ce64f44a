// The parts of this directory, connected. A witness has none.
#pragma once

#include "features/maintenance/paused_primary.hpp"
#include "features/maintenance/planned_stop.hpp"
#include "features/maintenance/replaced_binary.hpp"
#include "features/maintenance/unlogged_watch.hpp"
#include "node/commands/table.hpp"

namespace repld {

struct host_maintenance {
    host_maintenance(maintenance_context services, pooler_coordinator& poolers,
                     command_table& commands)
        : context(std::move(services)),
          paused_primary(context),
          unlogged(context),
          stops(context, poolers, paused_primary, unlogged),
          binary(context, stops, commands) {
        commands.add<api::prepare_stop_request>(&planned_stop::prepare_unit_stop, &stops);
        commands.add<api::restart_standby_request>(restart_standby_on_request, std::cref(context),
                                                   std::ref(stops), std::cref(commands));
    }

    void add_jobs(scheduler& jobs) {
        jobs.add_once("paused primary restart", [this] { return paused_primary.run(); });
        binary.add_jobs(jobs);
        unlogged.add_jobs(jobs);
    }

    const maintenance_context context;
    paused_primary_restart paused_primary;
    unlogged_watch unlogged;
    planned_stop stops;
    replaced_binary_watch binary;
};

}  // namespace repld
