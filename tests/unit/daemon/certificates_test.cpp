#include "features/security/certificates.hpp"

#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "../net/authority.hpp"
#include "catch.hpp"

using namespace repld;

namespace {

struct state_folder {
    state_folder() {
        std::string pattern =
            (std::filesystem::temp_directory_path() / "repld-certificates-XXXXXX").string();
        config.paths.state = ::mkdtemp(pattern.data());
        config.node.name = "n1";
        config.peer.cert_file = "/site/n1.crt";
    }
    state_folder(const state_folder&) = delete;
    state_folder& operator=(const state_folder&) = delete;
    ~state_folder() { std::filesystem::remove_all(config.paths.state); }

    config::host_config config;
};

// As its member tells it.
net::met_certificate told(const net::own_certificate_ptr& theirs) {
    return {theirs->shown.fingerprint(), theirs->shown.begin_time()};
}

}  // namespace

TEST_CASE("the certificate that was accepted last is there when its files cannot be used") {
    const state_folder host;
    const auto& state = host.config.paths.state;
    CHECK_FALSE(load_kept_certificate(host.config));
    const net::test::authority site("Site CA");
    const auto own = site.make();
    REQUIRE(keep_certificate(state, own));
    struct stat status {};
    REQUIRE(::stat((state / "certificates.accepted").c_str(), &status) == 0);
    CHECK((status.st_mode & 07777U) == 0600U);
    const auto kept = load_kept_certificate(host.config);
    REQUIRE(kept);
    CHECK((*kept)->texts == own->texts);
    REQUIRE(keep_certificate(state, nullptr));
    CHECK(std::filesystem::is_empty(state));
}

TEST_CASE("a member starts with the certificate that it accepted, also after its end") {
    const state_folder host;
    const auto late = net::test::authority("Site CA").make_late(
        {.begins = -std::chrono::hours(48), .ends = -std::chrono::hours(24)});
    REQUIRE(keep_certificate(host.config.paths.state, late));
    const auto kept = load_kept_certificate(host.config);
    REQUIRE(kept);
    CHECK((*kept)->texts == late->texts);
}

TEST_CASE("after the end of a certificate a new authority counts before the renewal") {
    state_folder host;
    const auto write = [&](const char* name, const std::string& text) {
        std::filesystem::path path = host.config.paths.state / name;
        std::ofstream(path) << text;
        ::chmod(path.c_str(), 0600);
        return path;
    };
    const net::test::authority old("Old CA", nullptr, -std::chrono::minutes(1));
    const net::test::authority next("Next CA");
    const auto shown = old.make_late();
    const std::string both = old.pem() + next.pem();
    host.config.peer.ca_file = write("ca.crt", both);
    host.config.peer.cert_file = write("n1.crt", shown->texts.certificate);
    host.config.peer.private_key_file = write("n1.key", shown->texts.private_key);
    CHECK_FALSE(load_own_certificate(host.config));
    const auto found = load_ended_certificate(host.config, shown);
    REQUIRE(found != nullptr);
    CHECK(found->texts.authorities == both);

    // One that this host has not shown is judged by the calendar.
    CHECK(load_ended_certificate(host.config, old.make_late()) == nullptr);
    CHECK(load_ended_certificate(host.config, nullptr) == nullptr);
    write("ca.crt", next.pem());
    CHECK(load_ended_certificate(host.config, shown) == nullptr);
}

TEST_CASE("the certificates that other members show are known after a restart") {
    const state_folder host;
    const auto own = net::test::authority("Site CA").make();
    const net::met_certificate first{std::string(64, 'a'), 1000};
    const net::met_certificate second{std::string(64, 'b'), 2000};
    auto known = with_met(own, 2, first);
    CHECK(with_met(known, 2, first) == known);
    known = with_met(with_met(known, 2, second), 3, first);
    const std::map<node_id, net::met_certificate> expected = {{2, second}, {3, first}};
    CHECK(known->met == expected);
    CHECK(own->met.empty());
    REQUIRE(keep_certificate(host.config.paths.state, known));
    CHECK((*load_kept_certificate(host.config))->met == expected);

    // An earlier version tells nothing, and a text that is no fingerprint says nothing.
    CHECK(with_met(own, 2, {}) == own);
    CHECK(with_met(known, 2, {})->met.at(2).fingerprint.empty());
    CHECK(with_met(known, 2, {"bb", 3000})->met.at(2).fingerprint.empty());
    CHECK(with_met(nullptr, 2, first) == nullptr);

    cluster_state state;
    member still;
    still.id = 3;
    state.members = {still};
    const auto left = forget_strangers(known, state);
    CHECK(left->met == std::map<node_id, net::met_certificate>{{3, first}});
    CHECK(forget_strangers(left, state) == left);
}

