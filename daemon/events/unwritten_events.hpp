// Events that no leader has written to the schema yet. While there is no primary they wait in the
// daemons.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "schema/event_reader.hpp"

namespace repld {

class node_parts;

struct unwritten_events {
    std::vector<schema::event_row> rows{};  // id 0
    std::vector<std::string> silent{};      // names of the members that could not be asked
};

// Those of every member.
[[nodiscard]] task<unwritten_events> gather_unwritten(node_parts& here);

// Both as the filter wants them, newest first. An event that has been written meanwhile comes once.
// `written`: as read_events() returns it, and read after `unwritten` was gathered.
[[nodiscard]] std::vector<schema::event_row> with_unwritten(
    std::vector<schema::event_row> written, std::vector<schema::event_row> unwritten,
    const schema::event_filter& filter);

}  // namespace repld
