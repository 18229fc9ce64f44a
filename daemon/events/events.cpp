// `cluster event`: the table of events, newest first, and what the daemons still have.
#include "commands/table.hpp"
#include "events/unwritten_events.hpp"
#include "postgres/client/connection.hpp"
#include "runtime/node_parts.hpp"
#include "schema/event_reader.hpp"

namespace repld {

namespace {

// A replctl that follows the events, or turns a page, gets them when they are written.
bool wants_unwritten(const node_parts& here, const json& args) {
    const node_view v = here.core.core().view();
    return args.value("unwritten", false) && !args.contains("after") && !args.contains("before") &&
           here.state() != nullptr && (v.leader == 0 || !v.writable);
}

}  // namespace

task<json> api_events(node_parts& here, command_call call) {
    if (!here.core.core().durable().in_cluster()) co_return refuse(here.not_in_a_cluster());
    if (!here.server) {
        // A witness has no database: any data node has the table, the primary's the newest.
        const member* best = nullptr;
        for (const auto& link : here.mesh.links()) {
            const member* m = here.state() ? here.state()->find(link.peer) : nullptr;
            if (!link.up || m == nullptr || m->role != node_role::data) continue;
            if (best == nullptr || m->id == here.leader()) best = m;
        }
        if (best == nullptr) co_return refuse({errc::unreachable, "no data node can be reached"});
        co_return refuse({errc::refused, "a witness has no metadata schema",
                          "Ask on \"" + best->name + "\" (" + best->address + ")."});
    }
    schema::event_filter filter;
    filter.limit = call.args.value("limit", 20);
    filter.all = call.args.value("all", false);
    if (call.args.contains("node_id") && !call.args["node_id"].is_null())
        filter.node = call.args["node_id"].get<node_id>();
    if (call.args.contains("node_name") && !call.args["node_name"].is_null())
        filter.node_name = call.args["node_name"].get<std::string>();
    if (call.args.contains("event") && !call.args["event"].is_null())
        filter.event = call.args["event"].get<std::string>();
    if (call.args.contains("after") && !call.args["after"].is_null())
        filter.after = call.args["after"].get<std::int64_t>();
    if (call.args.contains("before") && !call.args["before"].is_null())
        filter.before = call.args["before"].get<std::int64_t>();
    const bool wants_more =
        filter.all || filter.limit > static_cast<std::int64_t>(schema::events_page);
    unwritten_events more;
    if (wants_unwritten(here, call.args)) more = co_await gather_unwritten(here);
    auto opened =
        co_await postgres::connection::open(here.conninfo.metadata(), std::chrono::seconds(2));
    if (!opened) co_return refuse(opened.error());
    auto rows = co_await schema::read_events(**opened, filter, std::chrono::seconds(5));
    if (!rows) co_return refuse(rows.error());
    const bool cut = wants_more && rows->size() == schema::events_page;
    json events = json::array();
    for (const schema::event_row& e :
         with_unwritten(std::move(*rows), std::move(more.rows), filter)) {
        const json evidence = json::parse(e.evidence, nullptr, false);
        events.push_back({{"id", e.id != 0 ? json(e.id) : json(nullptr)},
                          {"time", e.time},
                          {"node_id", e.node},
                          {"node_name", e.node_name},
                          {"event", e.event},
                          {"successful", e.successful},
                          {"details", e.details},
                          {"evidence", evidence.is_discarded() ? json(nullptr) : evidence}});
    }
    json result = {{"events", std::move(events)}};
    if (cut) result["more"] = true;
    json reply = answer(std::move(result));
    for (const std::string& name : more.silent)
        reply["notices"].push_back("\"" + name +
                                   "\" cannot be asked now; its newest events may be missing");
    // A replctl that knows of pages asks for the next one.
    if (cut && !call.args.value("pages", false))
        reply["notices"].push_back("these are only the newest " +
                                   std::to_string(schema::events_page) + " events");
    co_return reply;
}

}  // namespace repld
