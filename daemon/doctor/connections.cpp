// `cluster matrix` and `cluster crosscheck`: every node tries its own connections and tells. A node
// that does not answer here is asked through the others in a crosscheck.
#include "checks/own_reach.hpp"
#include "commands/table.hpp"
#include "config/endpoint.hpp"
#include "doctor/connection_matrix.hpp"
#include "net/call_peer.hpp"
#include "net/key_file.hpp"
#include "postgres/client/conninfo.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"

namespace repld {

namespace {

// The tries of a node, and the way there and back.
constexpr duration answer_limit = std::chrono::seconds(3);
constexpr duration relay_limit = std::chrono::milliseconds(3500);

// The connections of node `of`, as it tells them. Node `through` asks it, and may be the same node.
task<result<std::vector<reach>>> ask_reach(node_parts& here, node_id of, node_id through,
                                           duration limit) {
    json request = {{"command", "node connections"}, {"args", {{"of", of}}}};
    const auto reply = co_await here.mesh.call(through, std::move(request), limit, {});
    if (!reply) co_return reply.error();
    // An answer that cannot be read must not throw here: nobody would catch it.
    const json::json_pointer rows("/result/connections");
    const json::json_pointer why("/error/message");
    if (!reply->contains(rows) || !reply->at(rows).is_array()) {
        const bool said = reply->contains(why) && reply->at(why).is_string();
        co_return error{errc::unreachable,
                        said ? reply->at(why).get<std::string>() : "its answer cannot be read"};
    }
    std::vector<reach> told;
    for (const json& row : reply->at(rows))
        if (auto r = decode_reach(row)) told.push_back(std::move(*r));
    co_return told;
}

task<result<std::vector<reach>>> ask_own_reach(node_parts& here) {
    auto seen = co_await own_reach(here, reach_wish::links_and_sql);
    co_return result<std::vector<reach>>(std::move(seen));
}

// Every node that answers is asked about every node that does not. The first answer counts.
task<void> ask_through_others(node_parts& here, matrix_view& view, std::vector<node_id> silent) {
    std::vector<std::pair<node_id, node_id>> asked;  // of this node, through that one
    std::vector<task<result<std::vector<reach>>>> work;
    for (const node_id of : silent)
        for (const auto& [through, told] : view.told) {
            if (through == here.config.node.id) continue;
            asked.emplace_back(of, through);
            work.push_back(ask_reach(here, of, through, relay_limit));
        }
    auto told = co_await all_of(std::move(work));
    for (std::size_t i = 0; i < asked.size(); ++i) {
        if (!told[i] || view.told.contains(asked[i].first)) continue;
        view.told[asked[i].first] = {asked[i].second, std::move(*told[i])};
        view.silent.erase(asked[i].first);
    }
}

}  // namespace

// {"of"}: of another node, asked in the name of a node that does not reach it.
task<json> api_node_connections(node_parts& here, command_call call) {
    const auto of = call.args.value("of", here.config.node.id);
    if (of != here.config.node.id) {
        json request = {{"command", "node connections"}, {"args", json::object()}};
        auto reply = co_await here.mesh.call(of, std::move(request), answer_limit, {});
        if (!reply) co_return refuse(reply.error());
        co_return std::move(*reply);
    }
    const auto seen = co_await own_reach(here, reach_wish::links_and_sql);
    json rows = json::array();
    for (const reach& r : seen) rows.push_back(encode(r));
    co_return answer({{"connections", std::move(rows)}});
}

task<json> matrix_of(node_parts& here, asking way) {
    const cluster_state known = *here.state();  // it may change while the others answer
    matrix_view view;
    view.state = &known;
    view.self = here.config.node.id;
    std::vector<node_id> asked;
    std::vector<task<result<std::vector<reach>>>> work;
    for (const member& m : known.members) {
        if (m.id == here.config.node.id) continue;
        asked.push_back(m.id);
        work.push_back(ask_reach(here, m.id, m.id, answer_limit));
    }
    work.push_back(ask_own_reach(here));
    auto told = co_await all_of(std::move(work));
    view.told[here.config.node.id] = {here.config.node.id, std::move(*told.back())};
    std::vector<node_id> silent;
    for (std::size_t i = 0; i < asked.size(); ++i) {
        if (told[i]) {
            view.told[asked[i]] = {here.config.node.id, std::move(*told[i])};
        } else {
            view.silent[asked[i]] = told[i].error().message;
            silent.push_back(asked[i]);
        }
    }
    if (way == asking::through_others) co_await ask_through_others(here, view, silent);
    auto matrix = build_matrix(view);
    co_return answer(std::move(matrix.body), matrix.problems ? 25 : 0);
}

task<json> api_matrix(node_parts& here, command_call) {
    return matrix_of(here, asking::directly);
}

task<json> api_crosscheck(node_parts& here, command_call) {
    return matrix_of(here, asking::through_others);
}

}  // namespace repld