TEST_CASE("a stolen certificate of earlier days never takes the place of the renewed one") {
    const state_folder host;
    const net::test::authority site("Site CA");
    const auto old = site.make({.begins = -std::chrono::hours(48), .ends = std::chrono::hours(2)});
    const auto renewed = site.make({.ends = std::chrono::hours(1)});  // a shorter life is no fault
    const auto known = with_met(with_met(site.make(), 2, told(old)), 2, told(renewed));
    REQUIRE(known->met.at(2).is(renewed->shown));
    CHECK(with_met(known, 2, told(old)) == known);
    CHECK(with_met(known, 2, {old->shown.fingerprint(), 0}) == known);

    // Neither after a word of none, nor with a begin that is a lie.
    const auto none = with_met(known, 2, {});
    CHECK(with_met(none, 2, told(old)) == none);
    CHECK(with_met(none, 2, told(renewed))->met == known->met);
    const auto deceived =
        with_met(known, 2, {old->shown.fingerprint(), renewed->shown.begin_time() + 1});
    CHECK_FALSE(deceived->met.at(2).is(old->shown));

    for (const auto& before_restart : {known, none}) {
        REQUIRE(keep_certificate(host.config.paths.state, before_restart));
        const auto kept = load_kept_certificate(host.config);
        REQUIRE(kept);
        CHECK(with_met(*kept, 2, told(old)) == *kept);
    }
}

TEST_CASE("a list of the members' certificates without their begin counts until they tell it") {
    const state_folder host;
    const net::test::authority site("Site CA");
    const auto old = site.make({.begins = -std::chrono::hours(48)});
    const auto renewed = site.make();
    REQUIRE(keep_certificate(host.config.paths.state, site.make()));
    std::ofstream(host.config.paths.state / "certificates.members")
        << R"([{"node": 2, "sha256": ")" << old->shown.fingerprint() << R"("}])";
    const auto kept = load_kept_certificate(host.config);
    REQUIRE(kept);
    CHECK((*kept)->met.at(2).is(old->shown));
    const auto known = with_met(*kept, 2, told(renewed));
    CHECK(known->met.at(2).is(renewed->shown));
    CHECK(with_met(known, 2, told(old)) == known);
}

TEST_CASE("after its end a certificate is only that of the member that has told it") {
    const net::test::authority site("Site CA");
    const auto theirs = site.make({.names = "DNS:n3, IP:127.0.0.1"});
    const net::certificate& in_time = theirs->shown;
    const net::certificate ended(std::shared_ptr<x509_st>(theirs, in_time.handle()), true);
    member n2;
    n2.id = 2;
    n2.name = "n2";
    n2.address = "10.0.0.2:7432";
    member n3 = n2;
    n3.id = 3;
    n3.name = "n3";
    n3.address = "10.0.0.3:7432";

    const auto own = site.make();
    CHECK(is_certificate_of(n3, in_time, own));
    CHECK_FALSE(is_certificate_of(n2, in_time, own));
    CHECK_FALSE(is_certificate_of(n3, ended, own));
    const auto told_by_n2 = with_met(own, 2, told(theirs));
    CHECK_FALSE(is_certificate_of(n3, ended, told_by_n2));
    CHECK_FALSE(is_certificate_of(n2, ended, told_by_n2));
    const auto told_by_both = with_met(told_by_n2, 3, told(theirs));
    CHECK(is_certificate_of(n3, ended, told_by_both));
    CHECK_FALSE(is_certificate_of(n3, ended, nullptr));

    CHECK(knowing_only(told_by_both, 3)->met.size() == 1);
    CHECK(knowing_only(told_by_n2, 3)->met.empty());
    CHECK(knowing_only(nullptr, 3) == nullptr);
}

TEST_CASE("a damaged list of the members' certificates knows nobody") {
    const state_folder host;
    const auto& state = host.config.paths.state;
    REQUIRE(keep_certificate(state, net::test::authority("Site CA").make()));
    for (const char* text :
         {"", "{", "[1, {\"node\": \"x\"}, {\"node\": 2, \"sha256\": 3}]", "{}"}) {
        std::ofstream(state / "certificates.members") << text;
        const auto kept = load_kept_certificate(host.config);
        REQUIRE(kept);
        CHECK((*kept)->met.empty());
    }
}

TEST_CASE("a host without the settings has no certificate, and that is no error") {
    state_folder host;
    CHECK_FALSE(load_own_certificate(host.config));  // its files are not there
    host.config.peer.cert_file.clear();
    const auto none = load_own_certificate(host.config);
    REQUIRE(none);
    CHECK(*none == nullptr);
}
