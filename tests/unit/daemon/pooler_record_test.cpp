#include "features/poolers/pooler_record.hpp"

#include "catch.hpp"
#include "features/poolers/pooler.hpp"

using namespace repld;

TEST_CASE("the record of paused poolers is read as it was written") {
    const pooler_record record{
        18'000'000'000'000'000'001U,
        {{"host=/run port=6432 password='a \"b\"'", {"app", "sh\"op"}}, {"host=10.0.0.7", {"x"}}}};
    const auto read = decode_pooler_record(encode(record));
    REQUIRE(read.has_value());
    CHECK(*read == record);
    CHECK(read->has("host=10.0.0.7", "x"));
    CHECK_FALSE(read->has("host=10.0.0.7", "app"));
    for (const char* text : {"", "{", "{}", R"({"operation":1,"held":[{"console":7}]})"})
        CHECK_FALSE(decode_pooler_record(text).has_value());
}

TEST_CASE("entries of one console are resumed together") {
    pooler_record record;
    record.add({"host=a", {"app"}});
    record.add({"host=b", {"app"}});
    record.add({"host=a", {"shop", "app"}});
    const std::vector<held_databases> together = {{"host=a", {"app", "shop"}}, {"host=b", {"app"}}};
    CHECK(record.held == together);
    // The record of an earlier daemon has them apart.
    const auto read = decode_pooler_record(
        R"({"operation":1,"held":[{"console":"host=a","databases":["app"]},)"
        R"({"console":"host=b","databases":["app"]},{"console":"host=a","databases":["shop"]}]})");
    REQUIRE(read.has_value());
    CHECK(read->held == together);
}

TEST_CASE("a route that fails holds up neither RESUME nor another pooler") {
    const boot_time now{std::chrono::seconds(100)};
    const boot_time again = now + std::chrono::seconds(1);
    pooler_failures failures;
    CHECK(failures.add(pooler_step::route, "host=a", "exit code 1", again));
    CHECK_FALSE(failures.may_try(pooler_step::route, "host=a", now));
    CHECK(failures.may_try(pooler_step::resume, "host=a", now));
    CHECK(failures.may_try(pooler_step::route, "host=b", now));
    CHECK(failures.may_try(pooler_step::route, "host=a", again));
    // The same reason is told once.
    CHECK_FALSE(failures.add(pooler_step::route, "host=a", "exit code 1", again));
    CHECK(failures.add(pooler_step::route, "host=a", "exit code 2", again));
    failures.end(pooler_step::resume, "host=a");
    CHECK_FALSE(failures.may_try(pooler_step::route, "host=a", now));
    failures.end(pooler_step::route, "host=a");
    CHECK(failures.may_try(pooler_step::route, "host=a", now));
}

TEST_CASE("while clients wait, a pooler that is down is led to the primary only when it is late") {
    CHECK(may_route({.writable = true}));
    CHECK_FALSE(may_route({.writable = false}));
    CHECK(may_route({.writable = false, .waiting = true, .ready = true}));
    CHECK_FALSE(may_route({.writable = true, .waiting = true}));
    // The one whose clients wait may never come back.
    CHECK(may_route({.writable = true, .waiting = true, .late = true}));
    CHECK_FALSE(may_route({.writable = false, .waiting = true, .late = true}));
    CHECK_FALSE(may_route({.writable = true, .waiting = true, .ready = true, .ending = true}));
}

TEST_CASE("poolers are resumed when a primary takes writes and the switchover is over") {
    const release_view over{.writable = true, .told = true};
    CHECK(may_release(over));
    const auto with = [&](auto change) {
        release_view v = over;
        change(v);
        return may_release(v);
    };
    CHECK_FALSE(with([](release_view& v) { v.writable = false; }));
    CHECK_FALSE(with([](release_view& v) { v.switching = true; }));
    CHECK_FALSE(with([](release_view& v) { v.routed = false; }));
    // Asked to pause before it has heard of the switchover.
    CHECK_FALSE(with([](release_view& v) { v.told = false; }));
}

TEST_CASE("poolers are resumed in the end, whatever this node has missed") {
    CHECK(may_release({.writable = true, .routed = false, .told = false, .late = true}));
    CHECK_FALSE(may_release({.writable = false, .late = true}));
    CHECK_FALSE(may_release({.writable = true, .switching = true, .late = true}));
    // Cut off in the middle: the switchover of its last news never ends.
    CHECK(may_release({.switching = true, .late = true, .hopeless = true}));
}

TEST_CASE("a daemon that ends resumes its poolers, also in the middle of a switchover") {
    CHECK_FALSE(may_release({.switching = true, .told = true}));
    CHECK(may_release({.switching = true, .told = true, .ending = true}));
    CHECK(may_release({.writable = false, .routed = false, .ending = true}));
}

TEST_CASE("a route command gets the address of the primary, and nothing that a shell would run") {
    const primary_address to{"10.0.0.12", "5432", "n2"};
    const auto line = route_line("echo \"* = host=%h port=%p\" >f # %n 100%%", to);
    REQUIRE(line.has_value());
    CHECK(*line == "echo \"* = host=10.0.0.12 port=5432\" >f # n2 100%");
    CHECK(route_line("%h", {"fe80::1", "5432", "n2"}).has_value());
    for (const char* host : {"", "a b", "$(id)", "a;b", "a'b", "a\nb"})
        CHECK_FALSE(route_line("%h", {host, "5432", "n2"}).has_value());
}

TEST_CASE("only databases that have left another node count as moved") {
    using databases = std::vector<postgres::pooled_database>;
    const databases before{{"app", false, "n1", "5432"}, {"pinned", false, "n1", "5432"}};
    const databases after{{"app", false, "10.0.0.12", "5432"},
                          {"pinned", false, "n1", "5432"},
                          {"new", false, "10.0.0.12", "5432"}};
    const databases moved{after.front()};
    CHECK(moved_databases(before, after, true, {}) == moved);
    CHECK(moved_databases(before, after, false, {{"10.0.0.11", "5432", "n1"}}) == moved);
    // The first route of a daemon may only spell the primary's address differently.
    CHECK(moved_databases(before, after, false, {{"10.0.0.13", "5432", "n3"}}).empty());
    CHECK(moved_databases(before, after, false, {{"n1", "5433", "n3"}}).empty());
}
