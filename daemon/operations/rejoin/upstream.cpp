#include "operations/rejoin/upstream.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "core/upstream.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration upstream_report_interval = std::chrono::seconds(1);

}  // namespace

task<api::reply<api::rejoin_response>> follow_chosen_upstream(const node_services& ctx,
                                                              const api::follow_request& request,
                                                              const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    if (ctx.server == nullptr || !cluster.is_member())
        co_return error{errc::refused, "this node has no standby that could follow anybody"};
    const auto chosen = upstream_called(*cluster.state(), *request.upstream);
    if (!chosen) co_return chosen.error();
    if (const auto conflict = wish_conflict(*cluster.state(), cluster.id(), *chosen))
        co_return *conflict;
    const std::string name = *chosen == 0 ? "the primary" : cluster.quoted_name(*chosen);
    const std::string own = cluster.quoted_name(cluster.id());
    api::rejoin_response response{ctx.host.config.node.name, request.dry_run};
    response.upstream = *chosen == 0 ? "primary" : cluster.find(*chosen)->name;
    if (request.dry_run) {
        response.text = fmt::format("would let {} stream from {}", own, name);
        co_return response;
    }
    const api::upstream_request order{cluster.id(), *chosen, call.by};
    const auto agreed = co_await ctx.peers.call_leader(order);
    if (!agreed) co_return agreed.error();
    if (cluster.leads()) {
        response.text =
            fmt::format("{} is the primary; as a standby it will stream from {}", own, name);
        co_return response;
    }
    const boot_time deadline = platform::boot_now() + request.wait.value_or(api::wait_default);
    boot_time reported_at = platform::boot_now();
    for (;;) {
        const node_status status = ctx.peers.own_status();
        const node_id from = *chosen == 0 ? cluster.leader() : *chosen;
        if (status.streaming && status.upstream == from && from != 0) {
            response.text = fmt::format("{} streams from {}", own, cluster.quoted_name(from));
            co_return response;
        }
        const std::string why = status.reason.empty() ? "it is being pointed there" : status.reason;
        if (platform::boot_now() >= deadline)
            co_return error{
                errc::timed_out,
                fmt::format("{} does not stream from {} yet; it will when it can", own, name),
                why + ".", "See \"replctl cluster explain\"."};
        if (platform::boot_now() - reported_at >= upstream_report_interval) {
            reported_at = platform::boot_now();
            call.report("waiting", why);
        }
        co_await cluster.changes.next(deadline);
    }
}

task<result<api::committed>> record_upstream(cluster_service& cluster, event_service& events,
                                             const api::upstream_request& request) {
    events.record({severity::notice,
                   "",
                   fmt::format("{} chooses another upstream for {}", request.by,
                               cluster.quoted_name(request.node)),
                   {}});
    const choose_upstream_of order{request.node, request.upstream};
    const auto done = co_await cluster.request(order, commit_limit);
    if (!done) co_return done.error();
    co_return api::committed{cluster.state()->version};
}

}  // namespace repld
