// Links between meshes on the loopback interface: how they come up, end and come again.
#include "catch.hpp"
#include "net_fixture.hpp"

using namespace repld;
using namespace repld::net;
using namespace repld::net::test;

namespace {

bool both_linked(const test_node& a, const test_node& b) {
    return a.linked_to(b.chosen.id) && b.linked_to(a.chosen.id);
}

}  // namespace

TEST_CASE("two meshes that dial each other have one link and talk both ways") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    test_node b(loop, {.id = 2});
    CHECK_FALSE(a.mesh->send(2, "nobody there"));
    a.set_peers({&b});
    b.set_peers({&a});
    REQUIRE(loop.until([&] { return both_linked(a, b); }));
    for (int i = 0; i < 100; ++i) {
        REQUIRE(a.mesh->send(2, i));
        REQUIRE(b.mesh->send(1, -i));
    }
    REQUIRE(loop.until([&] { return a.messages.size() == 100 && b.messages.size() == 100; }));
    for (int i = 0; i < 100; ++i) {
        CHECK(b.messages[static_cast<std::size_t>(i)] == std::pair<node_id, json>(1, i));
        CHECK(a.messages[static_cast<std::size_t>(i)] == std::pair<node_id, json>(2, -i));
    }
    loop.run_for(400ms);
    // The lower id has dialed, the higher one has waited and found the link.
    CHECK(a.admitted.size() == 1);
    CHECK(b.admitted.size() == 1);
    CHECK(a.changes == std::vector<std::pair<node_id, bool>>{{2, true}});
    CHECK(b.changes == std::vector<std::pair<node_id, bool>>{{1, true}});
    const auto status = a.mesh->links();
    REQUIRE(status.size() == 1);
    CHECK(status[0].remote.node_name == "n2");
    CHECK(status[0].last_failure.empty());
    a.mesh->stop();
    b.mesh->stop();
    CHECK(loop.drains());
}

TEST_CASE("simultaneous dials leave one link and lose no message") {
    event_loop loop;
    mesh_settings at_once;
    at_once.first_dial_delay = 0ms;
    for (int round = 0; round < 10; ++round) {
        test_node a(loop, {.id = 1, .settings = at_once});
        test_node b(loop, {.id = 2, .settings = at_once});
        a.set_peers({&b});
        b.set_peers({&a});
        REQUIRE(loop.until([&] { return both_linked(a, b); }));
        int sent = 0;
        for (int i = 0; i < 30; ++i) {
            REQUIRE(a.mesh->send(2, ++sent));
            REQUIRE(b.mesh->send(1, sent));
            loop.run_for(2ms);
        }
        REQUIRE(loop.until([&] { return a.messages.size() == 30 && b.messages.size() == 30; }));
        CHECK(a.changes.size() == 1);
        CHECK(b.changes.size() == 1);
        CHECK(a.logged("", log_level::warning) == 0);
        CHECK(b.logged("", log_level::warning) == 0);
    }
    CHECK(loop.drains());
}

TEST_CASE("a message that is sent as text arrives as JSON") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    test_node b(loop, {.id = 2});
    CHECK_FALSE(a.mesh->send_text(2, "[]"));
    a.set_peers({&b});
    REQUIRE(loop.until([&] { return both_linked(a, b); }));
    REQUIRE(a.mesh->send_text(2, "[3,\"four\"]"));
    REQUIRE(a.mesh->send(2, 5));
    REQUIRE(loop.until([&] { return b.messages.size() == 2; }));
    CHECK(b.messages[0].second == json::array({3, "four"}));
    CHECK(b.messages[1].second == 5);
}

TEST_CASE("one side that knows the address is enough") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    test_node b(loop, {.id = 2});
    b.set_peers({&a});
    REQUIRE(loop.until([&] { return both_linked(a, b); }));
    REQUIRE(a.mesh->send(2, "back"));
    REQUIRE(loop.until([&] { return b.messages.size() == 1; }));
}

TEST_CASE("a failed dial names the configured address, not the source of the last link") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    auto b = std::make_unique<test_node>(loop, test_node::options{.id = 2});
    a.mesh->set_peers({{.node = 2, .host = "127.0.0.2", .port = b->endpoint().port}});
    b->set_peers({&a});
    REQUIRE(loop.until([&] { return both_linked(a, *b); }));
    b.reset();
    REQUIRE(loop.until([&] { return !a.mesh->links()[0].last_failure.empty(); }));
    CHECK(a.mesh->links()[0].last_failure.find("127.0.0.2") != std::string::npos);
}

