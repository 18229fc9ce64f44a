// TLS with certificates of a site's own authority in place of the key, and beside it.
#include <openssl/ssl.h>

#include <thread>

#include "authority.hpp"
#include "catch.hpp"
#include "tls_pair.hpp"

using namespace repld;
using namespace repld::net;
using namespace repld::net::test;
namespace ssl = asio::ssl;

namespace {

// The error that the client of a refused certificate gets from its first read.
repld::error first_word(event_loop& loop, const handshake_pair& both) {
    char buffer[16];
    const auto read = loop.wait(both.client->read_some(buffer, sizeof buffer));
    REQUIRE_FALSE(read);
    return read.error();
}

// `own` after another member has told that it shows `theirs`.
own_certificate_ptr knowing(const own_certificate_ptr& own, const own_certificate_ptr& theirs) {
    const auto next = std::make_shared<own_certificate>(*own);
    next->met[2] = {theirs->shown.fingerprint(), theirs->shown.begin_time()};
    return next;
}

constexpr std::chrono::seconds long_ago = -24h;

}  // namespace

TEST_CASE("two ends with certificates of one authority talk, and know each other's names") {
    event_loop loop;
    const authority site("Site CA");
    const auto both =
        shake_hands(loop, site.make({.names = "DNS:n1, DNS:client"}), only(test_key()),
                    site.make({.names = "DNS:n1, DNS:server", .usage = ""}));
    REQUIRE(both->client_done->has_value());
    REQUIRE(both->server_done->has_value());
    REQUIRE(both->client->shown());
    REQUIRE(both->server->shown());
    CHECK(both->client->shown()->names("server"));
    CHECK(both->server->shown()->names("client"));
    CHECK(both->server->psk_identity().empty());
    const std::string text = "hello";
    REQUIRE(loop.wait(both->client->write_some(text.data(), text.size())));
    char buffer[16];
    const auto read = loop.wait(both->server->read_some(buffer, sizeof buffer));
    REQUIRE(read);
    CHECK(std::string(buffer, *read) == text);
}

TEST_CASE("a server with a certificate goes on taking the key, and then shows none") {
    event_loop loop;
    const authority site("Site CA");
    const auto both = shake_hands(loop, test_key(), only(test_key()), site.make());
    REQUIRE(both->client_done->has_value());
    REQUIRE(both->server_done->has_value());
    CHECK_FALSE(both->server->shown());
    CHECK_FALSE(both->client->shown());
    CHECK(both->server->psk_identity() == test_key().identity);
}

TEST_CASE("a wrong key is refused although there is a certificate, and named") {
    event_loop loop;
    const authority site("Site CA");
    const auto both = shake_hands(loop, test_key('a'), only(test_key('b')), site.make());
    REQUIRE_FALSE(both->client_done->has_value());
    REQUIRE_FALSE(both->server_done->has_value());
    CHECK(both->server_done->error().detail.find("unknown key \"key-a\"") != std::string::npos);
}

TEST_CASE("certificates of another authority are refused on both ends") {
    event_loop loop;
    const authority site("Site CA");
    const authority other("Other CA");
    SECTION("the client's; all it hears is the same alert as for any fault") {
        const auto stranger = other.make({.names = "DNS:n1, DNS:stranger"}, site.pem());
        const auto both = shake_hands(loop, stranger, only(test_key()), site.make());
        REQUIRE_FALSE(both->server_done->has_value());
        const auto& why = both->server_done->error();
        CHECK(why.code == errc::refused);
        CHECK(why.detail ==
              "The certificate of n1, stranger is not signed by any CA in \"/site/ca.crt\".");
        const auto heard = first_word(loop, *both);
        CHECK(heard.message.find("certificate") != std::string::npos);
        CHECK(to_string(heard).find("any CA") == std::string::npos);
    }
    SECTION("the server's") {
        const auto both =
            shake_hands(loop, site.make(), only(test_key()), other.make({}, site.pem()));
        REQUIRE_FALSE(both->client_done->has_value());
        CHECK(both->client_done->error().code == errc::refused);
        CHECK(both->client_done->error().detail.find("not signed by any CA") != std::string::npos);
    }
}

TEST_CASE("a certificate that has expired since it was loaded is refused") {
    event_loop loop;
    const authority site("Site CA");
    const auto brief = site.make({.ends = 1s});
    std::this_thread::sleep_for(2100ms);
    const auto both = shake_hands(loop, brief, only(test_key()), site.make());
    REQUIRE_FALSE(both->server_done->has_value());
    CHECK(both->server_done->error().detail.find("expired on 20") != std::string::npos);
}

