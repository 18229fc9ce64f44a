#include "operations/join/admission.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "config/endpoint.hpp"
#include "core/admission.hpp"
#include "core/upstream.hpp"
#include "features/parameters/config_files.hpp"
#include "features/poolers/pooled_server.hpp"
#include "features/security/access_keeper.hpp"
#include "features/security/proofs.hpp"
#include "features/slots/slots.hpp"
#include "node/limits.hpp"
#include "operations/join/join_history.hpp"
#include "operations/join/join_server.hpp"
#include "operations/membership/entry.hpp"
#include "operations/membership/leave.hpp"
#include "operations/rejoin/clone.hpp"
#include "postgres/server/observe/slot_consumer.hpp"
#include "server/inspect/reach.hpp"
#include "server/inspect/server_checks.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

constexpr duration leave_limit = std::chrono::seconds(25);
constexpr duration consumer_answer_limit = std::chrono::seconds(5);
constexpr duration admission_history_limit = std::chrono::seconds(5);

// The member that `joiner` replaces, 0 for none. Error: why it cannot become a member.
result<node_id> find_predecessor(const node_services& ctx, const member& joiner, bool replaces) {
    const auto conflict = membership_conflict(*ctx.cluster.state(), joiner);
    if (!conflict) return node_id{0};
    const member* before = replaces ? predecessor_of(*ctx.cluster.state(), joiner) : nullptr;
    if (before == nullptr) return *conflict;
    cluster_state rest = *ctx.cluster.state();
    std::erase_if(rest.members, [&](const member& m) { return m.id == before->id; });
    if (const auto other = membership_conflict(rest, joiner)) return *other;
    const std::string cannot = fmt::format("cannot replace \"{}\"", before->name);
    if (before->id == ctx.cluster.id())
        return error{errc::refused, cannot, "It is the primary.",
                     "Switch over to another node first."};
    if (ctx.peers.is_linked(before->id))
        return error{errc::refused, cannot,
                     fmt::format("Its repld is still responding at {}.", before->address),
                     "Run \"replctl node leave\" on that host, or stop repld and PostgreSQL there "
                     "permanently."};
    return before->id;
}

// A server that still streams would take the slot from its successor. That of a dead host does so
// in name only, until its connection times out.
task<result<void>> free_slot_of(const node_services& ctx, node_id id, bool dry_run) {
    const std::string slot = postgres::slot_name(id);
    const auto consumer =
        co_await postgres::ask_slot_consumer(ctx.server->instance(), slot, consumer_answer_limit);
    if (!consumer) co_return consumer.error();
    if (*consumer == postgres::slot_consumer::lives)
        co_return error{errc::refused,
                        fmt::format("cannot replace {}", ctx.cluster.quoted_name(id)),
                        "Its PostgreSQL is still streaming.", "Stop that server permanently."};
    if (*consumer == postgres::slot_consumer::none || dry_run) co_return result<void>{};
    co_return co_await postgres::end_slot_consumer(ctx.server->instance(), slot, look_limit);
}

// Removes a member as `standby unregister` does. Nobody listens to that installation if it comes
// back (R24).
task<result<void>> remove_predecessor(const node_services& ctx, node_id id) {
    ctx.events.record({severity::notice,
                       "",
                       fmt::format("removing {} so that another host can replace it",
                                   ctx.cluster.quoted_name(id)),
                       {}});
    const remove_member order{id, false};
    const auto begun = co_await ctx.cluster.request(order, commit_limit);
    if (!begun) co_return begun;
    co_return co_await await_removal(ctx.cluster, id, leave_limit, "Then repeat the join.");
}

// This check comes before the copy: a member with a refused certificate gets no links. A member
// without a certificate is reached by the key.
result<void> check_certificate_of(const host_proofs& proofs,
                                  const api::join_begin_request& request) {
    if (proofs.certificate() && request.certificate.empty() && !proofs.secrets().key())
        return error{errc::refused, "this host has no certificate",
                     "The cluster uses certificates only and has no cluster key.",
                     "Set peer.cert_file, peer.private_key_file and peer.ca_file."};
    if (!proofs.certificate() || request.certificate.empty()) return {};
    const auto at = config::parse_endpoint(request.joiner.address);
    return net::check_certificate(*proofs.certificate(), request.certificate, request.joiner.name,
                                  at ? at->host : std::string());
}

task<api::admission> describe_cluster(const admission_context& ctx, const member& joiner) {
    const auto& position = ctx.server->last().core.position;
    postgres::server_history history{
        position ? position->timeline : ctx.cluster.state()->last_timeline(), {}};
    history.earlier = co_await earlier_timelines(ctx.server->instance(), history.timeline,
                                                 admission_history_limit);
    const cluster_state& state = *ctx.cluster.state();
    const member self = ctx.cluster.own_member();
    const member* known = state.find(joiner.id);
    const auto& key = ctx.proofs.secrets().key();
    api::admission admitted{.cluster = state.cluster,
                            .system_identifier = state.system_identifier,
                            .leader = self.name,
                            .leader_id = self.id,
                            .leader_address = self.address,
                            .conninfo = self.conninfo,
                            .is_member = known != nullptr && known->identity == joiner.identity,
                            .history = history_of(history, state.timelines)};
    // The name reveals nothing about the key.
    admitted.key_name = key ? key->identity() : std::string();
    for (const net::psk& retired : ctx.proofs.secrets().retired_keys())
        admitted.retired_keys.push_back(retired.identity);
    if (state.upgraded) admitted.data_identifier = state.data_identifier();
    if (ctx.proofs.certificate())
        admitted.certificate = ctx.proofs.certificate()->texts.certificate;
    co_return admitted;
}

