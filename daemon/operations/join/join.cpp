#include "operations/join/join.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "async/deadline.hpp"
#include "async/name_resolver.hpp"
#include "config/endpoint.hpp"
#include "core/placement.hpp"
#include "core/quorum.hpp"
#include "features/parameters/diff.hpp"
#include "features/peers/peers.hpp"
#include "features/security/proofs.hpp"
#include "features/security/secret_changes.hpp"
#include "net/call_peer.hpp"
#include "net/tcp.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "operations/join/join_server.hpp"
#include "operations/membership/after_patroni.hpp"
#include "operations/membership/binding.hpp"
#include "operations/membership/entry.hpp"
#include "operations/rejoin/clone.hpp"
#include "postgres/client/channel_binding.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

using join_reply = api::reply<api::join_response>;
using join_token = std::optional<std::string>;

// The primary creates a slot, on a disk whose speed is not known here. Silence ends a call sooner.
constexpr duration join_begin_limit = std::chrono::seconds(55);
constexpr duration join_cancel_limit = std::chrono::seconds(5);
// A member that is replaced has to leave first.
constexpr duration join_finish_limit = std::chrono::seconds(45);
constexpr duration member_limit = std::chrono::seconds(10);

result<net::psk> key_for_joining(const join_context& ctx, const join_token& token) {
    if (token) return psk_of_token(*token);
    if (const auto& key = ctx.proofs.secrets().key()) return net::make_psk(*key);
    return error{errc::usage, "joining requires a token or the cluster key",
                 fmt::format("There is no key in \"{}\".", ctx.host.config.peer.key_file.string()),
                 "Run \"replctl cluster token\" on a member, and the command that it prints here."};
}

// PostgreSQL and PgBouncer answer an SSLRequest with a single byte, before any login.
task<bool> speaks_postgres(config::endpoint at) {
    static constexpr std::array<unsigned char, 8> ssl_request{0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f};
    const auto executor = co_await asio::this_coro::executor;
    const auto resolver = std::make_shared<async::name_resolver>();
    const auto addresses =
        co_await async::name_resolver::resolve(resolver, at.host, at.port, look_limit);
    if (!addresses) co_return false;
    for (const auto& address : *addresses) {
        const auto socket = std::make_shared<asio::ip::tcp::socket>(executor);
        const auto connected = co_await net::connect_tcp(socket, address, look_limit);
        if (!connected) continue;
        const async::deadline limit(executor, look_limit, [socket] { socket->close(); });
        char answer = 0;
        co_await asio::async_write(*socket, asio::buffer(ssl_request), as_result);
        co_await asio::async_read(*socket, asio::buffer(&answer, 1), as_result);
        co_return answer == 'S' || answer == 'N';
    }
    co_return false;
}

task<result<json>> send_to_member(const join_context& ctx, json request, std::string address,
                                  join_token token, duration limit) {
    const auto at = config::parse_endpoint(address);
    if (!at) co_return at.error();
    auto key = key_for_joining(ctx, token);
    if (!key) co_return key.error();
    net::psk psk = std::move(*key);
    auto body =
        co_await net::call_peer(ctx.host.loop.get_executor(), at->host, at->port, std::move(psk),
                                ctx.peers.own_hello(), std::move(request), limit, {});
    if (body) co_return body;
    const bool wrong_port = co_await speaks_postgres(*at);
    if (wrong_port)
        co_return error{
            errc::refused,
            fmt::format("{} is the address of PostgreSQL or a pooler, not of repld", address), "",
            fmt::format("Use that node's peer.advertise address, by default {}.",
                        config::to_string(config::endpoint{at->host, 7432}))};
    if (token && body.error().code == errc::refused)
        co_return error{
            errc::refused, fmt::format("the join token was rejected by {}", address),
            fmt::format("It is invalid, has expired, or was created on another member: {}.",
                        body.error().message),
            "Run \"replctl cluster token\" on the member whose address you use."};
    co_return body;
}

// Asks the member at `address`, which forwards the request to the leader. Whatever fails there, it
// is a refusal here, unless a retry may help.
template <class Request>
task<result<typename Request::response>> ask_cluster(const join_context& ctx,
                                                     const Request& request,
                                                     const std::string& address,
                                                     const join_token& token, duration limit) {
    json encoded = api::encode_request(request);
    auto body = co_await send_to_member(ctx, std::move(encoded), address, token, limit);
    auto reply = api::decode_reply<typename Request::response>(std::move(body));
    if (reply) co_return std::move(*reply);
    error why = reply.error();
    if (reply.answered && why.code != errc::unreachable && why.code != errc::timed_out)
        why.code = errc::refused;
    co_return why;
}