TEST_CASE("members that know each other's certificates accept them after their end") {
    event_loop loop;
    const authority site("Site CA");
    const auto first = site.make_late({.begins = 2 * long_ago, .ends = long_ago});
    const auto second = site.make_late({.begins = 2 * long_ago, .ends = long_ago});
    SECTION("both have ended") {
        const auto both = shake_hands(loop, knowing(first, second), {}, knowing(second, first));
        REQUIRE(both->client_done->has_value());
        REQUIRE(both->server_done->has_value());
        REQUIRE(both->client->shown());
        CHECK(both->server->shown()->names("n1"));
        // The daemon has to judge of which member it knows them.
        CHECK(both->client->shown()->out_of_time());
        CHECK(both->server->shown()->out_of_time());
    }
    SECTION("one that is in its time needs nobody who knows it") {
        const auto both = shake_hands(loop, site.make(), {}, knowing(site.make(), second));
        REQUIRE(both->server_done->has_value());
        CHECK_FALSE(both->server->shown()->out_of_time());
    }
    SECTION("a thief has told his old one as a newer one: its own begin counts") {
        const auto deceived = std::make_shared<own_certificate>(*knowing(site.make(), first));
        deceived->met[2].begin += 3600;
        const auto both = shake_hands(loop, first, {}, deceived);
        REQUIRE_FALSE(both->server_done->has_value());
        CHECK(both->server_done->error().detail.find("expired on 20") != std::string::npos);
    }
    SECTION("only the newest of a member is known: a stolen one of earlier days is refused") {
        const auto both = shake_hands(loop, first, {}, knowing(site.make(), second));
        REQUIRE_FALSE(both->server_done->has_value());
        CHECK(both->server_done->error().detail.find("expired on 20") != std::string::npos);
    }
    SECTION("the server's is judged in the same way") {
        const auto refused = shake_hands(loop, site.make(), {}, first);
        REQUIRE_FALSE(refused->client_done->has_value());
        CHECK(refused->client_done->error().detail.find("expired on 20") != std::string::npos);
        CHECK(shake_hands(loop, knowing(site.make(), first), {}, first)->client_done->has_value());
    }
    SECTION("one that counts from tomorrow on: the clock of this host went back") {
        const auto early = site.make_late({.begins = 24h, .ends = 48h});
        CHECK(shake_hands(loop, early, {}, knowing(site.make(), early))->server_done->has_value());
        CHECK_FALSE(shake_hands(loop, early, {}, site.make())->server_done->has_value());
    }
}

TEST_CASE("an authority that has ended takes no member that is known from the cluster") {
    event_loop loop;
    const authority site("Site CA", nullptr, -1min);
    const auto first = site.make_late();
    const auto second = site.make_late();
    const auto both = shake_hands(loop, knowing(first, second), {}, knowing(second, first));
    CHECK(both->client_done->has_value());
    CHECK(both->server_done->has_value());
    CHECK_FALSE(shake_hands(loop, first, {}, second)->server_done->has_value());
}

TEST_CASE("a known certificate is refused when its authority is believed no more") {
    event_loop loop;
    const authority site("Site CA");
    const authority next("Next CA");
    const auto old = site.make({}, next.pem());
    const auto both = shake_hands(loop, old, {}, knowing(next.make(), old));
    REQUIRE_FALSE(both->server_done->has_value());
    CHECK(both->server_done->error().detail.find("not signed by any CA") != std::string::npos);
}

TEST_CASE("a certificate alone does not get into a node that has none") {
    event_loop loop;
    const auto both = shake_hands(loop, authority("Site CA").make(), only(test_key()));
    REQUIRE_FALSE(both->client_done->has_value());
    REQUIRE_FALSE(both->server_done->has_value());
    CHECK(both->client_done->error().code == errc::refused);
    CHECK(both->client_done->error().detail == "The peer does not accept certificates.");
}

TEST_CASE("a stranger is refused before this node signs anything or shows its names") {
    event_loop loop;
    const authority site("Site CA");
    auto sockets = make_pair(loop);
    ssl::context context(ssl::context::tls_client);
    auto scanner =
        std::make_shared<ssl::stream<asio::ip::tcp::socket>>(std::move(sockets.client), context);
    auto good = std::make_shared<std::optional<bool>>();
    async::spawn(loop.executor(), foreign_handshake(scanner, ssl::stream_base::client, good));
    const auto acceptor = make_tls_acceptor(only(test_key()), site.make());
    REQUIRE(acceptor);
    const auto server = *accept_tls(std::move(sockets.server), *acceptor);
    const auto done = loop.wait(server->handshake());
    REQUIRE_FALSE(done);
    CHECK(done.error().code == errc::refused);
    CHECK(done.error().detail.find("not repld") != std::string::npos);
    server->close();
    REQUIRE(loop.until([&] { return good->has_value(); }));
    CHECK_FALSE(**good);
    CHECK(SSL_get0_peer_certificate(scanner->native_handle()) == nullptr);
}
