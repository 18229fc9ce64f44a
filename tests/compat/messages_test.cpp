// Daemons of both versions in one cluster: messages of the released one are understood, and
// today's have everything that it looks for.
#include <map>
#include <set>

#include "api/dissolve.hpp"
#include "api/doctor.hpp"
#include "api/events.hpp"
#include "api/failover.hpp"
#include "api/join.hpp"
#include "api/lost.hpp"
#include "api/member_attributes.hpp"
#include "api/membership.hpp"
#include "api/operations.hpp"
#include "api/parameters.hpp"
#include "api/poolers.hpp"
#include "api/rejoin.hpp"
#include "api/restart.hpp"
#include "api/secrets.hpp"
#include "api/server_facts.hpp"
#include "api/slots.hpp"
#include "api/status.hpp"
#include "api/switchover.hpp"
#include "api/upgrade.hpp"
#include "core/previous_release.hpp"
#include "core/settings.hpp"
#include "net/envelope.hpp"
#include "net/hello.hpp"
#include "node/event_message.hpp"
#include "node/status_board.hpp"
#include "protocol/message_codec.hpp"
#include "protocol/state_codec.hpp"
#include "released.hpp"

using namespace repld;
using nlohmann::json;

namespace {

// The same value as it is written now; why not, if it is not understood.
json said_again(const json& body) {
    if (body.contains("register")) {
        const auto read = protocol::decode_message(body["register"]);
        if (!read) return read.error().detail;
        return json::parse(protocol::encode_message(read->from, read->body));
    }
    if (body.contains("status")) {
        const auto read = decode_status(body["status"]);
        return read ? json{{"status", encode(*read)}} : json("a status that is not understood");
    }
    if (body.contains("event")) return {{"event", encode_event(decode_event(1, body["event"]))}};
    return body;
}

// The previous release adds a new member to `consecutive` later; this one lists all at once.
json with_all_consecutive(json value) {
    if (value.contains("consecutive")) {
        value["consecutive"] = json::array();
        for (const json& each : value.at("members")) value["consecutive"].push_back(each.at("id"));
    } else if (value.is_object()) {
        for (json& each : value) each = with_all_consecutive(each);
    }
    return value;
}

template <class Request>
json asked_again(const json& arguments) {
    const auto read = api::decode<Request>(arguments, api::strictness::strict);
    return read ? api::encode(*read) : json(read.error().detail);
}

template <class... Request>
std::map<std::string, json (*)(const json&)> request_readers() {
    return {{Request::command.name, asked_again<Request>}...};
}

}  // namespace

TEST_CASE("compat: every message between daemons is understood, and said as before") {
    const std::string name = GENERATE(from_range(testing::released_files("messages.json")));
    INFO(name);
    std::set<std::string> kinds;
    for (const json& frame : testing::released_json(name)) {
        INFO(frame.dump());
        const auto read = net::decode_envelope(frame.dump());
        REQUIRE(read);
        CHECK(testing::lost(frame, json::parse(net::encode_envelope(*read))).empty());
        if (read->type == net::envelope_type::hello) {
            const auto who = net::decode_hello(read->body);
            REQUIRE(who);
            CHECK(testing::lost(read->body, net::encode_hello(*who)).empty());
        }
        if (read->type != net::envelope_type::message) continue;
        CHECK_THAT(testing::lost(with_all_consecutive(read->body), said_again(read->body)),
                   Catch::Equals(""));
        kinds.insert(read->body.contains("register")
                         ? read->body["register"]["kind"].get<std::string>()
                         : read->body.begin().key());
    }
    CHECK(kinds.size() >= 14);
}