api::join_begin_request admission_request(const join_context& ctx,
                                          const api::join_options& request) {
    api::join_begin_request begin{.joiner = ctx.cluster.own_member(),
                                  .from = request.copy.from,
                                  .replace_member = request.replace_member,
                                  .wants_files = ctx.server != nullptr,
                                  .dry_run = request.dry_run};
    if (ctx.proofs.certificate()) begin.certificate = ctx.proofs.certificate()->texts.certificate;
    if (!request.upstream.empty()) begin.upstream = request.upstream;
    return begin;
}

// R60: this host was a member before, and the cluster has changed its key since.
bool has_outdated_key(const join_context& ctx, const api::admission& admitted) {
    const std::string own = ctx.proofs.secrets().key_name();
    const std::string theirs = admitted.key_name.value_or("");
    if (own.empty() || theirs.empty() || own == theirs) return false;
    const durable_state& durable = ctx.cluster.durable();
    return std::ranges::count(admitted.retired_keys, own) > 0 ||
           (durable.cluster == admitted.cluster &&
            durable.system_identifier == admitted.system_identifier);
}

// A cluster that has only certificates has no key to hand out.
result<void> check_proofs(const join_context& ctx, const api::admission& admitted) {
    const host_proofs& proofs = ctx.proofs;
    const auto at = config::parse_endpoint(admitted.leader_address);
    if (proofs.certificate() && !admitted.certificate.empty() && at)
        if (auto known = net::check_certificate(*proofs.certificate(), admitted.certificate,
                                                admitted.leader, at->host);
            !known)
            return known;
    if (has_outdated_key(ctx, admitted)) return {};
    if (!admitted.key_name || !admitted.key_name->empty())
        return proofs.secrets().expect_key(admitted.key_name.value_or(""));
    if (!proofs.certificate())
        return error{errc::refused, "this host has no certificate",
                     "The members of that cluster authenticate with certificates.",
                     "Set peer.ca_file, peer.cert_file and peer.private_key_file."};
    if (!proofs.secrets().key()) return {};
    return error{errc::refused, "this host has the key of another cluster",
                 fmt::format("The cluster to be joined has no key, but this host would still "
                             "accept the one in \"{}\".",
                             ctx.host.config.peer.key_file.string()),
                 "Move that file elsewhere."};
}

task<result<void>> store_secrets(const join_context& ctx, const api::admission& admitted) {
    const bool outdated = has_outdated_key(ctx, admitted);
    std::function<result<void>(host_secrets&)> store = [admitted, outdated](host_secrets& secrets) {
        // The primary sends its record to a new member. This one may be of another cluster.
        result<void> stored = secrets.store_record({});
        if (stored && !admitted.key.empty())
            stored = outdated ? secrets.replace_key(admitted.key) : secrets.take_key(admitted.key);
        if (stored && admitted.role && admitted.password)
            stored = secrets.take_password(*admitted.role, *admitted.password);
        return stored;
    };
    co_return co_await ctx.secrets.make(std::move(store));
}

// The key file may have been moved away, or put there, since the start.
task<result<void>> reload_key(secrets_writer& writer) {
    std::function<result<void>(host_secrets&)> load = &host_secrets::load_key;
    co_return co_await writer.make(std::move(load));
}

// Stores the leader's answer, and prepares the server.
task<result<void>> follow_admission(const join_context& ctx, const api::admission& admitted,
                                    join_run& run) {
    const durable_state& durable = ctx.cluster.durable();
    if (durable.in_cluster() && !durable.has_left() && durable.cluster != admitted.cluster)
        co_return error{
            errc::refused, fmt::format("this host belongs to cluster \"{}\"", durable.cluster),
            fmt::format("Its state directory is {}.", ctx.host.config.paths.state.string())};
    if (auto fits = check_proofs(ctx, admitted); !fits) co_return fits;
    if (!run.request.dry_run) {
        const auto stored = co_await store_secrets(ctx, admitted);
        if (!stored) co_return stored;
        member leader;
        leader.id = admitted.leader_id;
        leader.name = admitted.leader;
        leader.address = admitted.leader_address;
        run.attempt.admitted_by(std::move(leader));
    }
    run.attempt.stream_from(admitted.leader_id, admitted.conninfo);
    if (ctx.server == nullptr) co_return result<void>{};
    co_return co_await prepare_server(ctx, admitted, run);
}

