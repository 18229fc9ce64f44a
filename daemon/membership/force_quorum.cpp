// `cluster force-quorum`: the daemon's half. The core decides whether it is allowed. The warnings
// about its cost are here.
#include "commands/promotion.hpp"
#include "commands/remedies.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

json consequences(const std::string& names, const std::string& primary, bool synchronous) {
    json all = json::array();
    all.push_back("You state that " + names +
                  " will never come back as they are. repld cannot check that.");
    all.push_back(
        "If enough of them live somewhere out of this node's sight there may be two "
        "primaries, and the writes that one of them acknowledges are lost.");
    all.push_back(
        "Writes that " + primary + " acknowledged and no remaining standby has received are lost" +
        (synchronous ? std::string(", although the cluster is synchronous.") : std::string(".")));
    all.push_back(
        names +
        " are removed from the cluster. If such a host returns, it stops accepting writes "
        "as soon as it reaches this cluster, unless it runs an older release of repld. It "
        "keeps its data until you run \"replctl node join\" there.");
    return all;
}

// The link to a witness of many clusters stays up for a minute when that hangs. It has as long to
// answer as any other link may be silent.
task<bool> still_answers(node_parts& here, node_id linked) {
    const duration limit = std::max<duration>(3 * here.interval(), std::chrono::seconds(2));
    if (const auto silence = here.mesh.silence(linked); silence && *silence <= limit)
        co_return true;
    co_return co_await ask_for_status(here, linked, limit);
}

}  // namespace

task<json> api_force_quorum(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    const auto wait = call.args.value("wait_seconds", wait_seconds_default);
    if (wait < 1 || wait > wait_seconds_max)
        co_return refuse({errc::usage, "--wait lies between 1s and 1d"});
    if (!here.server)
        co_return refuse({errc::refused, "this node is a witness", "",
                          "Run it on the data node that is to become the primary."});
    const survey found = co_await survey_members(here);
    const std::optional<era_notice> other_era = here.core.core().durable().other_era;
    force_quorum order;
    order.newest = remedy_for(here.config.node.id, found.reports).newest;
    order.by = call.args.value("by", std::string());
    std::string names;
    for (const json& name : call.args.value("lost", json::array())) {
        const member* m = here.state()->find(name.get<std::string>());
        if (m == nullptr) m = order.newest->value.find(name.get<std::string>());
        if (m == nullptr && other_era && other_era->leader == name) continue;
        if (m == nullptr)
            co_return refuse({errc::usage, "there is no node \"" + name.get<std::string>() + "\"",
                              "", "See \"replctl cluster show\"."});
        order.lost.insert(m->id);
        names += (names.empty() ? "" : ", ") + quoted_name(&order.newest->value, m->id);
    }
    if (other_era)
        names += (names.empty() ? "the nodes" : " and the nodes") +
                 (" on the side of \"" + other_era->leader + "\"");
    if (names.empty())
        co_return refuse(
            {errc::usage, "which nodes are lost?", "", "Name each of them: --lost n1 --lost w."});
    for (const auto& link : here.mesh.links()) {
        if (!link.up || !order.lost.contains(link.peer)) continue;
        if (co_await still_answers(here, link.peer)) order.reachable.insert(link.peer);
    }
    if (const auto why = here.core.core().why_not_force(order)) co_return refuse(*why);
    json result = {{"node", here.config.node.name},
                   {"lost", call.args["lost"]},
                   {"dry_run", dry_run},
                   {"consequences", consequences(names, here.quoted_name(here.state()->leader),
                                                 here.state()->sync.has_value())}};
    json notices = json::array();
    for (const auto& [id, report] : found.reports) {
        if (!report.outdated) continue;
        const std::string warning =
            here.quoted_name(id) +
            " runs an older release of repld, which may follow a lost host if that returns. Wipe "
            "the lost hosts before they start again.";
        result["consequences"].push_back(warning);
        notices.push_back(warning);
    }
    if (dry_run) {
        result["text"] = "would stand for election without " + names;
        co_return answer(std::move(result));
    }
    const auto standing = co_await here.core.request(std::move(order), commit_limit);
    if (!standing) co_return refuse(standing.error());
    json reply = co_await wait_until_primary(here, std::move(result), std::move(call));
    for (json& notice : notices) reply["notices"].push_back(std::move(notice));
    co_return reply;
}

}  // namespace repld
