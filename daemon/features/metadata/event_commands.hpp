// `cluster event` and `cluster cleanup`.
#pragma once

#include <vector>

#include "node/commands/table.hpp"
#include "node/services.hpp"
#include "schema/event_reader.hpp"

namespace repld {

void add_event_commands(command_table& table, const node_services& services);

// Merges the events that wait in the daemons while there is no primary with those of the table, and
// applies the filter; newest first. An event that has been written meanwhile appears once.
// `written`: as read_events() returns it, and read after `unwritten` was collected.
[[nodiscard]] std::vector<schema::event_row> with_unwritten(
    std::vector<schema::event_row> written, std::vector<schema::event_row> unwritten,
    const schema::event_filter& filter);

}  // namespace repld
