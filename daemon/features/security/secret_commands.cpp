// The leader rotates a secret on every node in steps. Each step leaves both secrets valid until all
// nodes have taken the next one, so a crash in between locks no node out, and the command can be
// repeated.
#include "features/security/secret_commands.hpp"

#include <spdlog/fmt/ranges.h>

#include <spdlog/fmt/fmt.h>

#include "api/secrets.hpp"
#include "config/endpoint.hpp"
#include "core/hex.hpp"
#include "features/security/secret_record.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"
#include "postgres/client/connection.hpp"
#include "schema/password.hpp"
#include "schema/role_password.hpp"

namespace repld {

namespace {

using api::rotation_step;
using step_reply = api::reply_to<api::rotation_step_request>;
using failures_by_node = std::map<node_id, std::string>;

// With this limit a call also gets the allowance for slow disks (R53).
constexpr duration step_limit = commit_limit;
constexpr duration statement_limit = std::chrono::seconds(10);
constexpr duration rotation_turn_limit = std::chrono::seconds(10);
constexpr std::int64_t token_seconds_max = 7 * 24 * 3600;

result<void> apply_step(const api::rotation_step_request& r, host_secrets& s) {
    if (r.record)
        if (auto stored = s.store_record(merge_records(*r.record, s.record())); !stored)
            return stored;
    switch (r.step) {
        case rotation_step::accept_key: return s.accept_key(r.key);
        case rotation_step::use_key: return s.use_key(r.key);
        case rotation_step::accept_only: return s.accept_only(r.key);
        case rotation_step::offer_password: return s.offer_password(r.role, r.password);
        case rotation_step::use_password: break;
    }
    if (s.password() == r.password) return {};
    if (auto offered = s.offer_password(r.role, r.password); !offered) return offered;
    return s.exchange_passwords(r.role);
}

// A session outlasts the password that it was opened with.
task<void> end_sessions_from(const secret_context& c, std::string role,
                             std::vector<std::string> hosts) {
    if (hosts.empty() || c.server == nullptr) co_return;
    for (std::string& host : hosts) host = postgres::quote_literal(host);
    std::string sql = fmt::format(
        "SELECT count(pg_catalog.pg_terminate_backend(pid))::text FROM pg_catalog.pg_stat_activity "
        "WHERE usename = {} AND pg_catalog.host(client_addr) IN ({})",
        postgres::quote_literal(role), fmt::join(hosts, ", "));
    const auto ended = co_await c.server->instance().query_value(std::move(sql), look_limit);
    if (!ended)
        c.events.log.warning(fmt::format("could not terminate the sessions of removed hosts: {}",
                                         ended.error().message));
}

task<step_reply> take_step(const secret_context& c, api::rotation_step_request request,
                           node_id from) {
    bool allowed = from == c.cluster.id();
    if (!allowed) allowed = co_await c.cluster.is_leader(from);
    if (!allowed)
        co_return error{errc::refused, "only the primary can change the cluster key or password"};
    std::function<result<void>(host_secrets&)> change = [request](host_secrets& s) {
        return apply_step(request, s);
    };
    const auto done = co_await c.secrets.make(std::move(change));
    if (!done) co_return done.error();
    if (request.step == rotation_step::use_password) {
        co_await c.secrets.name_passfile();
        c.on_new_password();
        co_await end_sessions_from(c, request.role, request.disconnect);
    }
    if (request.step == rotation_step::accept_only) c.on_new_key();
    co_return api::no_fields();
}

task<failures_by_node> take_step_on(const secret_context& c, std::vector<node_id> nodes,
                                    api::rotation_step_request request) {
    std::vector<task<step_reply>> work;
    work.reserve(nodes.size());
    for (const node_id id : nodes)
        work.push_back(id == c.cluster.id() ? take_step(c, request, id)
                                            : c.peers.call(id, request, step_limit));
    const auto replies = co_await all_of(std::move(work));
    failures_by_node failed;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (replies[i]) continue;
        const error& why = replies[i].error();
        const bool detailed = replies[i].answered && !why.detail.empty();
        failed[nodes[i]] = detailed ? fmt::format("{}: {}", why.message, why.detail) : why.message;
    }
    co_return failed;
}

error rotation_error(const cluster_service& cluster, const failures_by_node& failed,
                     std::string message) {
    std::vector<std::string> parts;
    for (const auto& [id, text] : failed)
        parts.push_back(fmt::format("{}: {}", cluster.quoted_name(id), text));
    return {errc::refused, std::move(message), fmt::to_string(fmt::join(parts, "; "))};
}

// This node goes first. Then an attempt that fails can be resumed with the same secret, and others
// do not collect a new one each time.
task<failures_by_node> take_first_step(const secret_context& c, std::vector<node_id> nodes,
                                       api::rotation_step_request request) {
    std::vector<node_id> own{c.cluster.id()};
    auto failed = co_await take_step_on(c, std::move(own), request);
    if (!failed.empty()) co_return failed;
    std::erase(nodes, c.cluster.id());
    co_return co_await take_step_on(c, std::move(nodes), std::move(request));
}

// The key of an interrupted rotation, or a new one.
result<std::string> next_key(const secret_context& c) {
    const host_secrets& own = c.secrets.current();
    for (const net::cluster_key& other : own.other_keys())
        if (is_successor(own.record().keys, other.identity(), own.key_name(),
                         c.cluster.state()->members))
            return to_hex(other.bytes());
    return new_key_hex();
}

result<std::string> next_password(const secret_context& c, bool resumes) {
    const host_secrets& own = c.secrets.current();
    if (resumes && is_successor(own.record().passwords, name_of_password(own.other_password()),
                                name_of_password(own.password()), c.cluster.state()->members))
        return *own.other_password();
    return schema::random_password();
}

std::vector<std::string> absence_notices(const cluster_service& cluster,
                                         const std::vector<node_id>& away) {
    std::vector<std::string> notices;
    notices.reserve(away.size());
    for (const node_id id : away)
        notices.push_back(
            fmt::format("{} is unreachable; it will fetch the new password when it returns",
                        cluster.quoted_name(id)));
    return notices;
}

result<api::current_password> current_password(const secret_context& c,
                                               api::current_password_request,
                                               const request_context& call) {
    const member* asking = c.cluster.find(call.from);
    if (asking != nullptr && asking->role != node_role::data)
        return error{errc::refused, "a witness does not get the replication password"};
    if (!c.cluster.leads() || !c.secrets.current().password())
        return error{errc::refused, "this node cannot supply the replication password"};
    return api::current_password{c.host.conninfo.remote_role(), *c.secrets.current().password()};
}

task<api::reply<api::rotation_response>> rotate_password(const secret_context& c,
                                                         api::password_request request,
                                                         request_context call) {
    using reply = api::reply<api::rotation_response>;
    const auto turn = co_await begin_rotation(c);
    if (!turn) co_return turn.error();
    if (!request.password.empty() && !is_fit_password(request.password))
        co_return error{
            errc::usage, "invalid password",
            "A password must be 1 to 200 bytes long and contain no control characters."};
    if (!c.cluster.view().writable)
        co_return error{errc::unreachable, "the primary is currently not writable", "",
                        "Try again in a moment."};
    std::vector<node_id> nodes{c.cluster.id()};
    std::vector<node_id> away;
    for (const member& m : c.cluster.state()->members)
        if (m.role == node_role::data && m.id != c.cluster.id())
            (c.peers.is_linked(m.id) ? nodes : away).push_back(m.id);
    std::vector<std::string> names;
    names.reserve(nodes.size());
    for (const node_id id : nodes) names.push_back(c.cluster.quoted_name(id));
    const std::string where = fmt::to_string(fmt::join(names, ", "));
    const std::string role = c.host.conninfo.remote_role();
    api::rotation_response response{
        role,
        request.dry_run,
        {fmt::format("store the new password next to the current one on {}", where),
         "run ALTER ROLE on the primary", fmt::format("switch to the new password on {}", where)},
        fmt::format("would change the password of role \"{}\"", role)};
    if (request.dry_run) co_return reply(std::move(response), absence_notices(c.cluster, away));

    password_change change{nodes, request.password};
    const auto late = co_await change_password(c, std::move(change));
    if (!late) {
        error why = late.error();
        why.hint = why.code == errc::refused ? "Nothing was changed."
                                             : "Nodes try the new password if the current one is "
                                               "rejected. Run the command again.";
        co_return why;
    }
    away.insert(away.end(), late->begin(), late->end());
    c.events.record({severity::notice,
                     "password_changed",
                     fmt::format("{} changed the password of role \"{}\"", call.by, role),
                     {}});
    response.text =
        fmt::format("changed the password of role \"{}\" on the primary and on {}", role, where);
    co_return reply(std::move(response), absence_notices(c.cluster, away));
}

failures_by_node unlinked_members(const secret_context& c) {
    failures_by_node away;
    for (const member& m : c.cluster.state()->members)
        if (m.id != c.cluster.id() && !c.peers.is_linked(m.id)) away[m.id] = "no connection";
    for (const net::link_status& link : c.peers.links())
        if (away.contains(link.peer) && !link.last_failure.empty())
            away[link.peer] = link.last_failure;
    return away;
}

// Links that are up stay up; new ones are made with the new key.
task<result<api::rotation_response>> rotate_key(const secret_context& c, api::key_request request,
                                                request_context call) {
    const auto turn = co_await begin_rotation(c);
    if (!turn) co_return turn.error();
    if (const failures_by_node away = unlinked_members(c); !away.empty()) {
        error why = rotation_error(c.cluster, away,
                                   "all nodes must be reachable to change the cluster key");
        why.hint =
            "Bring the node back, or remove it with \"replctl standby unregister\" or \"replctl "
            "witness unregister\". Its key would otherwise stop working.";
        co_return why;
    }
    const api::rotation_response response{
        "",
        request.dry_run,
        {"accept the new key in addition to the current one on every node",
         "write the new key to the key file and use it on every node",
         "stop accepting the old key"},
        request.dry_run ? "would change the cluster key" : "changed the cluster key"};
    if (request.dry_run) co_return response;
    std::vector<node_id> nodes;
    for (const member& m : c.cluster.state()->members) nodes.push_back(m.id);
    const auto changed = co_await change_key(c, std::move(nodes), std::string());
    if (!changed) {
        error why = changed.error();
        why.hint = why.code == errc::needs_person
                       ? "Both keys remain valid until all nodes have switched. Run the command "
                         "again."
                       : "Nothing was changed.";
        co_return why;
    }
    c.events.record(
        {severity::notice, "key_changed", fmt::format("{} changed the cluster key", call.by), {}});
    co_return response;
}

result<api::token_response> create_token(const secret_context& c, api::token_request request) {
    if (!c.cluster.durable().in_cluster() || !c.proofs.has_own())
        return c.cluster.not_in_a_cluster();
    const std::int64_t lifetime = request.expires_seconds;
    if (lifetime < 1 || lifetime > token_seconds_max)
        return error{errc::usage, "--expires must be between 1s and 7d"};
    auto token = c.proofs.tokens().make(std::chrono::seconds(lifetime), platform::boot_now());
    if (!token) return token.error();
    c.events.log.info(fmt::format("created a join token that expires in {} s", lifetime));
    return api::token_response{*token, config::to_string(c.host.config.peer.advertise), lifetime};
}

}  // namespace

