// The new host's part of joining (`node join`, `witness join`). A host that fails on the way is not
// a member and may try again.
#include <spdlog/fmt/fmt.h>

#include <filesystem>

#include "checks/own_address.hpp"
#include "checks/own_reach.hpp"
#include "commands/names.hpp"
#include "commands/table.hpp"
#include "config/endpoint.hpp"
#include "membership/moved_member.hpp"
#include "net/call_peer.hpp"
#include "operations/join/join_server.hpp"
#include "operations/rejoin/clone.hpp"
#include "platform/boottime.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/node_parts.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

constexpr duration join_ask_limit = std::chrono::seconds(20);
// The member whose place is taken leaves first.
constexpr duration give_up_limit = std::chrono::seconds(5);
constexpr duration join_finish_limit = std::chrono::seconds(45);
constexpr duration member_limit = std::chrono::seconds(10);

std::string joined_text(const std::string& node, const std::string& leader,
                        const std::string& left) {
    if (left.empty()) return "node \"" + node + "\" streams from \"" + leader + "\"";
    return std::string(left_history) + ". " + left + "\nnode \"" + node +
           "\" has joined, and rejoins \"" + leader + "\" by itself";
}

task<result<json>> ask_cluster(node_parts& here, json request, const std::string& address,
                               std::optional<std::string> token, duration limit) {
    const auto at = config::parse_endpoint(address);
    if (!at) co_return at.error();
    net::psk key;
    if (token) {
        auto opened = psk_of_token(*token);
        if (!opened) co_return opened.error();
        key = *opened;
    } else if (here.proofs.secrets().key()) {
        key = net::make_psk(*here.proofs.secrets().key());
    } else {
        co_return error{errc::usage, "joining needs a token or the cluster key",
                        "There is no key in \"" + here.config.peer.key_file.string() + "\".",
                        "Run \"replctl cluster token\" on a member and pass it with --token."};
    }
    auto reply =
        co_await net::call_peer(here.loop.get_executor(), at->host, at->port, std::move(key),
                                here.own_hello(), std::move(request), limit, {});
    if (!reply && token && reply.error().code == errc::refused)
        co_return error{errc::refused, "the join token was not accepted by " + address,
                        "It is wrong, has expired, or was made by another member: " +
                            reply.error().message + ".",
                        "Run \"replctl cluster token\" on that very member and use its address."};
    if (!reply) co_return reply.error();
    if (const auto it = reply->find("error"); it != reply->end()) {
        error e{errc::refused, it->value("message", "refused"), it->value("detail", ""),
                it->value("hint", "")};
        if (it->value("code", "") == "unreachable") e.code = errc::unreachable;
        if (it->value("code", "") == "timed_out") e.code = errc::timed_out;
        co_return e;
    }
    co_return reply->value("result", json::object());
}

// `args`: the arguments of the command.
json admission_request(const node_parts& here, const json& args) {
    json asked = {{"member", protocol::encode(here.own_member())},
                  {"from", args.value("from", std::string())},
                  {"replace_member", args.value("replace_member", false)},
                  {"knows_upgrades", true},
                  {"dry_run", args.value("dry_run", false)}};
    if (here.proofs.certificate())
        asked["certificate"] = here.proofs.certificate()->texts.certificate;
    const auto upstream = args.value("upstream", std::string());
    if (!upstream.empty()) asked["upstream"] = upstream;
    return {{"command", "join.begin"}, {"args", std::move(asked)}};
}

// Where the cluster has certificates alone, there is no key to hand out.
result<void> check_proofs(const node_parts& here, const json& begin) {
    const std::string shown = begin.value("certificate", std::string());
    const auto at = config::parse_endpoint(begin.at("leader_address").get<std::string>());
    if (here.proofs.certificate() && !shown.empty() && at)
        if (auto known = net::check_certificate(*here.proofs.certificate(), shown,
                                                begin.at("leader").get<std::string>(), at->host);
            !known)
            return known;
    const std::string key = begin.value("key_name", std::string());
    if (!key.empty() || !begin.contains("key_name")) return here.proofs.secrets().expect_key(key);
    if (!here.proofs.certificate())
        return error{errc::refused, "this host has no certificate",
                     "The members of that cluster know each other by certificates.",
                     "Set peer.ca_file, peer.cert_file and peer.private_key_file."};
    if (!here.proofs.secrets().key()) return {};
    return error{errc::refused, "this host holds the key of another cluster",
                 "The cluster to join has none, and \"" + here.config.peer.key_file.string() +
                     "\" would be accepted here.",
                 "Move that file away."};
}

