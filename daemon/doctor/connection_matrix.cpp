#include "doctor/connection_matrix.hpp"

#include <algorithm>

namespace repld {

using json = nlohmann::json;

namespace {

const reach* find_reach(const told_reach& told, node_id to) {
    const auto found = std::find_if(told.connections.begin(), told.connections.end(),
                                    [to](const reach& r) { return r.to == to; });
    return found == told.connections.end() ? nullptr : &*found;
}

// To itself a node needs only the connection to its own server. If it reported no way to another
// node, the state is unknown.
std::string state_of(const reach* r, bool same) {
    if (r == nullptr || (r->ways.empty() && !same)) return "unknown";
    const bool all =
        std::all_of(r->ways.begin(), r->ways.end(), [](const auto& way) { return way.second.ok; });
    return all ? "ok" : "failed";
}

json describe_node(const matrix_view& view, const member& m) {
    const auto told = view.told.find(m.id);
    const auto silent = view.silent.find(m.id);
    json through = nullptr;
    if (told != view.told.end() && told->second.through != view.self)
        if (const member* other = view.state->find(told->second.through)) through = other->name;
    return {{"id", m.id},
            {"name", m.name},
            {"role", m.role == node_role::witness ? "witness" : "data"},
            {"told", told != view.told.end()},
            {"through", std::move(through)},
            {"failure", silent == view.silent.end() ? std::string() : silent->second}};
}

}  // namespace

connection_matrix build_matrix(const matrix_view& view) {
    connection_matrix m;
    json nodes = json::array();
    json connections = json::array();
    for (const member& from : view.state->members) {
        nodes.push_back(describe_node(view, from));
        const auto told = view.told.find(from.id);
        for (const member& to : view.state->members) {
            const reach* r = told == view.told.end() ? nullptr : find_reach(told->second, to.id);
            const std::string state = state_of(r, from.id == to.id);
            m.problems = m.problems || state != "ok";
            connections.push_back({{"from", from.id},
                                   {"to", to.id},
                                   {"from_name", from.name},
                                   {"to_name", to.name},
                                   {"state", state},
                                   {"ways", r == nullptr ? json::object() : encode(*r)["ways"]}});
        }
    }
    const member* self = view.state->find(view.self);
    m.body = {{"cluster", view.state->cluster},
              {"source", self != nullptr ? self->name : std::string()},
              {"nodes", std::move(nodes)},
              {"connections", std::move(connections)}};
    return m;
}

}  // namespace repld