task<void> cancel_join(const join_context& ctx, const api::join_options& request) {
    const api::join_cancel_request cancel{ctx.cluster.own_member()};
    const auto done =
        co_await ask_cluster(ctx, cancel, request.address, request.token, join_cancel_limit);
    if (!done)
        ctx.events.log.info(
            fmt::format("join: could not notify the primary that the join was abandoned: {}",
                        done.error().message));
}

task<result<void>> become_member(const join_context& ctx, const api::admission& admitted,
                                 const join_run& run) {
    const api::join_options& request = run.request;
    enter_cluster enter;
    if (!run.divergence.empty())
        enter.origin = {.proven = 1, .shown = run.timeline, .diverged = true};
    else if (ctx.server != nullptr && !admitted.history.empty())
        enter.origin = {.proven = admitted.history.front().timeline, .source = admitted.leader_id};
    enter.cluster = admitted.cluster;
    enter.system_identifier = admitted.system_identifier;
    const durable_state& durable = ctx.cluster.durable();
    if (durable.is_dissolved() ||
        (durable.has_left() && (durable.cluster != enter.cluster ||
                                durable.system_identifier != enter.system_identifier))) {
        const bool quiet = co_await ctx.cluster.await_commands(join_finish_limit);
        if (!quiet)
            co_return error{errc::timed_out, "another command is still running on this node", "",
                            "Repeat the join when it has finished."};
    }
    const auto entered = co_await ctx.cluster.request(std::move(enter), member_limit);
    if (!entered) co_return entered;
    api::join_finish_request finish{ctx.cluster.own_member(), request.replace_member};
    finish.joiner.conninfo = co_await conninfo_of_joiner(ctx, ctx.proofs, admitted.conninfo);
    finish.joiner.upstream = admitted.upstream.value_or(0);
    // Without a key the token is used again. It is valid only on the node that made it.
    const bool by_key = ctx.proofs.secrets().key().has_value();
    const std::string address = by_key ? admitted.leader_address : request.address;
    const join_token token = by_key ? std::nullopt : request.token;
    const auto finished = co_await ask_cluster(ctx, finish, address, token, join_finish_limit);
    if (!finished) co_return finished.error();
    // The cluster state arrives over the mesh, whose links are dialed from both sides.
    if (ctx.cluster.state() == nullptr)
        ctx.addresses.dial_only(admitted.leader_id, admitted.leader_address);
    const auto listed = [&ctx] { return ctx.cluster.is_member(); };
    bool in_time = co_await ctx.cluster.changes.until(
        listed, platform::boot_now() + member_limit + ctx.cluster.core().speeds().for_any_vote());
    // It comes with the next heartbeat, whose interval is part of that state.
    if (!in_time && ctx.peers.is_linked(admitted.leader_id))
        in_time =
            co_await ctx.cluster.changes.until(listed, platform::boot_now() + longest_lease / 3);
    if (in_time) co_return result<void>{};
    co_return error{errc::timed_out,
                    "the primary has admitted this node but has not connected to it yet",
                    fmt::format("This node's address is {}.",
                                config::to_string(ctx.host.config.peer.advertise)),
                    "Check that the other hosts can reach that address; the join then completes "
                    "automatically."};
}

task<join_reply> describe_joined(const join_context& ctx, const api::admission& admitted,
                                 const join_run& run) {
    const std::string name = ctx.host.config.node.name;
    join_reply reply = api::join_response{name, admitted.cluster};
    reply->upstream.emplace();
    if (ctx.server == nullptr)
        reply->text = fmt::format("witness \"{}\" has joined", name);
    else if (run.divergence.empty())
        reply->text = fmt::format("node \"{}\" is streaming from \"{}\"", name, admitted.leader);
    else if (ctx.cluster.state()->settings.rejoin == rejoin_policy::follow)
        reply->text = fmt::format(
            "{}. {}\nnode \"{}\" has joined. {}", left_history, run.divergence, name,
            advise_repair({step_action::rewind, step_cause::diverged, step_hold::setting}, {name}));
    else
        reply->text =
            fmt::format("{}. {}\nnode \"{}\" has joined and will rejoin \"{}\" automatically",
                        left_history, run.divergence, name, admitted.leader);
    if (const node_id upstream = admitted.upstream.value_or(0); upstream != 0)
        reply->text += fmt::format("; it will stream from {} once that node is available",
                                   ctx.cluster.quoted_name(upstream));
    reply.notices = admitted.notices;
    if (ctx.server == nullptr) co_return reply;
    reply->upstream.emplace(admitted.leader);
    reply.notices.insert(reply.notices.end(), run.notices.begin(), run.notices.end());
    if (!run.keeps_data && !ctx.copies->warning().empty())
        reply.notices.push_back(ctx.copies->warning());
    if (!run.divergence.empty()) co_return reply;
    // A standby that others cannot reach streams all the same, and could be promoted. Then nobody
    // would follow it.
    const auto address =
        co_await check_own_address(ctx.host, ctx.proofs.secrets().passfile(), true,
                                   postgres::requires_binding(ctx.cluster.own_member().conninfo));
    if (address.unreachable)
        reply.notices.push_back(fmt::format(
            "could not connect to this server using postgres.conninfo ({} {}); no standby could "
            "follow it after a promotion, so check port, listen_addresses and pg_hba.conf",
            address.unreachable->message, address.unreachable->detail));
    const node_services& services = ctx;
    const std::vector<std::string> differences = co_await own_differences(services);
    reply.notices.insert(reply.notices.end(), differences.begin(), differences.end());
    co_return reply;
}

