// The comparison of repld.yaml between the primary and a standby.
#include "features/parameters/host_settings.hpp"

#include "api/codec.hpp"
#include "catch.hpp"
#include "features/parameters/accepted.hpp"
#include "features/parameters/comparison.hpp"
#include "features/parameters/fitness.hpp"

using namespace repld;

namespace {

struct compared_hosts {
    config::host_config primary{.postgres = config::postgres_section{}};
    config::host_config standby = primary;

    [[nodiscard]] std::vector<api::difference> differences() const {
        api::node_configuration ours{.own_names = {"n1"}, .host = host_settings_of(primary)};
        api::node_configuration theirs{.own_names = {"n2"}, .host = host_settings_of(standby)};
        return compare_configurations(ours, theirs, {"repld", true});
    }
    [[nodiscard]] fitness verdict() const { return fitness_of(differences(), true); }
    static config::http_section http_at(const char* host, std::uint16_t port = 8432) {
        return {{host, port}};
    }
};

}  // namespace

TEST_CASE_METHOD(compared_hosts, "a standby that health checks cannot reach is unfit") {
    CHECK(differences().empty());
    primary.http = http_at("10.0.0.1");
    CHECK(verdict() == fitness::unfit);
    standby.http = http_at("127.0.0.1");
    CHECK(verdict() == fitness::unfit);
    standby.http = http_at("0.0.0.0", 8008);
    CHECK(verdict() == fitness::drawback);
    standby.http = http_at(GENERATE("0.0.0.0", "10.0.0.2", "::"));
    CHECK(differences().empty());
    primary.http.reset();
    CHECK(verdict() == fitness::fit);
}

TEST_CASE_METHOD(compared_hosts, "a standby with fewer or unrouted poolers has a drawback") {
    primary.poolers = {{.console = "password=secret", .route_command = "route"}};
    REQUIRE(differences().size() == 1);
    CHECK(verdict() == fitness::drawback);
    standby.poolers = {{.console = "host=other"}};
    CHECK(differences().at(0).name == "poolers.route_command");
    CHECK(verdict() == fitness::drawback);
    standby.poolers[0].route_command = "other route";
    CHECK(differences().empty());
    primary.poolers.clear();
    CHECK(verdict() == fitness::fit);
}

TEST_CASE_METHOD(compared_hosts, "backups are compared without showing their commands") {
    config::backup_section& ours = primary.postgres->backup;
    ours = {.tool = config::backup_tool::pgbackrest, .options = "--config=/etc/n1.conf"};
    REQUIRE(differences().size() == 1);
    CHECK(verdict() == fitness::drawback);
    standby.postgres->backup = {.tool = ours.tool, .options = "--config=/etc/n2.conf"};
    CHECK(differences().empty());
    standby.postgres->backup.options = "--repo1-cipher-pass=secret";
    CHECK(verdict() == fitness::drawback);
    CHECK(api::encode(differences()).dump().find("secret") == std::string::npos);
    ours = {};
    CHECK(verdict() == fitness::fit);
}

TEST_CASE("repld.yaml is not compared with a node that does not report it") {
    const api::node_configuration primary{.host = api::host_settings{{"http.listen", "[::]:8432"}}};
    CHECK(compare_configurations(primary, {}, {}).empty());
    CHECK(unmatched_entries({"poolers", "poolers*", "http.listen", "repld.yaml"}, {}).empty());
}
