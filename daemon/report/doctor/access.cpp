#include "report/doctor/access.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "postgres/client/channel_binding.hpp"

namespace repld {

namespace {

using postgres::host_rule;
using access_findings = std::vector<api::diagnostic>;

constexpr const char* tls_steps =
    R"(Follow "Add TLS to an existing cluster" in docs/security.md; it needs no restart of )"
    "PostgreSQL. To keep it this way, set sslmode in postgres.conninfo.";

void add_access_finding(access_findings& out, cause_id check, std::string text, std::string hint) {
    out.push_back(api::diagnose(std::nullopt, check, std::move(text), std::move(hint)));
}

template <class Predicate>
std::string places_of(const std::vector<host_rule>& rules, Predicate matches) {
    std::vector<std::string> places;
    for (const host_rule& rule : rules)
        if (matches(rule)) places.push_back(rule.place);
    return fmt::to_string(fmt::join(places, ", "));
}

void check_authentication(const access_facts& facts, const postgres::conninfo& own,
                          access_findings& out) {
    const std::string role = own.get("user").value_or("repld");
    const bool is_named = std::ranges::any_of(
        facts.rules, [&](const host_rule& rule) { return rule.admits_role(role); });
    const bool other_method = std::ranges::any_of(facts.rules, [&](const host_rule& rule) {
        const bool is_for_members =
            is_named ? rule.admits_role(role)
                     : rule.admits_role("all") &&
                           std::ranges::count(rule.databases, "replication") > 0 &&
                           !postgres::is_loopback(rule.address.substr(0, rule.address.find('/')));
        return is_for_members && rule.method != "scram-sha-256" && rule.method != "md5" &&
               rule.method != "password";
    });
    const bool bound = postgres::requires_binding(own);
    if (!bound && (other_method || postgres::chooses_security(own))) return;
    const std::string plain = places_of(facts.rules, [&](const host_rule& rule) {
        return rule.admits_role(role) && rule.type != "hostssl";
    });
    if (!facts.server.has_tls())
        add_access_finding(out, cause_id::authentication,
                           "PostgreSQL has no TLS: replication is not encrypted, and an impostor "
                           "at its address would be sent the password",
                           tls_steps);
    else if (!bound)
        add_access_finding(out, cause_id::authentication,
                           "channel binding is not required: an impostor at this server's address "
                           "would be sent the password",
                           tls_steps);
    else if (!plain.empty())
        add_access_finding(out, cause_id::authentication,
                           fmt::format("repld's role is also admitted without TLS by {}", plain),
                           R"(Change "host" to "hostssl" there, and reload PostgreSQL.)");
    else
        out.push_back(api::diagnose(severity_level::ok, std::nullopt, cause_id::authentication,
                                    "members connect with TLS and channel binding"));
}

// Those that a wildcard exposes besides the node's own.
std::string public_others(const access_facts& facts, const std::string& own, bool with_ipv6) {
    auto others = postgres::other_addresses(facts.interfaces, own);
    std::erase_if(others, [&](const std::string& address) {
        return !postgres::is_public_address(address) ||
               (!with_ipv6 && address.find(':') != std::string::npos);
    });
    return fmt::to_string(fmt::join(others, ", "));
}

void check_server_exposure(const access_facts& facts, const postgres::conninfo& own,
                           access_findings& out) {
    const std::string role = own.get("user").value_or("repld");
    const std::string host = own.get("hostaddr").value_or(own.get("host").value_or(""));
    const std::string same_net = places_of(facts.rules, [&](const host_rule& rule) {
        return rule.admits_role(role) && rule.address == "samenet";
    });
    const auto open = std::ranges::find_if(facts.interfaces, [](const auto& each) {
        return postgres::is_public_address(each.address);
    });
    if (!same_net.empty() && open != facts.interfaces.end())
        add_access_finding(
            out, cause_id::exposure,
            fmt::format("repld's role is admitted from the public subnet of {} by {}",
                        open->address, same_net),
            "Replace \"samenet\" with the data hosts' addresses or private subnet, "
            "and reload PostgreSQL.");

    // The rest is the operator's choice unless setup has opened the server to the network.
    const auto added = facts.server.from_setup.find("listen_addresses");
    if (added == facts.server.from_setup.end() ||
        added->second != facts.server.value("listen_addresses", ""))
        return;
    std::vector<std::string> addresses;
    if (postgres::is_ip_address(host)) addresses.push_back(host);
    const auto networks = postgres::member_networks(facts.interfaces, addresses);
    const std::string trusting = places_of(facts.rules, [&](const host_rule& rule) {
        return rule.trusts_other_hosts() && !rule.names_one_host_in(networks);
    });
    if (!trusting.empty())
        add_access_finding(out, cause_id::exposure,
                           fmt::format("other hosts can log in without a password by {}", trusting),
                           "Remove that rule or give it a password method, and reload PostgreSQL.");
    const std::string exposed = public_others(facts, host, true);
    if (added->second == "*" && !exposed.empty())
        add_access_finding(
            out, cause_id::exposure, fmt::format("PostgreSQL also listens on {}", exposed),
            fmt::format("Unless clients use that or a virtual IP, change setup's line to "
                        "listen_addresses = 'localhost,{}', and run \"replctl cluster restart\".",
                        host));
}

}  // namespace

result<access_facts> read_access_facts(const config::host_config& config,
                                       const std::string& conninfo) {
    access_facts facts{config.peer, conninfo, postgres::local_interfaces()};
    if (!config.postgres) return facts;
    facts.server = postgres::read_server_configuration(config.postgres->data_directory);
    auto rules = postgres::read_host_rules(facts.server.hba_file);
    if (!rules) return rules.error();
    facts.rules = std::move(*rules);
    return facts;
}

std::vector<api::diagnostic> check_node_access(const access_facts& facts) {
    access_findings found;
    if (const auto own = postgres::conninfo::parse(facts.conninfo);
        own && !facts.conninfo.empty()) {
        check_authentication(facts, *own, found);
        check_server_exposure(facts, *own, found);
    }
    const config::endpoint& listen = facts.peer.listen;
    const std::string& address = facts.peer.advertise.host;
    const std::string exposed = public_others(facts, address, listen.host != "0.0.0.0");
    if (listen.wildcard() && !exposed.empty())
        add_access_finding(found, cause_id::exposure,
                           fmt::format("the peer port is also open on {}", exposed),
                           fmt::format("Set peer.listen to {} in repld.yaml, and restart repld.",
                                       config::to_string(config::endpoint{address, listen.port})));
    return found;
}

}  // namespace repld
