#include "features/metadata/event_commands.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <tuple>

#include "api/events.hpp"
#include "api/names.hpp"
#include "core/spans.hpp"
#include "node/event_message.hpp"
#include "node/gather.hpp"
#include "postgres/client/connection.hpp"
#include "protocol/json_text.hpp"
#include "schema/cleanup.hpp"

namespace repld {

namespace {

constexpr duration unwritten_limit = std::chrono::seconds(1);
constexpr duration events_connect_limit = std::chrono::seconds(2);
constexpr duration events_read_limit = std::chrono::seconds(5);
constexpr duration cleanup_limit = std::chrono::seconds(60);
constexpr double days_max = 36500;
// This takes the event loop about as long as a page of JSON objects.
constexpr std::size_t packed_page = 5 * schema::events_page;
constexpr std::size_t packed_bytes_max = std::size_t{2} << 20U;  // fits a frame with any escapes

bool is_wanted(const schema::event_row& event, const schema::event_filter& filter) {
    return (!filter.node || event.node == *filter.node) &&
           (!filter.node_name || event.node_name == *filter.node_name) &&
           (!filter.event || event.event == *filter.event);
}

struct unwritten_events {
    std::vector<schema::event_row> rows{};
    std::vector<std::string> notices{};  // about the members that did not answer
};

api::pending_events_response pending_events(event_history* history) {
    std::vector<json> events;
    for (const schema::event_row& e : history->pending()) events.push_back(encode_event(e));
    return {std::move(events)};
}

task<unwritten_events> collect_unwritten(const node_services& s) {
    const std::vector<member> members = s.cluster.state()->members;
    std::vector<task<api::reply<api::pending_events_response>>> work;
    std::vector<member> asked;
    for (const member& m : members) {
        if (m.id == s.cluster.id()) continue;
        asked.push_back(m);
        work.push_back(s.peers.call(m.id, api::pending_events_request(), unwritten_limit));
    }
    const auto replies = co_await all_of(std::move(work));
    unwritten_events all;
    const auto& own = s.events.history.pending();
    all.rows.assign(own.begin(), own.end());
    for (std::size_t i = 0; i < asked.size(); ++i) {
        if (!replies[i] || !replies[i]->events) {
            all.notices.push_back(fmt::format(
                "node \"{}\" did not respond; its latest events may be missing", asked[i].name));
            continue;
        }
        for (const json& e : *replies[i]->events)
            if (e.is_object()) all.rows.push_back(decode_event(asked[i].id, e));
    }
    for (schema::event_row& e : all.rows)
        for (const member& m : members)
            if (m.id == e.node) e.node_name = m.name;
    co_return all;
}

// Any data node has the table, and the primary's is the most recent.
error refusal_of_witness(const cluster_service& cluster, const peer_service& peers) {
    const member* best = nullptr;
    for (const net::link_status& link : peers.links()) {
        const member* m = cluster.find(link.peer);
        if (!link.up || m == nullptr || m->role != node_role::data) continue;
        if (best == nullptr || m->id == cluster.leader()) best = m;
    }
    if (best == nullptr) return {errc::unreachable, "no data node is reachable"};
    return {errc::refused, "a witness does not store events",
            fmt::format("Run the command on \"{}\" ({}).", best->name, best->address)};
}

api::event_entry entry_of(schema::event_row e) {
    return {e.id != 0 ? std::optional(e.id) : std::nullopt,
            std::move(e.time),
            e.node,
            std::move(e.node_name),
            std::move(e.event),
            e.successful,
            std::move(e.details),
            e.evidence.empty() ? json() : protocol::parse_json(e.evidence).value_or(json())};
}

api::events_response pack_events(std::vector<schema::event_row> rows, bool more) {
    api::packed_events packed;
    packed.events.reserve(rows.size());
    std::size_t bytes = 0;
    for (auto row = rows.begin(); row != rows.end() && bytes < packed_bytes_max; ++row) {
        bytes += row->details.size() + row->evidence.size();
        packed.events.push_back(entry_of(std::move(*row)));
    }
    more = more || packed.events.size() < rows.size();
    return {.packed = std::move(packed), .more = more};
}

task<result<std::vector<schema::event_row>>> read_event_page(const node_services& s,
                                                             schema::event_filter filter) {
    auto opened =
        co_await postgres::connection::open(s.host.conninfo.metadata(), events_connect_limit);
    if (!opened) co_return opened.error();
    co_return co_await schema::read_events(**opened, std::move(filter), events_read_limit);
}

task<api::reply<api::events_response>> list_events(const node_services& s,
                                                   api::events_request request) {
    if (!s.cluster.durable().in_cluster()) co_return s.cluster.not_in_a_cluster();
    if (!s.server) co_return refusal_of_witness(s.cluster, s.peers);
    const bool packs = request.packed && request.before;
    schema::event_filter filter{
        request.limit, request.all,    request.node,  request.node_name,
        request.event, request.before, request.after, packs ? packed_page : schema::events_page};
    // A client that follows the events, or turns a page, gets these when they are written.
    const node_view v = s.cluster.view();
    unwritten_events more;
    if (request.unwritten && !request.after && !request.before && s.cluster.state() != nullptr &&
        (v.leader == 0 || !v.writable))
        more = co_await collect_unwritten(s);
    auto rows = co_await read_event_page(s, filter);
    // With very long events, a long page is more than a session accepts.
    if (!rows && packs && rows.error().code == errc::protocol) {
        filter.page = schema::events_page;
        rows = co_await read_event_page(s, filter);
    }
    if (!rows) co_return rows.error();
    api::events_response response;
    response.more =
        rows->size() == filter.page && (filter.all || std::cmp_greater(filter.limit, filter.page));
    if (packs) co_return pack_events(std::move(*rows), response.more);
    for (schema::event_row& e : with_unwritten(std::move(*rows), std::move(more.rows), filter))
        response.events.push_back(entry_of(std::move(e)));
    if (response.more && !request.pages)
        more.notices.push_back(
            fmt::format("showing only the latest {} events", schema::events_page));
    co_return api::reply<api::events_response>(std::move(response), std::move(more.notices));
}

std::string rows_text(std::uint64_t rows, const char* table) {
    return fmt::format("{} {} of {}", rows, rows == 1 ? "row" : "rows", table);
}

task<result<api::cleanup_response>> remove_old_rows(const node_services& s,
                                                    api::cleanup_request request,
                                                    request_context call) {
    schema::cleanup_wish what;
    what.keep = s.cluster.state()->settings.history_retention;
    what.events = request.events;
    what.dry_run = request.dry_run;
    if (const auto days = request.keep_days) {
        if (!(*days >= 0) || *days > days_max)
            co_return error{errc::usage, "--keep-history must be between 0 and 36500 days"};
        what.keep = std::chrono::duration_cast<duration>(
            std::chrono::duration<double, std::ratio<86400>>(*days));
    }
    if (!request.node.empty()) {
        const member* m = member_called(*s.cluster.state(), request.node);
        if (m == nullptr) co_return no_such_member(*s.cluster.state(), request.node);
        what.node = m->id;
    }
    const auto done = co_await schema::clean_up(s.host.conninfo.metadata(), what, cleanup_limit);
    if (!done) co_return done.error();
    std::string rows = rows_text(done->history_rows, "monitoring_history");
    if (what.events) rows += " and " + rows_text(done->event_rows, "events");
    const std::string text =
        fmt::format("{} {} older than {}", what.dry_run ? "would remove" : "removed", rows,
                    describe_duration(what.keep));
    if (!what.dry_run && done->history_rows + done->event_rows > 0)
        s.events.record(
            {severity::notice, "cluster_cleanup", fmt::format("{} {}", call.by, text), {}});
    co_return api::cleanup_response{what.dry_run, what.keep / std::chrono::seconds(1),
                                    done->history_rows, done->event_rows, text};
}

}  // namespace

void add_event_commands(command_table& table, const node_services& services) {
    table.add<api::events_request>(list_events, services);
    table.add<api::pending_events_request>(pending_events, &services.events.history);
    table.add<api::cleanup_request>(remove_old_rows, services);
}

std::vector<schema::event_row> with_unwritten(std::vector<schema::event_row> written,
                                              std::vector<schema::event_row> unwritten,
                                              const schema::event_filter& filter) {
    std::set<std::tuple<std::string, node_id, std::string>> known;
    for (const auto& e : written) known.emplace(e.time, e.node, e.event);
    std::vector<schema::event_row> all;
    // Each daemon lists its own oldest first.
    for (auto e = unwritten.rbegin(); e != unwritten.rend(); ++e) {
        // As the table has it.
        if (const auto at = e->time.find('T'); at != std::string::npos) e->time[at] = ' ';
        if (is_wanted(*e, filter) && !known.contains({e->time, e->node, e->event}))
            all.push_back(std::move(*e));
    }
    all.insert(all.end(), std::make_move_iterator(written.begin()),
               std::make_move_iterator(written.end()));
    std::stable_sort(all.begin(), all.end(),
                     [](const auto& a, const auto& b) { return a.time > b.time; });
    const auto most = static_cast<std::size_t>(std::max(filter.limit, 1));
    if (!filter.all && all.size() > most) all.resize(most);
    return all;
}

}  // namespace repld
