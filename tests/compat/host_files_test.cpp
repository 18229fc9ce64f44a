// A host's keys, passwords, certificates, accepted configuration and list of members, as a release
// has stored them. scrub.py has the values that stand for the secrets.
#include "config/kept_config.hpp"
#include "features/security/certificates.hpp"
#include "features/security/secrets.hpp"
#include "host.hpp"
#include "postgres/client/passfile.hpp"
#include "postgres/server/server_controller.hpp"
#include "released.hpp"
#include "unit/net/authority.hpp"

using namespace repld;

TEST_CASE("compat: both passwords and all keys are loaded") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/cluster.key.accepted"))));
    for (const std::string file : {"cluster.key.accepted", "other-keys", "pgpass", "pgpass.other"})
        lab.put("state/" + file, lab.at("state"));
    host_secrets secrets(lab.at("missing.key"), lab.at("state"));
    REQUIRE(secrets.load());
    CHECK(secrets.password() == "secret");
    CHECK(secrets.other_password() == "other");
    REQUIRE(secrets.load_kept());
    CHECK(secrets.key_hex() == std::string(64, '1'));
    for (const unsigned byte : {0x22U, 0x33U}) {
        net::cluster_key::bytes_type bytes{};
        bytes.fill(static_cast<net::cluster_key::bytes_type::value_type>(byte));
        CHECK(secrets.key_called(net::cluster_key(bytes).identity()));
    }
}

TEST_CASE("compat: the password that a dissolved cluster has left is found") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("data/standby.pgpass"))));
    lab.put("data/standby.pgpass", lab.at("data"));
    const auto server = postgres::conninfo::parse("host=n1 user=repld dbname=repld");
    REQUIRE(server);
    CHECK(postgres::find_password(testing::content_of(lab.at("data") / postgres::standby_passfile),
                                  *server) == "secret");
}

TEST_CASE("compat: the accepted certificate is loaded, with those of the members") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/certificates.accepted"))));
    const net::certificate_texts texts = net::test::authority("Site CA").issue();
    std::string kept = lab.text("state/certificates.accepted");
    boost::replace_first(kept, "<CERTIFICATE>\n", texts.certificate);
    boost::replace_first(kept, "<PRIVATE KEY>\n", texts.private_key);
    boost::replace_first(kept, "<CERTIFICATE>\n", texts.authorities);
    config::host_config host;
    host.node.name = "n1";
    host.paths.state = lab.at("state");
    testing::put_released(host.paths.state / "certificates.accepted", kept);
    lab.put("state/certificates.members", host.paths.state);

    const auto own = load_kept_certificate(host);
    REQUIRE(own);
    CHECK((*own)->texts == texts);
    CHECK(encode_met((*own)->met) == lab.text("state/certificates.members"));
}

TEST_CASE("compat: the accepted configuration stands in for a broken one") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/repld.yaml.accepted"))));
    const std::string text = lab.text("state/repld.yaml.accepted");
    const auto kept = config::decode_kept(text);
    REQUIRE(kept);
    CHECK(config::encode(*kept) == text);

    const auto state = std::filesystem::path(kept->file).parent_path() / "state";
    lab.put("state/repld.yaml.accepted", state);
    testing::put_released(kept->file, kept->yaml + "broken: [");
    const auto found = config::find_kept(kept->file);
    REQUIRE(found);
    CHECK(found->node.name == "n2");
    CHECK(found->text == kept->yaml);
}

TEST_CASE("compat: replctl finds every member without the daemon") {
    const std::string name = GENERATE(from_range(testing::released_files("state/peers.json")));
    const auto list = cli::load_members(std::string(REPLD_RELEASED) + "/" + name);
    REQUIRE(list);
    nlohmann::json read{{"cluster", list->cluster}};
    for (const cli::member_address& each : list->members)
        read["peers"].push_back({{"id", each.id},
                                 {"name", each.name},
                                 {"address", each.host + ":" + std::to_string(each.port)}});
    CHECK_THAT(testing::lost(testing::released_json(name), read), Catch::Equals(""));
}
