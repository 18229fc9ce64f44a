// Links between nodes with certificates, with the key, and with both while a site moves.
#include "authority.hpp"
#include "catch.hpp"
#include "net_fixture.hpp"

using namespace repld;
using namespace repld::net;
using namespace repld::net::test;

namespace {

bool linked_by_certificates(const test_node& from, node_id to) {
    for (const auto& link : from.mesh->links())
        if (link.peer == to) return link.up && link.certified;
    return false;
}

hello client() {
    hello own;
    own.program_version = "1.0";
    return own;
}

}  // namespace

TEST_CASE("nodes without any key link by certificates") {
    event_loop loop;
    const authority site("Site CA");
    test_node a(loop, {.id = 1, .certificate = site.make(), .has_key = false});
    test_node b(loop, {.id = 2, .certificate = site.make(), .has_key = false});
    a.set_peers({&b});
    b.set_peers({&a});
    REQUIRE(loop.until([&] { return a.linked_to(2) && b.linked_to(1); }));
    CHECK(linked_by_certificates(a, 2));
    CHECK(linked_by_certificates(b, 1));
    REQUIRE(a.admitted.size() + b.admitted.size() > 0);
    for (const auto& origin : a.admitted) CHECK(origin.shown);
}

TEST_CASE("a node with a certificate and the key links to one that has only the key") {
    event_loop loop;
    const authority site("Site CA");
    const bool certified_dials = GENERATE(true, false);
    test_node a(loop, {.id = 1, .certificate = site.make()});
    test_node b(loop, {.id = 2});
    if (certified_dials)
        a.set_peers({&b});
    else
        b.set_peers({&a});
    // Well before the pause after a refusal.
    REQUIRE(loop.until([&] { return a.linked_to(2) && b.linked_to(1); }, 2s));
    CHECK_FALSE(linked_by_certificates(a, 2));
}

TEST_CASE("where certificates are refused the key goes on, and the cause is told") {
    event_loop loop;
    const authority site("Site CA");
    const authority other("Other CA");
    test_node a(loop, {.id = 1, .certificate = site.make()});
    test_node b(loop, {.id = 2, .certificate = other.make({.names = "DNS:n1"}, site.pem())});
    b.set_peers({&a});
    REQUIRE(loop.until([&] { return a.linked_to(2) && b.linked_to(1); }, 2s));
    CHECK(a.logged("The certificate of n1 is not signed by any CA in \"/site/ca.crt\"",
                   log_level::warning) == 1);
    CHECK_FALSE(linked_by_certificates(a, 2));
}

TEST_CASE("a renewed certificate counts for new connections, and no link is lost for it") {
    event_loop loop;
    const authority site("Site CA");
    test_node a(loop, {.id = 1, .certificate = site.make(), .has_key = false});
    test_node b(loop, {.id = 2, .certificate = site.make(), .has_key = false});
    a.set_peers({&b});
    REQUIRE(loop.until([&] { return a.linked_to(2); }));

    // Of a new authority: both are believed while the nodes change one after another.
    const authority next("Next CA");
    b.chosen.certificate = next.make({.names = "DNS:renewed, DNS:n1"}, site.pem());
    const auto ask = [&] {
        const credentials own{std::nullopt, site.make({}, next.pem())};
        return loop.wait(call_peer(loop.executor(), "127.0.0.1", b.mesh->port(), own, client(), "x",
                                   2s, {}, "renewed"));
    };
    const auto asked = ask();
    REQUIRE_FALSE(asked);  // nothing answers requests there: the connection was accepted
    CHECK(asked.error().message == "this endpoint does not accept requests");
    CHECK(a.linked_to(2));
    CHECK(a.changes == std::vector<std::pair<node_id, bool>>{{2, true}});
}

TEST_CASE("a certificate of no member is refused without a word, before this node names itself") {
    event_loop loop;
    const authority site("Site CA");
    const auto members_only = [](const certificate& shown) -> result<void> {
        if (shown.names("n2")) return {};
        return error{.code = errc::refused, .message = "its certificate names no member"};
    };
    test_node a(loop,
                {.id = 1, .certificate = site.make(), .has_key = false, .judge = members_only});
    const auto ask = [&](const std::string& names) {
        const credentials own{std::nullopt, site.make({.names = names})};
        return loop.wait(
            call_peer(loop.executor(), "127.0.0.1", a.mesh->port(), own, client(), "x", 2s, {}));
    };
    const auto refused = ask("DNS:n1");
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message.find("member") == std::string::npos);
    CHECK(a.admitted.empty());
    REQUIRE(loop.until([&] { return a.logged("names no member", log_level::warning) == 1; }));
    const auto admitted = ask("DNS:n1, DNS:n2");
    REQUIRE_FALSE(admitted);
    CHECK(admitted.error().message == "this endpoint does not accept requests");
}

TEST_CASE("a server with the certificate of another host is not believed") {
    event_loop loop;
    const authority site("Site CA");
    test_node a(loop, {.id = 1, .certificate = site.make({.names = "DNS:n1"}), .has_key = false});
    const credentials own{std::nullopt, site.make()};
    const auto asked = loop.wait(
        call_peer(loop.executor(), "127.0.0.1", a.mesh->port(), own, client(), "x", 2s, {}, "n7"));
    REQUIRE_FALSE(asked);
    CHECK(asked.error().code == errc::refused);
    CHECK(asked.error().detail ==
          "The certificate was issued for n1, not for node \"n7\" or \"127.0.0.1\".");
}