TEST_CASE("a peer that is restarted goes down, comes up, and is linked again") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    auto b = std::make_unique<test_node>(loop, test_node::options{.id = 2});
    a.set_peers({b.get()});
    REQUIRE(loop.until([&] { return a.linked_to(2); }));
    b.reset();
    REQUIRE(loop.until([&] { return !a.linked_to(2); }));
    CHECK_FALSE(a.mesh->send(2, "lost"));
    loop.run_for(300ms);
    b = std::make_unique<test_node>(loop, test_node::options{.id = 2});
    b->set_peers({&a});
    REQUIRE(loop.until([&] { return both_linked(a, *b); }));
    REQUIRE(a.changes.size() == 3);
    CHECK(a.changes[1] == std::pair<node_id, bool>(2, false));
    CHECK(a.changes[2] == std::pair<node_id, bool>(2, true));
}

TEST_CASE("a new process of a peer replaces the old one's link, which nobody has closed") {
    event_loop loop;
    event_loop frozen;
    mesh_settings patient;
    patient.idle_limit = 60s;
    test_node a(loop, {.id = 1, .settings = patient});
    test_node old(frozen, {.id = 2});
    old.set_peers({&a});
    REQUIRE(loop.until([&] {
        frozen.run_for(1ms);
        return a.linked_to(2);
    }));
    test_node fresh(loop, {.id = 2});
    fresh.set_peers({&a});
    REQUIRE(loop.until([&] { return a.changes.size() == 3; }));
    CHECK(a.changes[1] == std::pair<node_id, bool>(2, false));
    CHECK(a.changes[2] == std::pair<node_id, bool>(2, true));
    CHECK(a.mesh->links()[0].remote.boot == fresh.chosen.boot);
}

TEST_CASE("a second process of a peer is refused while the first one responds, and afterwards") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    auto original = std::make_unique<test_node>(loop, test_node::options{.id = 2});
    a.set_peers({original.get()});
    REQUIRE(loop.until([&] { return a.linked_to(2); }));
    mesh_settings eager;
    eager.redial_refused = 20ms;
    test_node copy(loop, {.id = 2, .settings = eager});
    copy.set_peers({&a});
    REQUIRE(loop.until([&] { return !a.mesh->links()[0].copies.empty(); }));
    CHECK(a.mesh->links()[0].copies == std::vector<std::string>{"127.0.0.1"});
    CHECK(a.changes.size() == 1);
    original.reset();
    REQUIRE(loop.until([&] { return !a.linked_to(2); }));
    const auto calls = a.admitted.size();
    REQUIRE(loop.until([&] { return a.admitted.size() > calls + 2; }));
    CHECK(a.changes.size() == 2);
}

TEST_CASE("the silence of a peer: pings end it, and the end of the link does not") {
    event_loop loop;
    mesh_settings quick;
    quick.idle_limit = 500ms;
    test_node a(loop, {.id = 1, .settings = quick});
    auto b = std::make_unique<test_node>(loop, test_node::options{.id = 2, .settings = quick});
    CHECK_FALSE(a.mesh->silence(2));
    a.set_peers({b.get()});
    CHECK_FALSE(a.mesh->silence(2));
    REQUIRE(loop.until([&] { return a.linked_to(2); }));
    loop.run_for(1s);
    CHECK(a.messages.empty());
    REQUIRE(a.mesh->silence(2));
    CHECK(loop.until([&] { return *a.mesh->silence(2) < 900ms; }));
    b.reset();
    REQUIRE(loop.until([&] { return !a.linked_to(2); }));
    loop.run_for(600ms);
    REQUIRE(a.mesh->silence(2));
    CHECK(*a.mesh->silence(2) >= 600ms);
}

