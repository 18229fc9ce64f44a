// `standby follow --upstream`: the upstream that this standby is to have. The members agree on the
// wish; when it is followed the core decides (R27).
#include "core/upstream.hpp"
#include "commands/names.hpp"
#include "operations/rejoin/rejoin.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/node_status.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

constexpr duration upstream_report_interval = std::chrono::seconds(1);
constexpr const char* the_primary = "primary";

}  // namespace

task<json> follow_chosen(node_parts& here, command_call call) {
    const auto wait = call.args.value("wait_seconds", wait_seconds_default);
    const member* me = here.state()->find(here.config.node.id);
    if (!here.server || me == nullptr)
        co_return refuse({errc::refused, "this node has no standby that could follow anybody"});
    const auto wished = upstream_called(*here.state(), call.args.value("upstream", std::string()));
    if (!wished) co_return refuse(wished.error());
    if (const auto conflict = wish_conflict(*here.state(), me->id, *wished))
        co_return refuse(*conflict);
    const std::string name = *wished == 0 ? "the primary" : here.quoted_name(*wished);
    const std::string own = here.quoted_name(here.config.node.id);
    json result = {{"node", here.config.node.name},
                   {"upstream", *wished == 0 ? the_primary : here.state()->find(*wished)->name},
                   {"dry_run", call.args.value("dry_run", false)}};
    if (call.args.value("dry_run", false)) {
        result["text"] = "would let " + own + " stream from " + name;
        co_return answer(std::move(result));
    }
    json order = {
        {"node", here.config.node.id}, {"upstream", *wished}, {"by", call.args.value("by", "")}};
    json agreed = co_await here.ask_leader("node upstream", std::move(order));
    if (agreed.value("exit_code", 1) != 0) co_return agreed;
    if (here.leads()) {
        result["text"] = own + " is the primary; as a standby it will stream from " + name;
        co_return answer(std::move(result));
    }
    const boot_time deadline = platform::boot_now() + std::chrono::seconds(wait);
    boot_time told_at = platform::boot_now();
    for (;;) {
        const node_status now = own_status(here);
        const node_id from = *wished == 0 ? here.leader() : *wished;
        if (now.streaming && now.upstream == from && from != 0) break;
        const std::string why = now.reason.empty() ? "it is being pointed there" : now.reason;
        if (platform::boot_now() >= deadline)
            co_return refuse({errc::timed_out,
                              own + " does not stream from " + name + " yet; it will when it can",
                              why + ".", "See \"replctl cluster explain\"."});
        if (platform::boot_now() - told_at >= upstream_report_interval) {
            told_at = platform::boot_now();
            report(call.progress, "waiting", why);
        }
        co_await here.changes.next(deadline);
    }
    result["text"] = own + " streams from " + here.quoted_name(own_status(here).upstream);
    co_return answer(std::move(result));
}

// The leader's half. `args`: node and upstream by number.
task<json> api_choose_upstream(node_parts& here, command_call call) {
    choose_upstream_of order{call.args.at("node").get<node_id>(),
                             call.args.at("upstream").get<node_id>()};
    here.tell({severity::notice,
               "",
               call.args.value("by", std::string()) + " chooses another upstream for " +
                   here.quoted_name(order.id),
               {}});
    const auto done = co_await here.core.request(order, commit_limit);
    if (!done) co_return refuse(done.error());
    co_return answer({{"version", here.state()->version}});
}

// Follows the chosen upstream, or takes the next rung of the ladder (rejoin.cpp).
task<json> api_follow(node_parts& here, command_call call) {
    if (call.args.contains("upstream")) return follow_chosen(here, std::move(call));
    return follow_by_hand(here, std::move(call));
}

}  // namespace repld