task<result<std::shared_ptr<void>>> begin_rotation(const secret_context& c) {
    const auto is_free = [&c] { return !c.is_rotating(); };
    const bool free =
        co_await c.cluster.changes.until(is_free, platform::boot_now() + rotation_turn_limit);
    if (!free)
        co_return error{errc::unreachable, "the cluster's secrets are currently being changed", "",
                        "Try again in a moment."};
    std::shared_ptr<void> turn = std::make_shared<bool>();
    *c.rotation = turn;
    co_return turn;
}

task<result<void>> change_key(const secret_context& c, std::vector<node_id> nodes,
                              std::string hex) {
    api::rotation_step_request step{rotation_step::accept_key, std::move(hex)};
    if (step.key.empty()) {
        auto made = next_key(c);
        if (!made) co_return made.error();
        step.key = std::move(*made);
        step.record = c.secrets.current().record();
        entry_for(step.record->keys, name_of_key(step.key));
        add_holders(*step.record, c.cluster.state()->members);
    }
    const auto refused = co_await take_first_step(c, nodes, step);
    if (!refused.empty())
        co_return rotation_error(c.cluster, refused, "some nodes cannot accept a new cluster key");
    constexpr std::array remaining{rotation_step::use_key, rotation_step::accept_only};
    for (const rotation_step next : remaining) {
        step.step = next;
        const auto failed = co_await take_step_on(c, nodes, step);
        if (failed.empty()) continue;
        error why =
            rotation_error(c.cluster, failed, "some nodes have not switched to the new key yet");
        why.code = errc::needs_person;
        co_return why;
    }
    co_return result<void>();
}

