#include "features/poolers/pooler_route.hpp"

#include <algorithm>

namespace repld {

bool points_at(const postgres::pooled_database& database, const primary_address& node) {
    return (database.host == node.host || database.host == node.name) && database.port == node.port;
}

std::vector<postgres::pooled_database> moved_databases(
    const std::vector<postgres::pooled_database>& before,
    const std::vector<postgres::pooled_database>& after, bool certain,
    const std::vector<primary_address>& others) {
    std::vector<postgres::pooled_database> moved;
    for (const postgres::pooled_database& now : after) {
        const auto old = std::ranges::find(before, now.name, &postgres::pooled_database::name);
        if (old == before.end() || (old->host == now.host && old->port == now.port)) continue;
        const auto was_there = [&old](const primary_address& node) {
            return points_at(*old, node);
        };
        if (certain || std::ranges::any_of(others, was_there)) moved.push_back(now);
    }
    return moved;
}

}  // namespace repld
