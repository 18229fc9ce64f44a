// Reads the table of events, on a primary or a standby.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "schema/rows.hpp"

namespace repld::postgres {
class connection;
}

namespace repld::schema {

// The most that one call returns by default: the daemon that reads them has a lease to renew.
inline constexpr std::size_t events_page = 1000;

struct event_filter {
    int limit = 20;    // the newest ones; at least 1
    bool all = false;  // instead of limit: as many as one page has
    std::optional<node_id> node{};
    std::optional<std::string> node_name{};  // of a node that is in repld.nodes
    std::optional<std::string> event{};
    std::optional<std::int64_t> before{};  // only those that come after the one with this id
    // Only those with a higher id, and of these the lowest: a reader that follows misses none.
    std::optional<std::int64_t> after{};
    std::size_t page = events_page;
};

// Newest first, by the clocks of the nodes that told of them. `time` comes in UTC ("2026-07-01
// 12:00:00.123456Z"), `evidence` as JSON text. The connection must be to the metadata database.
// Errors: refused (no schema repld there), and those of connection::query.
[[nodiscard]] task<result<std::vector<event_row>>> read_events(postgres::connection& on,
                                                               event_filter filter, duration limit);

}  // namespace repld::schema
