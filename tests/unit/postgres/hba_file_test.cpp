// Which rules of pg_hba.conf need no password, and which networks repld's role is admitted from.
#include "postgres/format/hba_file.hpp"

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/networks.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/format/tls_files.hpp"

using namespace repld;
using namespace repld::postgres;

TEST_CASE("rules that trust other hosts are found in every spelling") {
    const testing::temporary_directory root;
    std::filesystem::create_directory(root.path() / "more");
    std::ofstream(root.path() / "more/a.conf") << "host all all ::/0 ident\ninclude ../pg_hba.conf";
    std::ofstream(root.path() / "pg_hba.conf")
        << "local all all trust\n"
           "host all all 127.0.0.1/32 trust\n"
           "host all all 127.0.0.1 255.255.255.255 trust\n"
           "host all all ::1/128 trust\n"
           "host all trust all scram-sha-256 # trust\n"
           "host all all 127.0.0.1/0 trust\r\n"
           "hostnossl a, \"b #\" all 192.0.2.0 255.255.255.0 \"trust\"\n"
           "host all all \\\n  samenet trust\n"
           "include_dir more\n"
           "include_if_exists missing\n";
    const auto rules = read_host_rules(root.path() / "pg_hba.conf");
    REQUIRE(rules.has_value());
    std::vector<std::string> found;
    for (const host_rule& rule : *rules)
        if (rule.trusts_other_hosts())
            found.push_back(rule.place.substr(root.path().string().size()) + " " + rule.address);
    CHECK(found == std::vector<std::string>{"/pg_hba.conf:6 127.0.0.1/0",
                                            "/pg_hba.conf:7 192.0.2.0/24", "/pg_hba.conf:8 samenet",
                                            "/more/a.conf:1 ::/0"});
}

TEST_CASE("the default networks include no public subnet") {
    using texts = std::vector<std::string>;
    const interface_list all{{"eth0", "172.20.9.4", 20},  {"eth0", "172.20.9.100", 32},
                             {"eth0", "fe80::1", 64},     {"eth1", "203.0.113.5", 24},
                             {"eth1", "2001:db8::5", 64}, {"eth2", "fd00:1::5", 64}};
    CHECK(member_networks(all, {"172.20.9.4"}) == texts{"172.20.0.0/20"});
    CHECK(member_networks(all, {"fd00:1::5"}) == texts{"fd00:1::/64"});
    CHECK(member_networks(all, {"203.0.113.5"}) == texts{"203.0.113.5/32"});
    CHECK(member_networks(all, {"127.0.1.1"}) == texts{"172.20.0.0/20", "172.20.9.100/32",
                                                       "203.0.113.5/32", "2001:db8::5/128",
                                                       "fd00:1::/64", "127.0.0.1/32"});
    CHECK(other_addresses(all, "172.20.9.4") == texts{"203.0.113.5", "2001:db8::5", "fd00:1::5"});
    CHECK(other_addresses(all, "db1").empty());
}

TEST_CASE("a start waits only while the host has none of the listed addresses") {
    const testing::temporary_directory data;
    std::ofstream(data.path() / "postgresql.conf")
        << "listen_addresses = 'localhost,192.0.2.201'" << setup_line_marker << "\n";
    CHECK(why_address_is_awaited(data.path()).has_value());
    std::ofstream(data.path() / "postgresql.auto.conf")
        << "listen_addresses = 'localhost,192.0.2.201,127.0.0.1'\n";
    CHECK_FALSE(why_address_is_awaited(data.path()).has_value());
}

TEST_CASE("generating a certificate resumes, and overwrites nothing") {
    const testing::temporary_directory data;
    const auto certificate = data.path() / default_certificate;
    const auto key = data.path() / default_key;
    REQUIRE(generate_certificate(data.path()).has_value());
    std::filesystem::remove(certificate);
    REQUIRE(generate_certificate(data.path()).has_value());
    CHECK(is_usable_pair(certificate, key));
    CHECK(is_generated_certificate(certificate));
    CHECK_FALSE(prevents_binding(certificate));
    std::filesystem::remove(key);
    CHECK_FALSE(generate_certificate(data.path()).has_value());
    CHECK_FALSE(std::filesystem::exists(key));
}
