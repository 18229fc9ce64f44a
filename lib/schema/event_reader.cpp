#include "schema/event_reader.hpp"

#include <algorithm>
#include <utility>

#include "platform/parse_number.hpp"
#include "postgres/client/connection.hpp"

namespace repld::schema {

namespace {

constexpr const char* select_events = R"sql(
SELECT e.id,
       pg_catalog.to_char(e.event_time AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US"Z"') AS time,
       e.node_id, n.node_name, e.event, e.successful, e.details, e.evidence::text AS evidence
FROM repld.events e
LEFT JOIN repld.nodes n ON n.node_id = e.node_id
WHERE ($1::bigint IS NULL OR e.node_id = $1::bigint)
  AND ($2::text IS NULL OR n.node_name = $2::text)
  AND ($3::text IS NULL OR e.event = $3::text)
  AND ($5::bigint IS NULL OR e.id > $5::bigint)
  AND ($6::bigint IS NULL OR (e.event_time, e.id) <
       ((SELECT b.event_time FROM repld.events b WHERE b.id = $6::bigint), $6::bigint))
)sql";

error no_schema(const error& reason) {
    return error{errc::refused, R"(metadata schema "repld" does not exist)", reason.message,
                 "repld creates it on the primary. Connect to the cluster's metadata database."};
}

// In the order of the columns of select_events.
event_row to_row(std::vector<postgres::row_set::value>& values) {
    const auto text = [&values](std::size_t i) { return std::move(values.at(i)).value_or(""); };
    return {.id = platform::parse_number<std::int64_t>(text(0)).value_or(0),
            .time = text(1),
            .node = platform::parse_number<node_id>(text(2)).value_or(0),
            .node_name = text(3),
            .event = text(4),
            .successful = text(5) == "t",
            .details = text(6),
            .evidence = text(7)};
}

}  // namespace

task<result<std::vector<event_row>>> read_events(postgres::connection& on, event_filter filter,
                                                 duration limit) {
    std::vector<std::optional<std::string>> parameters(6);
    if (filter.node) parameters[0] = std::to_string(*filter.node);
    parameters[1] = filter.node_name;
    parameters[2] = filter.event;
    const auto page = static_cast<int>(filter.page);
    parameters[3] = std::to_string(filter.all ? page : std::clamp(filter.limit, 1, page));
    if (filter.after) parameters[4] = std::to_string(*filter.after);
    if (filter.before) parameters[5] = std::to_string(*filter.before);
    const bool oldest_first = filter.after && !filter.before;
    std::string question = select_events;
    question += oldest_first ? "ORDER BY e.id" : "ORDER BY e.event_time DESC, e.id DESC";
    question += " LIMIT $4::integer";
    auto found = co_await on.query(std::move(question), std::move(parameters), limit);
    if (!found) {
        const auto state = postgres::sqlstate_of(found.error());
        // undefined_table, invalid_schema_name
        if (state == "42P01" || state == "3F000") co_return no_schema(found.error());
        co_return found.error();
    }
    std::vector<event_row> events;
    events.reserve(found->size());
    for (auto& values : found->rows) events.push_back(to_row(values));
    // A node that had no leader to tell hands over everything at once, so ids are no order of time.
    if (oldest_first) {
        std::reverse(events.begin(), events.end());
        std::stable_sort(events.begin(), events.end(),
                         [](const auto& a, const auto& b) { return a.time > b.time; });
    }
    co_return events;
}

}  // namespace repld::schema