std::optional<error> why_no_join(const join_context& ctx, node_role role,
                                 const api::join_options& request) {
    if (ctx.server != nullptr && role != node_role::data)
        return error{errc::refused, "this node is a data node", "",
                     "Use \"replctl node join ADDRESS\"."};
    if (ctx.server == nullptr && role == node_role::data)
        return error{errc::refused, "this node is a witness", "",
                     "Use \"replctl witness join ADDRESS\"."};
    if (ctx.joining.under_way())
        return error{errc::refused, "this node is already joining", ctx.joining.step()};
    if (ctx.server != nullptr)
        if (const auto clone = clone_options_of(*ctx.host.config.postgres, request.copy); !clone)
            return clone.error();
    return std::nullopt;
}

join_reply nothing_to_do(const node_services& ctx) {
    join_reply reply = api::join_response{ctx.host.config.node.name, ctx.cluster.durable().cluster};
    reply->already_done = true;
    reply->text = fmt::format("node \"{}\" is already a member of cluster \"{}\"; nothing to do",
                              reply->node, ctx.cluster.durable().cluster);
    return reply;
}

error already_a_member(const node_services& ctx) {
    return {errc::refused,
            fmt::format("this node is already a member of cluster \"{}\"",
                        ctx.cluster.durable().cluster),
            "",
            ctx.host.shares_process()
                ? fmt::format("For another cluster, create a separate file next to \"{}\" with its "
                              "own paths and key.",
                              ctx.host.config.file.string())
                : "To join another cluster, first run \"replctl node leave\"."};
}

// For a member that has a retired key, such as one whose host was restored from a snapshot.
task<join_reply> renew_secrets(const join_context& ctx, const api::admission& admitted,
                               bool dry_run) {
    join_reply reply = api::join_response{ctx.host.config.node.name, admitted.cluster};
    reply->text = fmt::format("node \"{}\" is still a member and {} the current cluster key",
                              reply->node, dry_run ? "would receive" : "has received");
    if (dry_run) {
        reply->dry_run = true;
        co_return reply;
    }
    const auto stored = co_await store_secrets(ctx, admitted);
    if (!stored) co_return stored.error();
    co_return reply;
}

task<join_reply> join_cluster(const join_context& ctx, node_role role,
                              const api::join_options& request, const request_context& call) {
    if (const auto alone = co_await check_no_other_manager(ctx); !alone) co_return alone.error();
    if (const auto why = why_no_join(ctx, role, request)) co_return *why;
    // A node that was removed while offline does not know it. The leader does.
    const member* own = ctx.cluster.find(ctx.cluster.durable().id);
    const bool listed = own != nullptr && !own->leaving;
    if (listed && ctx.cluster.leader() != 0) co_return already_a_member(ctx);
    join_run run(request, call, ctx.events.log, ctx.joining);
    if (!listed) {
        const auto loaded = co_await reload_key(ctx.secrets);
        if (!loaded) co_return loaded.error();
    }

    run.step("asking", fmt::format("requesting admission from {}", request.address));
    api::join_begin_request begin = admission_request(ctx, request);
    if (request.replace_member && ctx.server != nullptr) {
        const auto seen = co_await ctx.server->observe();
        begin.holds_slot = seen.walreceiver_status == "streaming" &&
                           seen.primary_slot_name == postgres::slot_name(begin.joiner.id);
    }
    const auto admitted =
        co_await ask_cluster(ctx, begin, request.address, request.token, join_begin_limit);
    if (!admitted) co_return admitted.error();
    if (listed && admitted->is_member && has_outdated_key(ctx, *admitted))
        co_return co_await renew_secrets(ctx, *admitted, request.dry_run);
    if (listed && admitted->is_member && request.if_needed) co_return nothing_to_do(ctx);
    if (listed && admitted->is_member) co_return already_a_member(ctx);
    const auto ready = co_await follow_admission(ctx, *admitted, run);
    if (!ready) {
        if (!run.needs_wal && !request.dry_run) co_await cancel_join(ctx, request);
        join_reply failed = ready.error();
        failed.notices = run.notices;
        co_return failed;
    }
    if (request.dry_run)
        co_return api::join_response{.node = ctx.host.config.node.name,
                                     .cluster = admitted->cluster,
                                     .dry_run = true,
                                     .steps = run.steps};

    run.step("registering", fmt::format("registering with {}", admitted->leader));
    const auto joined = co_await become_member(ctx, *admitted, run);
    if (!joined) co_return joined.error();
    co_return co_await describe_joined(ctx, *admitted, run);
}