task<result<api::admission>> begin_join(const admission_context& ctx,
                                        const api::join_begin_request& request) {
    const cluster_service& cluster = ctx.cluster;
    const member& joiner = request.joiner;
    const auto replaced = find_predecessor(ctx, joiner, request.replace_member);
    if (!replaced) co_return replaced.error();
    if (!cluster.view().writable)
        co_return error{errc::unreachable, "the primary is currently not accepting writes", "",
                        "Try again in a moment."};
    if (const auto valid = check_certificate_of(ctx.proofs, request); !valid)
        co_return valid.error();
    const bool has_taken_over = request.holds_slot && *replaced == joiner.id;
    if (*replaced != 0 && !has_taken_over)
        if (const auto freed = co_await free_slot_of(ctx, *replaced, request.dry_run); !freed)
            co_return freed.error();
    std::optional<node_id> upstream;
    if (request.upstream) {
        const auto chosen = upstream_called(*cluster.state(), *request.upstream);
        if (!chosen) co_return chosen.error();
        if (const auto conflict = wish_conflict(*cluster.state(), joiner.id, *chosen))
            co_return *conflict;
        upstream = *chosen;
    }
    if (!request.dry_run)
        if (const auto expected = co_await ctx.access.expect(joiner); !expected)
            co_return expected.error();
    api::admission admitted = co_await describe_cluster(ctx, joiner);
    if (*replaced != 0) admitted.notices = ctx.access.removal_advice();
    admitted.upstream = upstream;
    if (!request.dry_run) admitted.key = ctx.proofs.secrets().key_hex();
    if (!request.from.empty() && request.from != admitted.leader) {
        const auto source = co_await conninfo_to_copy(ctx, request.from);
        if (!source) co_return source.error();
        admitted.source = request.from;
        admitted.source_conninfo = cluster.state()->find(request.from)->conninfo;
    }
    // A witness never connects to PostgreSQL.
    if (joiner.role != node_role::data) co_return admitted;
    const node_services& services = ctx;
    // The server of the member that it replaces may still run on its host.
    member expected = joiner;
    if (*replaced != 0) expected.id = *replaced;
    const api::probe_result at_address = co_await probe_member(services, expected, true);
    if (at_address.other_server)
        co_return error{errc::refused,
                        "postgres.conninfo does not lead the other hosts to this host",
                        fmt::format("From the primary, {}.", at_address.failure),
                        login_hint(joiner, joiner, at_address)};
    const api::server_facts facts = co_await collect_server_facts(ctx.host, ctx.server);
    if (facts.answered()) admitted.copied_settings = facts.copied;
    if (const auto obstacle = check_copy_source(facts); obstacle && !admitted.source)
        admitted.no_copy = diagnostic{obstacle->text, obstacle->hint};
    if (request.dry_run) co_return admitted;
    if (request.wants_files)
        if (auto files = co_await export_config_files(ctx.server->instance()))
            admitted.files = std::move(*files);
    // The last step, after every check has passed.
    const auto slots = co_await ctx.slots.make_for(joiner.id, joiner.identity);
    if (!slots) co_return slots.error();
    admitted.password = ctx.proofs.secrets().password();
    if (admitted.password) admitted.role = ctx.host.conninfo.remote_role();
    co_return admitted;
}

task<result<api::no_fields>> abandon_join(const admission_context& ctx,
                                          const api::join_cancel_request& request) {
    ctx.access.forget(request.joiner);
    const auto dropped = co_await ctx.slots.drop_for(request.joiner.id, request.joiner.identity);
    if (!dropped) co_return dropped.error();
    co_return api::no_fields{};
}

task<result<api::committed>> finish_join(const admission_context& ctx,
                                         const api::join_finish_request& request) {
    const member& joiner = request.joiner;
    // R60: another primary may have admitted it. A member with a retired key would get no links.
    const std::string key = ctx.proofs.secrets().key_name();
    if (const auto expected = co_await ctx.access.expect(joiner); !expected)
        co_return expected.error();
    if (key != ctx.proofs.secrets().key_name())
        co_return error{errc::refused, "the cluster key was changed during the join", "",
                        "Repeat the join with a new token."};
    const auto replaced = find_predecessor(ctx, joiner, request.replace_member.value_or(false));
    if (!replaced) co_return replaced.error();
    if (*replaced != 0)
        if (const auto removed = co_await remove_predecessor(ctx, *replaced); !removed)
            co_return removed.error();
    if (const member* known = ctx.cluster.find(joiner.id)) {
        const auto reachable = co_await check_moved_member(ctx, ctx.proofs, *known, joiner);
        if (!reachable) co_return reachable.error();
    }
    add_member add;
    add.added = joiner;
    const auto added = co_await ctx.cluster.request(std::move(add), commit_limit);
    if (!added) co_return added.error();
    ctx.slots.has_joined(joiner.id);
    ctx.access.forget(joiner);
    co_return api::committed{ctx.cluster.state()->version};
}

}  // namespace

void add_admission_commands(command_table& table, const admission_context& ctx) {
    table.add<api::join_begin_request>(begin_join, ctx);
    table.add<api::join_finish_request>(finish_join, ctx);
    table.add<api::join_cancel_request>(abandon_join, ctx);
}

}  // namespace repld