// Writes the secrets from the leader's answer.
task<result<void>> keep_secrets(node_parts& here, const json& begin) {
    const auto key = begin.at("key").get<std::string>();
    std::optional<std::pair<std::string, std::string>> login;  // role and password
    if (begin.contains("password"))
        login.emplace(begin.at("role").get<std::string>(), begin.at("password").get<std::string>());
    std::function<result<void>(host_secrets&)> keep = [key, login](host_secrets& secrets) {
        result<void> kept;
        if (!key.empty()) kept = secrets.take_key(key);
        if (kept && login) kept = secrets.take_password(login->first, login->second);
        return kept;
    };
    co_return co_await here.secret_changes.make(std::move(keep));
}

// The key file may have been moved away, or put there, since the start.
task<result<void>> look_for_key(node_parts& here) {
    std::function<result<void>(host_secrets&)> load = [](host_secrets& secrets) {
        return secrets.load_key();
    };
    co_return co_await here.secret_changes.make(std::move(load));
}

task<bool> becomes_member(node_parts& here, duration limit) {
    const auto entered = [&here] { return here.is_member(); };
    co_return co_await here.changes.until(entered, platform::boot_now() + limit);
}

// A standby that others cannot reach streams all the same, and could be promoted: then nobody would
// follow it.
task<void> tell_of_address(node_parts& here, json& reply) {
    const auto address = co_await try_own_address(here, true);
    if (!address.unreachable) co_return;
    reply["notices"].push_back("could not connect to this server by postgres.conninfo (" +
                               address.unreachable->message + " " + address.unreachable->detail +
                               "); no standby could follow it as the primary: check port, "
                               "listen_addresses and pg_hba.conf");
}

// Keeps the leader's answer, and prepares the server.
task<result<void>> follow_admission(node_parts& here, const json& begin, const json& args,
                                    join_steps& step) {
    const durable_state& d = here.core.core().durable();
    if (d.in_cluster() && !d.has_left() && d.cluster != begin.at("cluster").get<std::string>())
        co_return error{errc::refused, "this host belongs to cluster \"" + d.cluster + "\"",
                        "Its state directory is " + here.config.paths.state.string() + "."};
    if (auto fits = check_proofs(here, begin); !fits) co_return fits;
    if (!args.value("dry_run", false)) {
        const auto kept = co_await keep_secrets(here, begin);
        if (!kept) co_return kept;
        member leader;
        leader.id = begin.at("leader_id").get<node_id>();
        leader.name = begin.at("leader").get<std::string>();
        leader.address = begin.at("leader_address").get<std::string>();
        step.attempt.admitted_by(std::move(leader));
    }
    step.attempt.stream_from(begin.at("leader_id").get<node_id>(),
                             begin.at("conninfo").get<std::string>());
    if (!here.server) co_return result<void>{};
    co_return co_await prepare_server(here, begin, args, step);
}

// Tells the leader that it need not keep WAL for this host any more. An older leader does not know
// the request and keeps the WAL for a day.
task<void> give_up_join(node_parts& here, std::string address, std::optional<std::string> token) {
    json request = {{"command", "join.cancel"},
                    {"args", {{"member", protocol::encode(here.own_member())}}}};
    const auto told =
        co_await ask_cluster(here, std::move(request), address, std::move(token), give_up_limit);
    if (!told) here.log.info("join: could not tell that it was given up: " + told.error().message);
}

