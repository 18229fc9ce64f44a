#include "operations/membership/entry.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/join.hpp"
#include "api/status.hpp"
#include "config/endpoint.hpp"
#include "features/security/proofs.hpp"
#include "net/call_peer.hpp"
#include "operations/membership/binding.hpp"
#include "postgres/client/channel_binding.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

// This node's entry with the addresses in repld.yaml; nothing if it is not this node's to change.
// Everything else stays as the cluster has decided.
std::optional<member> configured_entry(const cluster_service& cluster) {
    const member* known = cluster.find(cluster.id());
    if (known == nullptr || known->leaving || known->identity != cluster.durable().identity)
        return std::nullopt;
    const member configured = cluster.own_member();
    member wanted = *known;
    wanted.address = configured.address;
    wanted.conninfo = configured.conninfo;
    return wanted;
}

// `id` and `name`: the member that is expected there, for checking its certificate. A daemon that
// refuses the request yields an empty status.
task<result<api::daemon_report>> daemon_status_at(const node_services& ctx,
                                                  const host_proofs& proofs, std::string address,
                                                  node_id id, std::string name) {
    const auto at = config::parse_endpoint(address);
    if (!at) co_return at.error();
    if (!proofs.has_own()) co_return error{errc::refused, "this node has no cluster key"};
    json request = api::encode_request(api::daemon_status_request{});
    auto body = co_await net::call_peer(ctx.host.loop.get_executor(), at->host, at->port,
                                        proofs.own_for(id), ctx.peers.own_hello(),
                                        std::move(request), probe_limit, {}, std::move(name));
    if (!body) co_return body.error();
    co_return api::decode_reply<api::daemon_report>(std::move(body)).value_or(api::daemon_report{});
}

}  // namespace

task<std::string> keep_own_entry(const node_services& ctx, const host_proofs& proofs) {
    const cluster_service& cluster = ctx.cluster;
    auto wanted = configured_entry(cluster);
    if (!wanted || ctx.host.joining() || cluster.leader() == 0 || cluster.state()->switchover)
        co_return std::string();
    const member known = *cluster.find(cluster.id());
    if (*wanted == known) {
        const std::string conninfo = co_await conninfo_of_member(ctx, proofs, known.conninfo);
        // Other attributes may have changed meanwhile.
        wanted = configured_entry(cluster);
        if (!wanted || conninfo == known.conninfo) co_return std::string();
        wanted->conninfo = conninfo;
    }
    const std::string keeps = "could not update this node's member entry";
    if (ctx.server != nullptr && wanted->conninfo != known.conninfo) {
        const address_check own =
            co_await check_own_address(ctx.host, proofs.secrets().passfile(), true,
                                       postgres::requires_binding(wanted->conninfo));
        if (own.wrong)
            co_return fmt::format("{}: {}: {}", keeps, own.wrong->message, own.wrong->detail);
        if (own.unreachable)
            co_return fmt::format("{}: could not connect using postgres.conninfo: {}", keeps,
                                  own.unreachable->message);
    }
    const api::join_finish_request update{*wanted};
    const auto reply = co_await ctx.peers.call_leader(update);
    if (!reply)
        co_return fmt::format("{}: {} {}", keeps, reply.error().message, reply.error().detail);
    ctx.events.record({severity::notice,
                       "node_moved",
                       fmt::format("updated this node's member entry: {}{}{}", wanted->address,
                                   wanted->conninfo.empty() ? "" : ", ", wanted->conninfo),
                       {}});
    co_return std::string();
}

task<result<void>> check_moved_member(const node_services& ctx, const host_proofs& proofs,
                                      member before, member now) {
    if (now.address != before.address) {
        const auto there = co_await daemon_status_at(ctx, proofs, now.address, now.id, before.name);
        if (!there || there->id != now.id)
            co_return error{errc::refused,
                            fmt::format("could not reach \"{}\" at {}", before.name, now.address),
                            there ? fmt::format("That address belongs to node {}.", there->id)
                                  : there.error().message,
                            "Check peer.advertise in its repld.yaml."};
    }
    // The leader's own daemon has checked its address before.
    const bool other_server = now.role == node_role::data && now.id != ctx.cluster.id();
    if (now.conninfo == before.conninfo || !other_server) co_return result<void>();
    const auto probe = co_await probe_member(ctx, now);
    if (probe.ok) co_return result<void>();
    co_return error{errc::refused,
                    fmt::format("could not connect to PostgreSQL on \"{}\"", before.name),
                    probe.failure, "Check postgres.conninfo in its repld.yaml."};
}

task<std::optional<member>> find_moved_member(const node_services& ctx, const host_proofs& proofs,
                                              std::string address) {
    // One attempt for each, since a certificate is checked against the member's name.
    const std::vector<member> members = ctx.cluster.state()->members;
    for (const member& m : members) {
        if (m.id == ctx.cluster.id() || m.address == address || ctx.peers.is_linked(m.id)) continue;
        const auto there = co_await daemon_status_at(ctx, proofs, address, m.id, m.name);
        if (there && there->id == m.id) co_return m;
        if (!there && there.error().code != errc::refused) break;
    }
    co_return std::nullopt;
}

task<result<node_id>> identify_member_at(const node_services& ctx, const host_proofs& proofs,
                                         std::string address) {
    const std::vector<member> members = ctx.cluster.state()->members;
    const auto listed = std::ranges::find(members, address, &member::address);
    const node_id expected = listed != members.end() ? listed->id : 0;
    std::string name = expected != 0 ? listed->name : std::string();
    const auto there = co_await daemon_status_at(ctx, proofs, address, expected, std::move(name));
    if (!there && there.error().code != errc::refused && expected != 0) co_return expected;
    if (!there) co_return there.error();
    const member* found = ctx.cluster.state()->find(there->node);
    if (found == nullptr || there->id != found->id ||
        there->cluster != ctx.cluster.state()->cluster)
        co_return error{errc::refused,
                        "the daemon at that address is not a member of this cluster"};
    co_return found->id;
}

}  // namespace repld