// A member joins again to learn the new address of another one. Nothing but the link changes.
task<join_reply> reconnect(const join_context& ctx, member moved,
                           const api::join_options& request) {
    const auto where =
        fmt::format("node \"{}\" at its new address {}", moved.name, request.address);
    api::join_response response{ctx.host.config.node.name, ctx.cluster.durable().cluster};
    response.dry_run = request.dry_run;
    if (request.dry_run) {
        response.text = fmt::format("would connect to {}", where);
        co_return response;
    }
    ctx.addresses.also_dial(moved.id, request.address);
    const auto linked = [&] { return ctx.peers.is_linked(moved.id); };
    const bool up = co_await ctx.cluster.changes.until(
        linked, platform::boot_now() + member_limit + ctx.cluster.core().speeds().for_any_vote());
    if (!up)
        co_return error{errc::unreachable, fmt::format("could not connect to {}", where),
                        link_state(ctx.peers, moved.id).failure};
    response.text = fmt::format("connected to {}; the primary will update the member list", where);
    co_return response;
}

// For --if-needed: the answer of a member. Nothing if it has to join, or if only the leader can say
// so: a node that was removed while offline still lists itself, but hears from no member.
task<std::optional<join_reply>> joined_before(const join_context& ctx, node_role role,
                                              const api::join_options& request) {
    cluster_service& cluster = ctx.cluster;
    const member* own = cluster.find(cluster.id());
    if (own == nullptr || own->leaving || own->role != role || ctx.joining.under_way())
        co_return std::nullopt;
    const auto there = co_await identify_member_at(ctx, ctx.proofs, request.address);
    const std::string name = cluster.state()->cluster;
    if (!there && cluster.leader() == 0) co_return std::nullopt;
    if (!there)
        co_return error{
            there.error().code,
            fmt::format(
                "this node is a member of cluster \"{}\", but could not confirm that {} is one too",
                name, request.address),
            there.error().message,
            "Check the address. To join another cluster, first run \"replctl node leave\"."};
    // A link alone confirms nothing while that member has a leader: it may be one of a later era.
    const auto settled = [&] {
        const node_status* theirs = ctx.peers.status(*there);
        return cluster.leader() != 0 || cluster.durable().other_era ||
               (ctx.peers.is_linked(*there) && theirs != nullptr && theirs->leader == 0);
    };
    const bool confirmed = co_await cluster.changes.until(
        settled, platform::boot_now() + member_limit + ctx.cluster.core().speeds().for_any_vote());
    if (!confirmed || !cluster.is_member() || cluster.durable().other_era) co_return std::nullopt;
    join_reply reply = nothing_to_do(ctx);
    const auto wanted = upstream_called(*cluster.state(), request.upstream);
    if (!request.upstream.empty() && (!wanted || *wanted != cluster.find(cluster.id())->upstream))
        reply.notices.push_back(fmt::format(
            "its upstream is not {0}; to change it, run \"replctl standby follow --upstream {0}\"",
            request.upstream));
    co_return reply;
}

// The cluster has the members for a majority without any one of them, but they do not vote yet.
bool lacks_voters(const cluster_state* state) {
    return state != nullptr && state->voters.size() < 3 && wanted_voters(*state).size() >= 3;
}