task<json> join_as(node_parts& here, command_call call, node_role role) {
    const durable_state& d = here.core.core().durable();
    const std::string address = call.args.value("address", std::string());
    const bool dry_run = call.args.value("dry_run", false);
    std::optional<std::string> token;
    if (call.args.value("token", json()).is_string()) token = call.args["token"].get<std::string>();
    if ((role == node_role::data) != here.server.has_value())
        co_return refuse(
            {errc::refused, here.server ? "this node has role data" : "this node has role witness",
             "", here.server ? "Use \"replctl node join\"." : "Use \"replctl witness join\"."});
    if (here.joining.under_way())
        co_return refuse({errc::refused, "this node is joining already", here.joining.step()});
    if (here.server)
        if (const auto how = clone_wish_of(here, call.args); !how) co_return refuse(how.error());
    // A node that was removed while offline does not know it. The leader does.
    const member* own = here.state() != nullptr ? here.state()->find(d.id) : nullptr;
    const bool believed = own != nullptr && !own->leaving;
    const error already{
        errc::refused, "this node is a member of cluster \"" + d.cluster + "\" already", "",
        here.shared != nullptr
            ? "Another cluster needs a file of its own beside \"" + here.config.file.string() +
                  "\", with other paths and another key."
            : "To join another cluster, leave this one first: \"replctl node leave\"."};
    if (believed && here.leader() != 0) co_return refuse(already);
    join_state::attempt attempt(here.joining);
    if (!believed) {
        const auto loaded = co_await look_for_key(here);
        if (!loaded) co_return refuse(loaded.error());
    }
    join_steps step{attempt, call.progress, here.log};

    step("asking", "asks " + address + " for admission");
    json request = admission_request(here, call.args);
    const auto upstream = call.args.value("upstream", std::string());
    auto begun = co_await ask_cluster(here, std::move(request), address, token, join_ask_limit);
    if (!begun) co_return refuse(begun.error());
    const json begin = *begun;
    if (!upstream.empty() && !begin.contains("upstream"))
        co_return refuse({errc::refused, "the primary does not know of other upstreams",
                          "Its repld is of an earlier version.", "Join without --upstream."});
    if (believed && begin.value("member", true)) co_return refuse(already);
    const std::string cluster = begin.at("cluster").get<std::string>();
    const std::string leader_address = begin.at("leader_address").get<std::string>();
    const auto ready = co_await follow_admission(here, begin, call.args, step);
    if (!ready) {
        // The next attempt uses the copied data, or the server that runs. Both need that WAL.
        const bool untouched = !step.uses_data && (here.joining.step() == "asking" ||
                                                   here.joining.step() == "folders");
        if (untouched && !dry_run) co_await give_up_join(here, address, token);
        co_return refuse(ready.error());
    }
    if (dry_run)
        co_return answer({{"node", here.config.node.name},
                          {"cluster", cluster},
                          {"dry_run", true},
                          {"steps", step.told}});

    step("registering", "registers with " + begin.at("leader").get<std::string>());
    enter_cluster enter;
    enter.cluster = cluster;
    enter.system_identifier = begin.at("system_identifier").get<std::uint64_t>();
    const auto entered = co_await here.core.request(std::move(enter), member_limit);
    if (!entered) co_return refuse(entered.error());
    member own_now = here.own_member();
    own_now.upstream = begin.value("upstream", node_id{0});
    json finish = {{"command", "join.finish"},
                   {"args",
                    {{"member", protocol::encode(own_now)},
                     {"replace_member", call.args.value("replace_member", false)}}}};
    // Without a key the token is used again. It is valid only on the node that made it.
    const bool by_key = here.proofs.secrets().key().has_value();
    if (by_key) token.reset();
    auto finished = co_await ask_cluster(here, std::move(finish), by_key ? leader_address : address,
                                         token, join_finish_limit);
    if (!finished) co_return refuse(finished.error());
    // The leader's value arrives over the mesh; its link is dialed from both sides.
    if (const auto at = config::parse_endpoint(leader_address); at && here.state() == nullptr)
        here.mesh.set_peers({{begin.at("leader_id").get<node_id>(), at->host, at->port}});
    if (!co_await becomes_member(here, member_limit))
        co_return refuse({errc::timed_out,
                          "the leader has admitted this node and has not reached it yet",
                          "Its address is " + config::to_string(here.config.peer.advertise) + ".",
                          "Check that other hosts reach that address; it goes on by itself."});
    const std::string leader_name = begin.at("leader").get<std::string>();
    json result = {{"node", here.config.node.name},
                   {"cluster", cluster},
                   {"upstream", here.server ? begin.at("leader") : json(nullptr)},
                   {"text", here.server ? joined_text(here.config.node.name, leader_name, step.left)
                                        : "witness \"" + here.config.node.name + "\" has joined"}};
    if (own_now.upstream != 0)
        result["text"] = result["text"].get<std::string>() + "; as soon as " +
                         here.quoted_name(own_now.upstream) + " serves, from that";
    json reply = answer(std::move(result));
    if (here.server && !step.uses_data && !here.server->copies().warning().empty())
        reply["notices"].push_back(here.server->copies().warning());
    if (here.server && step.left.empty()) co_await tell_of_address(here, reply);
    co_return reply;
}

