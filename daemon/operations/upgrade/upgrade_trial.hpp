// `cluster upgrade --dry-run --measure`: how long writes would stop, measured on a copy of a
// standby.
#pragma once

#include <string>

#include "commands/table.hpp"
#include "operations/upgrade/upgrade_checks.hpp"

namespace repld {

class node_parts;

struct upgrade_measure {
    finding told{};
    json figures{};  // {"node", "interrupted_ms", "stop_ms", "upgrade_ms", "start_ms"}, or null
};

// `args`: of "upgrade trial". Takes as long as a base backup of the server, at a limited rate.
// Precondition: the other checks have found nothing in the way. The finding is refused where
// pg_upgrade fails on the copy, and a warning where nothing could be measured.
[[nodiscard]] task<upgrade_measure> measure_upgrade(node_parts& here, upgrade_view view, json args,
                                                    net::progress_sink progress);

// Calls that off. False: nothing is measured.
[[nodiscard]] task<bool> end_measure(node_parts& here);

}  // namespace repld