// R22: members get their votes after their admission, and no failover is possible until then.
task<void> await_voters(cluster_service& cluster, const request_context& call) {
    // Without a leader, the state may be that of an earlier membership.
    const auto settled = [&] { return cluster.leader() != 0 && !lacks_voters(cluster.state()); };
    if (settled()) co_return;
    call.report("registering", "waiting for the primary to update the voters");
    // The voters store the admission, then the joint configuration.
    const duration limit =
        member_limit + cluster.interval() + 2 * cluster.core().speeds().for_any_vote();
    co_await cluster.changes.until(settled, platform::boot_now() + limit);
}

bool may_delay_commits(const cluster_service& cluster) {
    const cluster_state* const state = cluster.state();
    const member* const own = cluster.find(cluster.id());
    return own != nullptr && state->settings.synchronous > 0 && own->may_be_synchronous() &&
           own->id != state->leader;
}

// The link is measured by pings, and the first answer may take one ping interval. A short link is
// never measured, but one quick reply reveals it. A slow reply may only mean that a host is busy.
task<void> await_round_trip(const join_context& ctx) {
    const node_id leader = ctx.cluster.leader();
    const auto is_measured = [&] {
        return ctx.cluster.core().speeds().round_trip(leader) != duration::zero();
    };
    if (leader == 0 || leader == ctx.cluster.id() || !may_delay_commits(ctx.cluster)) co_return;
    const boot_time deadline = platform::boot_now() + 4 * ctx.cluster.interval();
    while (!is_measured()) {
        const boot_time asked = platform::boot_now();
        if (asked >= deadline) break;
        co_await ctx.peers.refresh_status(leader, deadline - asked);
        if (platform::boot_now() - asked < pace::long_link) break;
    }
}

// Nothing if the link is short, or commits never wait for this node.
std::optional<std::string> describe_commit_cost(const join_context& ctx) {
    if (!may_delay_commits(ctx.cluster)) return std::nullopt;
    const cluster_state* const state = ctx.cluster.state();
    const member* const own = ctx.cluster.find(ctx.cluster.id());
    const auto trip = ctx.cluster.core().speeds().round_trip(state->leader);
    if (trip == duration::zero()) return std::nullopt;
    const auto others = std::ranges::count_if(state->members, [&](const member& m) {
        return m.id != own->id && m.id != state->leader && m.may_be_synchronous();
    });
    const bool is_needed =
        std::cmp_less(others, state->settings.synchronous) ||
        (state->settings.survive == failure_domain::location && is_remote(*state, *own));
    const std::string cost =
        fmt::format("takes about {} ms longer, the round trip to {}",
                    trip / std::chrono::milliseconds(1), ctx.cluster.quoted_name(state->leader));
    if (is_needed)
        return fmt::format(
            "each commit {}; \"replctl cluster settings synchronous 0\" avoids that, but a "
            "failover "
            "can then lose commits",
            cost);
    return fmt::format(
        "a commit that no nearer standby confirms {}; \"replctl node set {} synchronous=off\" "
        "avoids "
        "that, but this node is then not promoted automatically",
        cost, own->name);
}

task<join_reply> run_join(const join_context& ctx, node_role role, const api::join_options& request,
                          const request_context& call) {
    if (ctx.cluster.is_member()) {
        const auto moved = co_await find_moved_member(ctx, ctx.proofs, request.address);
        if (moved) co_return co_await reconnect(ctx, *moved, request);
    }
    if (request.if_needed) {
        auto done = co_await joined_before(ctx, role, request);
        if (done) co_return std::move(*done);
        if (!request.token_error.empty()) co_return error{errc::usage, request.token_error};
    }
    auto reply = co_await join_cluster(ctx, role, request, call);
    // Whoever looks at the cluster next must not find this node still joining.
    ctx.peers.publish_status();
    if (!reply || request.dry_run) co_return reply;
    co_await await_voters(ctx.cluster, call);
    co_await await_synchronous(ctx, ctx.cluster.id(), call.progress);
    co_await await_round_trip(ctx);
    if (auto cost = describe_commit_cost(ctx)) reply.notices.push_back(std::move(*cost));
    if (lacks_voters(ctx.cluster.state()))
        reply.notices.emplace_back(
            "no failover is possible yet, because fewer than three members vote; check with "
            "\"replctl cluster show\" that all members are reachable");
    co_return reply;
}

}  // namespace

void add_join_commands(command_table& table, const join_context& ctx) {
    table.add<api::node_join_request>(run_join, ctx, node_role::data);
    table.add<api::witness_join_request>(run_join, ctx, node_role::witness);
}

}  // namespace repld