// A member joins again to learn the new address of another one. Nothing but the link changes.
task<json> reconnect(node_parts& here, member moved, std::string address, bool dry_run) {
    const std::string where = "node \"" + moved.name + "\" at its new address " + address;
    if (!dry_run) {
        here.peers.also_dial(moved.id, address);
        const auto linked = [&] { return link_to(here, moved.id).ok; };
        const bool up = co_await here.changes.until(linked, platform::boot_now() + member_limit);
        if (!up)
            co_return refuse({errc::unreachable, "could not connect to " + where,
                              link_to(here, moved.id).failure});
    }
    co_return answer({{"node", here.config.node.name},
                      {"cluster", here.core.core().durable().cluster},
                      {"dry_run", dry_run},
                      {"text", dry_run ? "would connect to " + where
                                       : "connected to " + where +
                                             "; the primary records it in the list of members"}});
}

// For --if-needed: the answer of a member. Nothing if it has to join, or if only the leader can say
// so: a node that was removed while offline still lists itself, but has no leader and no links.
task<std::optional<json>> joined_before(node_parts& here, json args, node_role role) {
    const member* own = here.is_member() ? here.state()->find(here.id()) : nullptr;
    if (own == nullptr || own->leaving || own->role != role || here.joining.under_way())
        co_return std::nullopt;
    const std::string address = args.value("address", std::string());
    const auto there = co_await identify_member_at(here, address);
    const auto confirmed = [&] { return here.leader() != 0 || link_to(here, *there).ok; };
    const std::string cluster = here.state()->cluster;
    if (!there && here.leader() == 0) co_return std::nullopt;
    if (!there)
        co_return refuse(
            {there.error().code,
             fmt::format("this node is a member of cluster \"{}\", and {} is not known to be one",
                         cluster, address),
             there.error().message,
             "Check the address. To join another cluster, first run \"replctl node leave\"."});
    const bool member_still =
        co_await here.changes.until(confirmed, platform::boot_now() + member_limit);
    if (!member_still || !here.is_member()) co_return std::nullopt;
    json reply = already_done({{"node", here.config.node.name}, {"cluster", cluster}},
                              fmt::format("node \"{}\" is already a member of cluster \"{}\"",
                                          here.config.node.name, cluster));
    const auto upstream = args.value("upstream", std::string());
    const auto wanted = upstream_called(*here.state(), upstream);
    if (!upstream.empty() && (!wanted || *wanted != here.state()->find(here.id())->upstream))
        reply["notices"].push_back(fmt::format(
            "its upstream is not {0}; to change it, run \"replctl standby follow --upstream {0}\"",
            upstream));
    co_return reply;
}

// Who looks at the cluster next does not find the node joining.
task<json> join_and_tell(node_parts& here, command_call call, node_role role) {
    if (here.is_member()) {
        const std::string address = call.args.value("address", std::string());
        const bool dry_run = call.args.value("dry_run", false);
        const auto moved = co_await find_moved_member(here, address);
        if (moved) co_return co_await reconnect(here, *moved, address, dry_run);
    }
    if (call.args.value("if_needed", false)) {
        auto done = co_await joined_before(here, call.args, role);
        if (done) co_return std::move(*done);
        if (call.args.contains("token_error"))
            co_return refuse({errc::usage, call.args.value("token_error", std::string())});
    }
    json reply = co_await join_as(here, std::move(call), role);
    publish_status(here);
    co_return reply;
}

}  // namespace

task<json> api_join(node_parts& here, command_call call) {
    return join_and_tell(here, std::move(call), node_role::data);
}

task<json> api_join_witness(node_parts& here, command_call call) {
    return join_and_tell(here, std::move(call), node_role::witness);
}

}  // namespace repld
