// Which databases of a pooler lead to a former primary, or have just left one. Pure.
#pragma once

#include <string>
#include <vector>

#include "postgres/client/pgbouncer.hpp"

namespace repld {

// Where the primary is, for the route command.
struct primary_address {
    std::string host;
    std::string port;
    std::string name;
    bool operator==(const primary_address&) const = default;
};

// Whether route_command has pointed this database at that node, by its address or its name.
[[nodiscard]] bool points_at(const postgres::pooled_database& database,
                             const primary_address& node);

// The databases that a reload has moved away from a former primary. `certain`: the route is known
// to have led to another node; otherwise only an address among `others` counts, since two addresses
// may name one server.
[[nodiscard]] std::vector<postgres::pooled_database> moved_databases(
    const std::vector<postgres::pooled_database>& before,
    const std::vector<postgres::pooled_database>& after, bool certain,
    const std::vector<primary_address>& others);

}  // namespace repld
