// The path of a typed request: codec, command table and dispatcher.
#include "node/commands/dispatch.hpp"

#include "api/membership.hpp"
#include "api/settings.hpp"
#include "api/switchover.hpp"
#include "catch.hpp"
#include "fake_services.hpp"
#include "operations/membership/members.hpp"
#include "operations/membership/settings.hpp"

using namespace repld;

namespace {

struct dispatch_fixture : test::fake_node {
    dispatch_fixture() {
        config.node.name = "n1";
        cluster.seen.writable = true;
        peers.statuses[1].id = 1;
        add_settings_command(table, services);
        add_member_commands(table, services);
    }

    static task<void> store(task<json> pending, json& into) { into = co_await std::move(pending); }
    json ask_as(const net::request_origin& origin, const std::string& command, json arguments) {
        json request = {{"command", command}, {"args", std::move(arguments)}};
        json reply;
        run(store(commands.answer(std::move(request), origin, {}), reply));
        return reply;
    }
    json ask(const std::string& command, json arguments) {
        return ask_as({.from = net::request_origin::channel::local}, command, std::move(arguments));
    }

    command_table table;
    dispatcher commands{table, services, [](const std::string&, const member*) { return false; }};
};

}  // namespace

TEST_CASE("codec: optional keys are absent, and empty optionals of other keys are null") {
    CHECK(api::encode(api::settings_request{}) == json::object());
    CHECK(api::encode(api::leave_request{.node = "n2"}) ==
          json{{"node", "n2"}, {"role", ""}, {"force", false}, {"dry_run", false}});
    CHECK(api::encode(std::optional<int>()).is_null());
    CHECK(api::encode(api::finding{cause_id::disk, api::finding::verdict::good,
                                   "fine"})["verdict"] == "ok");
}

TEST_CASE("codec: a response of another version is read as far as it fits") {
    const json body = {{"to", "n2"}, {"dry_run", "yes"}, {"later", 1}, {"interrupted_ms", 250}};
    const auto response = api::decode<api::switchover_response>(body);
    REQUIRE(response);
    CHECK(response->to == "n2");
    CHECK_FALSE(response->dry_run);
    CHECK(response->interrupted == std::chrono::milliseconds(250));
    CHECK_FALSE(api::decode<api::switchover_response>(body, api::strictness::strict));
}

TEST_CASE("codec: what is passed on keeps the keys of a newer version") {
    json arguments = {{"node", ""}, {"later", 1}};
    api::apply_changes(arguments, api::encode(api::leave_request{}),
                       api::encode(api::leave_request{.node = "n2"}));
    CHECK(arguments == json{{"node", "n2"}, {"later", 1}});

    json body = {
        {"exit_code", 0}, {"notices", {"one"}}, {"result", {{"node", "n2"}, {"later", 1}}}};
    auto reply = api::decode_reply<api::leave_response>(body);
    CHECK(reply.succeeded());
    reply.notices.emplace_back("two");
    body["notices"].push_back("two");
    CHECK(api::encode_reply(reply) == body);
}

TEST_CASE("codec: a refusal differs from no answer") {
    const error why{errc::unreachable, "no link"};
    const auto refused = api::decode_reply<api::no_fields>(api::encode_failure(why));
    const auto silent = api::decode_reply<api::no_fields>(why);
    CHECK(refused.answered);
    CHECK_FALSE(silent.answered);
    CHECK(refused.exit_code == 3);
    CHECK(silent.exit_code == 3);
    CHECK_FALSE(api::decode_reply<api::no_fields>(json("nonsense")).succeeded());
}

TEST_CASE("dispatch: an argument of the wrong type is a usage error, and changes nothing") {
    dispatch_fixture f;
    const json arguments = GENERATE(json{{"node", "n2"}, {"votes", "off"}, {"dry_run", "yes"}},
                                    json{{"node", 2}, {"votes", "off"}}, json::array({1}));
    const json reply = f.ask("node voter", arguments);
    CHECK(reply["exit_code"] == 1);
    CHECK(reply["error"]["message"] == "invalid arguments for \"node voter\"");
    CHECK(f.cluster.requests.empty());
}

TEST_CASE("dispatch: a follower forwards changes, and answers reads and bad requests itself") {
    dispatch_fixture f;
    f.cluster.seen.leader = 2;
    f.peers.answer<api::settings_request>(2, api::settings_response{});
    CHECK(f.ask("cluster settings", json::object())["exit_code"] == 0);
    CHECK(f.ask("node voter", {{"node", "n2"}, {"votes", "perhaps"}})["exit_code"] == 1);
    CHECK(f.peers.calls.empty());
    CHECK(f.ask("cluster settings", {{"key", "strict"}, {"value", "off"}})["exit_code"] == 0);
    CHECK(f.peers.calls == decltype(f.peers.calls){{2, "cluster settings"}});
    CHECK(f.cluster.requests.empty());
}

TEST_CASE("dispatch: the daemon names the operator, whatever the request says") {
    dispatch_fixture f;
    request_context seen;
    f.table.add<api::leave_request>([&](const api::leave_request&, const request_context& call) {
        seen = call;
        return api::leave_response{};
    });
    f.ask("node leave", {{"by", "somebody else"}, {"forwarded", true}});
    CHECK(seen.by == "root@n1");
    CHECK_FALSE(seen.forwarded);
}

TEST_CASE("dispatch: a client with the key cannot change anything") {
    dispatch_fixture f;
    const json reply = f.ask_as({.from = net::request_origin::channel::client}, "node voter",
                                {{"node", "n2"}, {"votes", "off"}});
    CHECK(reply["exit_code"] == 2);
    CHECK(f.cluster.requests.empty());
}