task<result<std::vector<node_id>>> change_password(const secret_context& c,
                                                   password_change change) {
    const std::string role = c.host.conninfo.remote_role();
    api::rotation_step_request step{rotation_step::offer_password, "", role, change.password,
                                    c.secrets.current().record()};
    if (step.password.empty()) {
        auto made = next_password(c, change.resumes);
        if (!made) co_return made.error();
        step.password = std::move(*made);
        api::secret_entry& entry =
            entry_for(step.record->passwords, name_of_password(step.password));
        entry.timeline = c.cluster.state()->last_timeline();
        entry.provisional = entry.provisional || change.provisional;
        add_holders(*step.record, c.cluster.state()->members);
    } else {
        step.record->password_supplied = true;
    }
    const auto refused = co_await take_first_step(c, change.nodes, step);
    if (!refused.empty())
        co_return rotation_error(c.cluster, refused,
                                 "could not store the new password on every node");
    const auto changed = co_await schema::change_role_password(c.host.conninfo.own_session(), role,
                                                               step.password, statement_limit);
    if (!changed) co_return changed.error();
    step.step = rotation_step::use_password;
    step.disconnect = std::move(change.disconnect);
    const auto failed = co_await take_step_on(c, change.nodes, step);
    std::vector<node_id> late;
    late.reserve(failed.size());
    for (const auto& [id, why] : failed) late.push_back(id);
    co_return late;
}

void add_secret_commands(command_table& table, const secret_context& context) {
    table.add<api::token_request>(create_token, context);
    table.add<api::password_request>(rotate_password, context);
    table.add<api::key_request>(rotate_key, context);
    table.add<api::current_password_request>(current_password, context);
    table.add<api::rotation_step_request>(
        [](const secret_context& c, api::rotation_step_request request,
           const request_context& call) { return take_step(c, std::move(request), call.from); },
        context);
}

}  // namespace repld
