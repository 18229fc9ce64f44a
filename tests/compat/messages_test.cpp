// Daemons of both versions in one cluster: messages of the released one are understood, and
// today's have everything that it looks for.
#include <set>

#include "core/settings.hpp"
#include "net/envelope.hpp"
#include "net/hello.hpp"
#include "protocol/message_codec.hpp"
#include "protocol/state_codec.hpp"
#include "released.hpp"
#include "services/event_message.hpp"
#include "status/status_board.hpp"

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
        CHECK(testing::lost(read->body, said_again(read->body)).empty());
        kinds.insert(read->body.contains("register")
                         ? read->body["register"]["kind"].get<std::string>()
                         : read->body.begin().key());
    }
    CHECK(kinds.size() >= 14);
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
