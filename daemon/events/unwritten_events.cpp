#include "events/unwritten_events.hpp"

#include <algorithm>
#include <set>
#include <tuple>

#include "commands/table.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"
#include "status/told_event.hpp"

namespace repld {

namespace {

constexpr duration unwritten_limit = std::chrono::seconds(1);

task<result<json>> ask_for_unwritten(node_parts& here, node_id of) {
    json request = {{"command", "node events"}, {"args", json::object()}};
    co_return co_await here.mesh.call(of, std::move(request), unwritten_limit, {});
}

bool is_wanted(const schema::event_row& event, const schema::event_filter& filter) {
    return (!filter.node || event.node == *filter.node) &&
           (!filter.node_name || event.node_name == *filter.node_name) &&
           (!filter.event || event.event == *filter.event);
}

}  // namespace

task<json> api_node_events(node_parts& here, command_call) {
    json events = json::array();
    for (const schema::event_row& e : here.notes.pending()) events.push_back(encode_event(e));
    co_return answer({{"events", std::move(events)}});
}

task<unwritten_events> gather_unwritten(node_parts& here) {
    unwritten_events all;
    const std::vector<member> members = here.state()->members;
    std::vector<task<result<json>>> work;
    std::vector<member> asked;
    for (const member& m : members) {
        if (m.id == here.id()) continue;
        asked.push_back(m);
        work.push_back(ask_for_unwritten(here, m.id));
    }
    const auto told = co_await all_of(std::move(work));
    const auto& own = here.notes.pending();
    all.rows.assign(own.begin(), own.end());
    const json::json_pointer place("/result/events");
    for (std::size_t i = 0; i < asked.size(); ++i) {
        if (!told[i] || !told[i]->contains(place)) {
            all.silent.push_back(asked[i].name);
            continue;
        }
        for (const json& e : told[i]->at(place))
            if (e.is_object()) all.rows.push_back(decode_event(asked[i].id, e));
    }
    for (schema::event_row& e : all.rows)
        for (const member& m : members)
            if (m.id == e.node) e.node_name = m.name;
    co_return all;
}

std::vector<schema::event_row> with_unwritten(std::vector<schema::event_row> written,
                                              std::vector<schema::event_row> unwritten,
                                              const schema::event_filter& filter) {
    std::set<std::tuple<std::string, node_id, std::string>> known;
    for (const auto& e : written) known.emplace(e.time, e.node, e.event);
    std::vector<schema::event_row> all;
    // Each daemon tells its own oldest first.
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
