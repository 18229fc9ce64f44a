#include "commands/promotion.hpp"

#include "async/spawn.hpp"
#include "checks/own_facts.hpp"
#include "checks/server_facts.hpp"
#include "commands/remedies.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/node_status.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

constexpr duration size_patience = std::chrono::milliseconds(300);

// failover_limit counts only failovers without a person's request.
task<void> forget_own_failover(local_node& here) {
    if (here.state()->settings.failover_limit.count != 0) co_await acknowledge_everywhere(here);
}

}  // namespace

task<json> api_node_status(node_parts& here, command_call) {
    json facts = co_await own_facts(here);
    if (const auto bytes = co_await here.inquiry.database_size(size_patience))
        facts["database_size"] = static_cast<std::int64_t>(*bytes);
    const node_status own = own_status(here);
    const node_view v = here.core.core().view();
    const member* me = here.state()->find(here.config.node.id);
    json result = encode(own);
    result["name"] = here.config.node.name;
    result["cluster"] = here.state()->cluster;
    result["location"] = me != nullptr ? me->location : "";
    result["priority"] = me != nullptr ? me->priority : 0;
    result["voter"] = here.state()->is_voter(here.config.node.id);
    result["member"] = me != nullptr;
    result["leader"] = v.leader != 0 ? json(here.quoted_name(v.leader)) : json(nullptr);
    result["why_not_candidate"] = v.why_not_candidate;
    result["upstream"] = own.upstream != 0 ? json(here.quoted_name(own.upstream)) : json(nullptr);
    result["receive"] = own.receive.valid() ? json(to_string(own.receive)) : json(nullptr);
    result["replay"] = own.replay.valid() ? json(to_string(own.replay)) : json(nullptr);
    result["paused"] = here.state()->paused.has_value();
    if (here.state()->paused) result["pause"] = describe_pause(*here.state()->paused, {});
    result["server"] = std::move(facts);
    co_return answer(std::move(result));
}

// If the primary lives, this is a switchover. If it is lost and failover is not automatic, the
// person types this on the node that is to be the next primary.
task<json> api_promote(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    if (!here.server)
        co_return refuse({errc::refused, "this node is a witness", "",
                          "Run it on the data node that is to become the primary."});
    if (here.leads()) co_return refuse({errc::refused, "this node is the primary already"});
    if (here.state()->paused && !here.core.core().report().pause_overridden)
        co_return refuse({errc::refused, "cannot promote this node", "The cluster is paused.",
                          "Resume it first; where the paused primary's host is dead: \"replctl "
                          "cluster resume --force\"."});
    stand_for_election order;
    order.accept_loss = call.args.value("force", false);
    order.accept_data_loss = call.args.value("accept_data_loss", false);
    const survey found = co_await survey_members(here);
    const remedy needed = remedy_for(here.config.node.id, found.reports);
    order.newest = needed.newest;
    if (const auto why = why_promotion_fails(needed, found.reports, order)) co_return refuse(*why);
    json result = {{"node", here.config.node.name},
                   {"dry_run", dry_run},
                   {"consequences", describe_loss(needed)}};
    if (dry_run) {
        if (here.leader() != 0)
            co_return refuse({errc::refused, "cannot promote this node",
                              "The primary " + here.quoted_name(here.leader()) + " is alive.",
                              "Use \"replctl standby switchover\"."});
        result["text"] = "would stand for election";
        co_return answer(std::move(result));
    }
    here.tell({severity::notice,
               "",
               call.args.value("by", std::string()) + " asks for the promotion of this node",
               {}});
    const auto standing = co_await here.core.request(order, commit_limit);
    if (!standing) co_return refuse(standing.error());
    co_return co_await wait_until_primary(here, std::move(result), std::move(call));
}

task<json> wait_until_primary(local_node& here, json result, command_call call) {
    constexpr duration report_every = std::chrono::seconds(5);
    const bool explicit_limit = call.args.contains("wait_seconds");
    const boot_time deadline = platform::boot_now() + std::chrono::seconds(call.args.value(
                                                          "wait_seconds", wait_seconds_default));
    boot_time report_at = platform::boot_now() + report_every;
    for (;;) {
        const node_view v = here.core.core().view();
        if (v.leader == here.config.node.id && v.writable) break;
        if (v.leader != 0 && v.leader != here.config.node.id && v.writable) {
            error other{errc::failed_undone, here.quoted_name(v.leader) + " is the primary now",
                        "It was elected instead: it has more WAL, or somebody asked it too."};
            co_return refuse(other);
        }
        const boot_time now = platform::boot_now();
        if (now >= deadline && (explicit_limit || !here.leads()))
            co_return refuse({errc::timed_out, "this node is not the primary yet", v.state,
                              "See \"replctl cluster explain\"."});
        if (now >= report_at) {
            report(call.progress, "promotion", v.state);
            report_at = now + report_every;
        }
        const boot_time wake = now < deadline ? std::min(deadline, report_at) : report_at;
        co_await here.changes.next(wake);
    }
    // Not waited for: a member that is away does not answer.
    async::spawn(here.loop.get_executor(), forget_own_failover(here));
    result["text"] = here.quoted_name(here.config.node.id) + " is the primary";
    co_return answer(std::move(result));
}

}  // namespace repld
