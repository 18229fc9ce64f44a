#include "net/hello.hpp"

#include "catch.hpp"

using namespace repld;
using namespace repld::net;

namespace {

hello sample() {
    hello h;
    h.cluster = "main";
    h.system_identifier = "7300000000000000001";
    h.node = 3;
    h.node_name = "n3";
    h.identity = 18446744073709551615ULL;
    h.boot = 9007199254740993ULL;  // more than a double can hold
    h.machine_id = "0123456789abcdef";
    h.advertise = "10.0.0.3:7432";
    h.program_version = "1.0";
    return h;
}

}  // namespace

TEST_CASE("a hello survives the way through JSON text") {
    const auto got = decode_hello(json::parse(encode_hello(sample()).dump()));
    REQUIRE(got);
    CHECK(encode_hello(*got) == encode_hello(sample()));
    CHECK(got->identity == sample().identity);
    CHECK(got->boot == sample().boot);
}

TEST_CASE("a hello without one of its fields is refused, whichever it is") {
    const auto whole = json::parse(encode_hello(sample()).dump());
    REQUIRE(decode_hello(whole));
    for (const auto& [key, value] : whole.items()) {
        auto lacking = whole;
        lacking.erase(key);
        const bool later = key == "protocol_oldest" || key == "knows_upgrades" ||
                           key == "asks_for_status" || key == "quiet_seconds" ||
                           key == "knows_placement";
        CHECK(decode_hello(lacking).has_value() == later);
        auto wrong = whole;
        wrong[key] = json::array();
        CHECK_FALSE(decode_hello(wrong));
    }
}

TEST_CASE("both ends find how long their link may be quiet") {
    const auto read = [](std::uint16_t seconds) {
        hello h = sample();
        h.quiet_seconds = seconds;
        return *decode_hello(json::parse(encode_hello(h).dump()));
    };
    const hello usual = read(0);
    const hello shared = read(30);
    CHECK(quiet_time(usual, usual) == duration::zero());
    CHECK(quiet_time(usual, shared) == std::chrono::seconds(30));
    CHECK(quiet_time(shared, usual) == std::chrono::seconds(30));
}

TEST_CASE("values that cannot be meant are refused") {
    auto body = json::parse(encode_hello(sample()).dump());
    REQUIRE(decode_hello(body));
    SECTION("not an object") {
        body = "hello";
    }
    SECTION("boot is no number") {
        body["boot"] = "12x";
    }
    SECTION("boot is empty") {
        body["boot"] = "";
    }
    SECTION("identity has more than 64 bits") {
        body["identity"] = "18446744073709551616";
    }
    SECTION("node id is negative") {
        body["node_id"] = -1;
    }
    SECTION("node id has more than 32 bits") {
        body["node_id"] = 4294967296ULL;
    }
    SECTION("text is endless") {
        body["cluster"] = std::string(2000, 'x');
    }
    SECTION("a client has a node id") {
        body["client"] = true;
    }
    CHECK_FALSE(decode_hello(body));
}

TEST_CASE("two programs speak the newest version that both know") {
    const auto common = [](int a_oldest, int a, int b_oldest, int b) {
        hello one = sample();
        one.protocol = a;
        one.protocol_oldest = a_oldest;
        hello two = sample();
        two.protocol = b;
        two.protocol_oldest = b_oldest;
        CHECK(common_protocol(one, two) == common_protocol(two, one));
        return common_protocol(one, two).value_or(0);
    };
    CHECK(common(1, 1, 1, 1) == 1);
    CHECK(common(1, 1, 1, 2) == 1);
    CHECK(common(1, 3, 2, 5) == 3);
    CHECK(common(1, 1, 2, 3) == 0);
}