TEST_CASE("a silent link is closed and dialed again") {
    event_loop loop;
    mesh_settings quick;
    quick.idle_limit = 300ms;
    test_node a(loop, {.id = 1, .settings = quick});
    mesh_settings slow;
    slow.idle_limit = 60s;  // says nothing for 24 s
    test_node b(loop, {.id = 2, .settings = slow});
    a.set_peers({&b});
    REQUIRE(loop.until([&] { return a.changes.size() >= 3; }));
    CHECK(a.changes[1] == std::pair<node_id, bool>(2, false));
    CHECK(a.changes[2] == std::pair<node_id, bool>(2, true));
    // With the same limit on both sides pings keep it open.
    b.mesh->set_idle_limit(300ms);
    REQUIRE(loop.until([&] { return a.linked_to(2); }));
    const auto before = a.changes.size();
    loop.run_for(1s);
    CHECK(a.changes.size() <= before + 1);
    CHECK(a.linked_to(2));
}

TEST_CASE("a link that may be quiet lives without pings") {
    event_loop loop;
    mesh_settings quick;
    quick.idle_limit = 500ms;
    const auto node = [&](node_id id, std::uint16_t quiet_seconds) {
        return test_node::options{.id = id, .settings = quick, .quiet_seconds = quiet_seconds};
    };
    test_node witness(loop, node(9, 30));
    test_node knows(loop, node(1, 0));
    witness.set_peers({&knows});
    REQUIRE(loop.until([&] { return both_linked(witness, knows); }));
    // A change of the cluster's settings leaves it at that.
    witness.mesh->set_idle_limit(510ms);
    knows.mesh->set_idle_limit(510ms);
    loop.run_for(1s);
    CHECK(knows.changes.size() == 1);
    CHECK(witness.changes.size() == 1);
    CHECK(*knows.mesh->silence(9) >= 900ms);
    CHECK(*witness.mesh->silence(1) >= 900ms);
}

// A balancer before the witness may keep a link up whose other end is gone.
TEST_CASE("a node that leads ends a link that may be quiet after three times the usual limit") {
    event_loop loop;
    mesh_settings quick;
    quick.idle_limit = 500ms;
    test_node witness(loop, {.id = 9, .settings = quick, .quiet_seconds = 30});
    test_node leader(loop, {.id = 1, .settings = quick});
    leader.set_peers({&witness});
    REQUIRE(loop.until([&] { return both_linked(witness, leader); }));
    loop.run_for(700ms);
    // The silence before its lead does not count.
    leader.mesh->set_leading(true);
    for (int beat = 0; beat < 10; ++beat) {
        loop.run_for(100ms);
        REQUIRE(leader.mesh->send(9, beat));
        REQUIRE(witness.mesh->send(1, beat));
    }
    CHECK(leader.changes.size() == 1);
    // No heartbeat is answered any more.
    REQUIRE(loop.until([&] { return leader.changes.size() == 3; }));
    CHECK(leader.changes[1] == std::pair<node_id, bool>(9, false));
    CHECK(leader.changes[2] == std::pair<node_id, bool>(9, true));
    leader.mesh->set_leading(false);
    loop.run_for(1s);
    CHECK(leader.changes.size() == 3);
}

TEST_CASE("a node that leads sends no pings between rare heartbeats to a witness") {
    event_loop loop;
    mesh_settings quick;
    quick.idle_limit = 1s;
    test_node witness(loop, {.id = 9, .settings = quick, .quiet_seconds = 30});
    test_node leader(loop, {.id = 1, .settings = quick});
    leader.set_peers({&witness});
    REQUIRE(loop.until([&] { return both_linked(witness, leader); }));
    leader.mesh->set_leading(true);
    loop.run_for(1500ms);
    REQUIRE(witness.mesh->silence(1).has_value());
    CHECK(*witness.mesh->silence(1) >= 1400ms);
}

TEST_CASE("the link to a witness that leaves may be quiet: it gets no heartbeats any more") {
    event_loop loop;
    mesh_settings quick;
    quick.idle_limit = 200ms;
    test_node witness(loop, {.id = 9, .settings = quick, .quiet_seconds = 30});
    test_node leader(loop, {.id = 1, .settings = quick});
    leader.mesh->set_peers(
        {{.node = 9, .host = "127.0.0.1", .port = witness.mesh->port(), .leaves = true}});
    REQUIRE(loop.until([&] { return both_linked(witness, leader); }));
    leader.mesh->set_leading(true);
    loop.run_for(1s);
    CHECK(leader.changes.size() == 1);
    // Later the leader does not know it any more, and it may still call.
    leader.mesh->set_peers({});
    witness.set_peers({&leader});
    REQUIRE(loop.until([&] { return both_linked(witness, leader); }));
    const auto before = leader.changes.size();
    loop.run_for(1s);
    CHECK(leader.changes.size() == before);
}