TEST_CASE("compat: every request between daemons is understood, and asked as before") {
    using namespace api;
    const auto readers = request_readers<
        cleanup_request, diff_request, lost_list_request, pause_request, restart_request,
        current_password_request, show_request, slots_request, daemon_status_request,
        join_begin_request, join_finish_request, last_failover_request, lost_file_request,
        lost_lookup_request, row_versions_request, clock_request, configuration_request,
        connections_request, node_report_request, drain_request, node_explanation_request,
        leave_request, next_start_request, host_operation_request, rejoin_request, upstream_request,
        own_status_request, pause_poolers_request, prepare_poolers_request, resume_poolers_request,
        server_facts_request, final_slots_request, sync_slots_request, restart_standby_request,
        switchover_request, unsent_wal_request, upgrade_facts_request, upgrade_seed_request,
        dissolve_node_request, rotation_step_request>();
    const std::string name = GENERATE(from_range(testing::released_files("requests.json")));
    const json requests = testing::released_json(name);
    for (const auto& [command, recorded] : requests.items()) {
        INFO(name << ": " << command);
        REQUIRE(readers.contains(command));
        json arguments = recorded["args"];
        if (command == "upgrade facts") arguments.erase("extensions");  // also sent with versions
        for (const char* common : {"by", "forwarded"}) arguments.erase(common);
        CHECK_THAT(testing::lost(arguments, readers.at(command)(arguments)), Catch::Equals(""));
    }
}

TEST_CASE("compat: the list of the previous release's settings is complete") {
    const json known =
        testing::released_json(GENERATE(from_range(testing::released_files("settings.json"))));
    CHECK(known.size() == previous_release::settings.size());
    for (const std::string_view key : previous_release::settings) CHECK(known.contains(key));
}

TEST_CASE("compat: of an event that another version tells, what can be read is kept") {
    const auto event = decode_event(
        3, {{"event", "fence"}, {"details", 7}, {"successful", "no"}, {"evidence", "{}"}});
    CHECK(event.node == 3);
    CHECK(event.event == "fence");
    CHECK(event.details.empty());
    CHECK(event.successful);
    CHECK(event.evidence == "{}");
    CHECK_FALSE(decode_event(3, {{"successful", false}}).successful);
}

TEST_CASE("compat: an unknown name spoils only its own field") {
    using namespace api;
    const json report{{"copies", {{"a", "future"}, {"b", "ready"}}}};
    CHECK(encode(decode<sync_slots_response>(report)->copies) ==
          json{{"a", "unknown"}, {"b", "ready"}});
    CHECK_FALSE(decode<sync_slots_response>(report, strictness::strict));
    CHECK(
        decode<diff_response>({{"fitness", {{"a", "future"}, {"b", "unfit"}}}})->verdicts.size() ==
        1);
    CHECK(decode<std::vector<fitness>>(json::array({"future", "fit"})));

    json status = api::encode(node_status{});
    status["role"] = "future";
    CHECK(decode_status(status));

    envelope sender;
    sender.from = 1;
    grant_answer grant;
    grant.fit = fitness::unfit;
    std::string sent = protocol::encode_message(sender, grant);
    sent.insert(sent.find("unfit"), "future_");
    CHECK(protocol::decode_message(json::parse(sent)["register"]));
}

TEST_CASE("compat: an unknown name does not pass for good news") {
    using namespace api;
    CHECK(decode<finding>({{"verdict", "future"}})->is == finding::verdict::blocked);
    CHECK(decode<difference>({{"impact", "future"}})->is == difference::impact::problem);
    CHECK(decode<lost_group>({{"omitted", "future"}})->omitted);
}

TEST_CASE("an event that a former leader passes on keeps the node that told it") {
    schema::event_row event;
    event.node = 3;
    event.event = "fence";
    CHECK(decode_event(1, encode_event(event)).node == 3);
}

// A released daemon refuses a message with a setting that it does not know.
TEST_CASE("compat: only settings that the released commit knows are sent by default") {
    const json known =
        testing::released_json(GENERATE(from_range(testing::released_files("settings.json"))));
    std::string text;
    protocol::append_json(text, cluster_settings{});
    const json sent = json::parse(text);
    for (const auto& [key, value] : sent.items()) {
        INFO(key);
        REQUIRE(known.contains(key));
        CHECK(known[key] == value);
    }
    cluster_settings all;
    for (const auto& [key, value] : known.items()) {
        INFO(key);
        CHECK(with_setting(all, key, value.get<std::string>()));
    }
}
