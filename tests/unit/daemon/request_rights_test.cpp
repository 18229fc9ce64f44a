#include "node/commands/request_rights.hpp"

#include "api/failover.hpp"
#include "api/join.hpp"
#include "api/operations.hpp"
#include "api/secrets.hpp"
#include "api/settings.hpp"
#include "api/status.hpp"
#include "api/switchover.hpp"
#include "catch.hpp"
#include "features/remote/remote_policy.hpp"

using namespace repld;

namespace {

using channel = net::request_origin::channel;

cluster_state with_member(node_id id, nonce identity) {
    cluster_state s;
    member m;
    m.id = id;
    m.identity = identity;
    s.members = {m};
    return s;
}

net::request_origin peer(node_id id, nonce identity) {
    return {.from = channel::peer, .node = id, .identity = identity};
}

const api::command_spec* find_command(const std::string& name) {
    for (const api::command_spec* spec : {
             &api::settings_request::command,
             &api::pause_request::command,
             &api::leave_request::command,
             &api::switchover_request::command,
             &api::unsent_wal_request::command,
             &api::join_begin_request::command,
             &api::join_finish_request::command,
             &api::join_cancel_request::command,
             &api::password_request::command,
             &api::rotation_step_request::command,
             &api::current_password_request::command,
             &api::show_request::command,
             &api::daemon_status_request::command,
             &api::own_status_request::command,
         })
        if (spec->name == name) return spec;
    return nullptr;
}

bool may_ask(const net::request_origin& origin, const std::string& name,
             const cluster_state* known) {
    const api::command_spec* spec = find_command(name);
    REQUIRE(spec != nullptr);
    return repld::may_ask(origin, *spec, known);
}

}  // namespace

TEST_CASE("only members change anything, whoever else has the key") {
    const cluster_state known = with_member(2, 22);
    const std::string change = GENERATE(as<std::string>{}, "cluster pause", "cluster settings",
                                        "node leave", "standby switchover", "cluster password",
                                        "node secrets", "unsent wal", "own status");
    CHECK(may_ask(peer(2, 22), change, &known));
    CHECK_FALSE(may_ask(peer(3, 33), change, &known));  // left, or never was one
    CHECK_FALSE(may_ask(peer(2, 33), change, &known));  // replaced
    CHECK_FALSE(may_ask({.from = channel::client}, change, &known));
    for (const char* harmless : {"cluster show", "join.begin", "join.finish"})
        CHECK(may_ask(peer(3, 33), harmless, &known));
}

TEST_CASE("the bearer of a token joins and does nothing else") {
    const net::request_origin bearer{.from = channel::client, .psk_identity = "join:1a2b3c4d"};
    CHECK(may_ask(bearer, "join.begin", nullptr));
    CHECK(may_ask(bearer, "join.cancel", nullptr));
    for (const char* more : {"cluster show", "cluster pause", "daemon status", "cluster secrets"})
        CHECK_FALSE(may_ask(bearer, more, nullptr));
}

TEST_CASE("a join token survives a dry run, and no request that admits a host") {
    const json trial = {{"dry_run", true}};
    CHECK_FALSE(takes_token(*find_command("join.begin"), trial));
    CHECK(takes_token(*find_command("join.begin"), json::object()));
    CHECK(takes_token(*find_command("join.finish"), trial));
    CHECK(takes_token(*find_command("join.cancel"), trial));
}

TEST_CASE("what daemons ask each other for is nothing for the local socket") {
    const net::request_origin person{.from = channel::local};
    CHECK(may_ask(person, "cluster pause", nullptr));
    for (const char* theirs :
         {"join.finish", "unsent wal", "cluster secrets", "node secrets", "own status"})
        CHECK_FALSE(may_ask(person, theirs, nullptr));
}

TEST_CASE("a remote request has only listed arguments, and a witness only reads") {
    const json none = json::object();
    for (const char* command : {"node status", "node check"})
        CHECK_FALSE(refuse_remote(command, none, node_role::witness));
    for (const char* command : {"node service", "node rejoin", "standby clone", "node sync"}) {
        CHECK_FALSE(refuse_remote(command, {{"dry_run", true}}, node_role::data));
        CHECK(refuse_remote(command, {{"dry_run", true}}, node_role::witness));
    }
    for (const char* key : {"command", "tablespaces", "by_links", "by", "of_a_later_version"})
        CHECK(refuse_remote("standby clone", {{key, "x"}}, node_role::data));
    for (const char* command : {"node join", "cluster restore", "cluster hba", "on node"})
        CHECK(refuse_remote(command, none, node_role::data));
}

TEST_CASE("advice from another node says where to run its command") {
    const auto hint = [](const char* text) {
        return name_node_in_reply({{"error", {{"hint", text}}}}, "n2")["error"]["hint"];
    };
    CHECK(hint(R"(This node is full. Run "replctl standby clone --discard".)") ==
          R"(Node "n2" is full. Run "replctl standby clone --discard" on "n2".)");
    for (const char* text : {R"(Run "replctl node rejoin" on "n3".)", R"("replctl cluster show")",
                             R"("replctl standby clone --command "x"" on "n2")"})
        CHECK(hint(text) == text);
}