TEST_CASE("peers can be added, moved and removed at any time") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    test_node b(loop, {.id = 2});
    test_node c(loop, {.id = 3});
    a.mesh->set_peers({{.node = 2, .host = "127.0.0.1", .port = 1}});
    REQUIRE(loop.until([&] {
        return a.mesh->links()[0].last_failure.find("could not connect") != std::string::npos;
    }));
    a.set_peers({&b, &c});
    REQUIRE(loop.until([&] { return a.linked_to(2) && a.linked_to(3); }));
    a.set_peers({&c});
    CHECK_FALSE(a.linked_to(2));
    CHECK(a.linked_to(3));
    CHECK(a.mesh->links().size() == 1);
    REQUIRE(loop.until([&] { return !b.linked_to(1); }));
    a.set_peers({});
    CHECK(a.mesh->links().empty());
    a.set_peers({&b, &c});
    REQUIRE(loop.until([&] { return a.linked_to(2) && a.linked_to(3); }));
}

TEST_CASE("a mesh may be destroyed by its own callback") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    std::unique_ptr<peer_mesh> doomed;
    bool called = false;
    mesh_callbacks callbacks;
    callbacks.own_hello = [] {
        hello own;
        own.cluster = "main";
        own.node = 2;
        own.boot = 77;
        own.program_version = "1.0";
        return own;
    };
    callbacks.own_key = [] { return std::optional<psk>(test_key()); };
    callbacks.admit = [](const hello&, const link_origin&) { return result<void>{}; };
    callbacks.on_link = [&](node_id, bool, const hello&) {
        called = true;
        doomed.reset();
    };
    doomed = std::make_unique<peer_mesh>(loop.executor(), mesh_settings{}, std::move(callbacks));
    doomed->set_peers({a.endpoint()});
    REQUIRE(loop.until([&] { return called; }));
    REQUIRE(loop.until([&] { return !a.linked_to(2); }));
    a.mesh->stop();
    CHECK(loop.drains());
}

TEST_CASE("stop ends every coroutine, whenever it comes") {
    for (int after_ms = 0; after_ms < 60; after_ms += 3) {
        event_loop loop;
        test_node a(loop, {.id = 1});
        test_node b(loop, {.id = 2});
        a.set_peers({&b});
        b.mesh->set_peers({a.endpoint(), {.node = 3, .host = "192.0.2.1", .port = 7432}});
        loop.run_for(std::chrono::milliseconds(after_ms));
        a.mesh->stop();
        b.mesh->stop();
        const auto changes = a.changes.size();
        REQUIRE(loop.drains(2s));
        CHECK(a.changes.size() == changes);
        CHECK_FALSE(a.mesh->send(2, 1));
    }
}

TEST_CASE("a loop that is thrown away with everything under way leaks nothing") {
    auto loop = std::make_unique<event_loop>();
    test_node a(*loop, {.id = 1});
    test_node b(*loop, {.id = 2});
    a.set_peers({&b});
    REQUIRE(loop->until([&] { return both_linked(a, b); }));
    a.mesh.reset();
    b.mesh.reset();
    loop.reset();
    SUCCEED();
}

TEST_CASE("a port that is taken, and an address that is none, are clear errors") {
    event_loop loop;
    test_node a(loop, {.id = 1});
    peer_mesh other(loop.executor(), {}, {});
    const auto taken = other.listen("127.0.0.1", a.mesh->port());
    REQUIRE_FALSE(taken);
    CHECK(taken.error().code == errc::io);
    CHECK(taken.error().message.find(std::to_string(a.mesh->port())) != std::string::npos);
    const auto wrong = other.listen("db1.example", 7432);
    REQUIRE_FALSE(wrong);
    CHECK(wrong.error().code == errc::configuration);
    CHECK(other.port() == 0);
    CHECK(other.listen("*", 0));
    CHECK(other.port() != 0);
}
