#include "setup/access.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "postgres/client/channel_binding.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/format/tls_files.hpp"
#include "schema/hba_lines.hpp"

namespace repld::cli::setup {
namespace {

using postgres::host_rule;

bool has_own_address(const host_facts& host) {
    return std::ranges::count(host.interfaces, host.address,
                              &postgres::interface_address::address) > 0;
}

std::vector<std::string> default_networks(const host_facts& host) {
    return postgres::member_networks(host.interfaces, host.resolved);
}

bool has_ssl_on(const server_facts& pg) {
    return pg.settings.contains("ssl") && postgres::is_on(pg.settings.at("ssl"));
}

// The operator has chosen a way for the role to log in that channel binding does not support.
bool has_other_method(const server_facts& pg) {
    return std::ranges::any_of(pg.rules, [&pg](const host_rule& rule) {
        return rule.admits_role(pg.role) && (rule.method != "scram-sha-256" ||
                                             rule.type == "hostnossl" || rule.type == "hostgssenc");
    });
}

// A member has followed its cluster, which may have no TLS.
bool wants_tls(const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    if (given.tls || pg.member) return given.tls;
    return host.config ? postgres::requires_tls(host.config->postgres->conninfo)
                       : !has_other_method(pg);
}

bool turns_tls_on(const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    return pg.configured && !has_ssl_on(pg) && wants_tls(given, host);
}

// By a new setting, or by a restart that applies the operator's.
bool opens_to_network(const options& given, const server_facts& pg) {
    const auto set = pg.settings.find("listen_addresses");
    if (set == pg.settings.end()) return pg.configured;
    return given.restart && !pg.member && pg.live && pg.live->listen_addresses == "localhost" &&
           set->second != "localhost";
}

// Most clients prefer TLS, so they would match other rules than before.
bool depends_on_tls(const host_rule& rule, const std::string& role) {
    const bool is_for_members =
        rule.type == "hostssl" && rule.method == "scram-sha-256" && rule.users == std::vector{role};
    return (rule.type == "hostssl" || rule.type == "hostnossl") && !is_for_members;
}

// Setup's rules go first, and must not open a way around rules that enforce TLS.
bool rules_require_tls(const server_facts& pg) {
    bool encrypted = false;
    bool plain = false;
    for (const host_rule& rule : pg.rules) {
        const bool rejects = rule.method == "reject";
        if (rejects && rule.type == "hostnossl") return true;
        if (!rejects && !postgres::is_loopback(rule.address.substr(0, rule.address.find('/'))))
            (rule.type == "hostssl" ? encrypted : plain) = true;
    }
    return encrypted && !plain && has_ssl_on(pg);
}

bool rules_are_for_tls(const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    if (wants_tls(given, host) || rules_require_tls(pg)) return true;
    return has_ssl_on(pg) && host.config &&
           postgres::requires_tls(host.config->postgres->conninfo) &&
           std::ranges::none_of(pg.rules, [&pg](const host_rule& rule) {
               return rule.admits_role(pg.role) && rule.type != "hostssl";
           });
}

// Each line goes right after the one that it overrides, so that whatever would have replaced that
// one still does.
void set_parameter(plan& result, const server_facts& pg, const std::string& name,
                   const std::string& value) {
    change edit{.action = change::kind::append,
                .path = settings_file_of(pg),
                .lines = {fmt::format("{} = {}", name, value)},
                .owner = "postgres"};
    if (!pg.set_in.contains(name)) {
        add_marked(result, std::move(edit));
        return;
    }
    edit.action = change::kind::override_setting;
    for (const std::filesystem::path& file : pg.set_in.at(name)) {
        edit.path = file;
        add_marked(result, edit);
    }
}

std::optional<error> why_tls_would_harm(const tls_facts& tls) {
    if (!tls.unreadable.empty())
        return error{errc::refused, "PostgreSQL could not start with TLS turned on",
                     fmt::format("User postgres cannot read the file of {}.",
                                 fmt::join(tls.unreadable, ", ")),
                     "Correct or remove that setting, and run setup again."};
    // By default libpq tries TLS and channel binding, and fails if it finds no digest.
    if (tls.has_usable_pair && tls.prevents_binding)
        return error{errc::refused, "turning TLS on would lock out clients that use a password",
                     "The signature of the server's certificate rules out channel binding.",
                     "Use a certificate that is signed with RSA or ECDSA, or set ssl = on "
                     "yourself. Then run setup again."};
    if (!tls.has_usable_pair && tls.group_reads_data)
        return error{errc::refused, "a TLS key in the data directory would break backups",
                     "The data directory allows group access, but PostgreSQL does not let the "
                     "group read its key.",
                     "Create a pair elsewhere, for example with \"openssl req -x509 -nodes -newkey "
                     "rsa:2048 -days 36500 -subj /CN=postgres -keyout KEY -out CERTIFICATE\" as "
                     "user postgres. Set ssl_key_file and ssl_cert_file, and run setup again."};
    return std::nullopt;
}

void plan_tls(plan& result, const server_facts& pg) {
    if (!pg.tls.has_usable_pair) {
        // An empty data directory must stay so. The join creates the certificate.
        if (pg.has_data)
            result.changes.push_back(
                {.action = change::kind::create_certificate, .path = pg.which.data_directory});
        for (const auto& [name, file] : {std::pair("ssl_cert_file", postgres::default_certificate),
                                         std::pair("ssl_key_file", postgres::default_key)})
            if (pg.settings.contains(name) && pg.settings.at(name) != file)
                set_parameter(result, pg, name, fmt::format("'{}'", file));
    }
    set_parameter(result, pg, "ssl", "on");
}

// Existing rules for the role count as complete: setup does not widen them unasked.
bool plan_rules(plan& result, const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    const char* const type = rules_are_for_tls(given, host) ? "hostssl" : "host";
    change edit{.action = change::kind::prepend, .path = pg.hba_file, .owner = "postgres"};
    bool admits_others = false;
    for (const bool replication : {false, true}) {
        std::vector<host_rule> present = pg.rules;
        std::erase_if(present, [&](const host_rule& rule) {
            return !rule.admits_role(pg.role) ||
                   std::ranges::count(rule.databases, replication ? "replication" : pg.database) ==
                       0;
        });
        std::vector<std::string> networks;
        if (present.empty()) networks = default_networks(host);
        networks.insert(networks.end(), given.allow.begin(), given.allow.end());
        for (const std::string& network : networks) {
            if (std::ranges::count(present, network, &host_rule::address) > 0) continue;
            present.push_back({.address = network});
            edit.lines.push_back(
                fmt::format("{} {} {} {} scram-sha-256", type,
                            replication ? "replication" : schema::hba_word(pg.database),
                            schema::hba_word(pg.role), network));
            admits_others = admits_others ||
                            network != postgres::host_network(network.substr(0, network.find('/')));
        }
    }
    if (!edit.lines.empty() && !admits_others && given.allow.empty())
        result.notices.push_back(fmt::format(
            "{} is in no private subnet, so pg_hba.conf admits no other host yet; run setup again "
            "with \"--allow ADDRESS/32\" for each other data host",
            host.address));
    return add_marked(result, std::move(edit));
}

}  // namespace

result<void> check_access_changes(const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    const bool starts_tls = turns_tls_on(given, host);
    if (starts_tls)
        if (auto harm = why_tls_would_harm(pg.tls)) return std::move(*harm);
    if (given.activate_rules) return {};
    std::vector<std::string> activated;
    for (const host_rule& rule : pg.rules) {
        if (opens_to_network(given, pg) && rule.trusts_other_hosts())
            activated.push_back(fmt::format(
                "Once PostgreSQL listens on the network, {} admits other hosts without a password.",
                rule.describe()));
        else if (starts_tls && depends_on_tls(rule, pg.role))
            activated.push_back(fmt::format("Once TLS is on, {} applies to other clients than now.",
                                            rule.describe()));
    }
    if (activated.empty()) return {};
    return error{errc::refused, "setup would activate dormant rules of pg_hba.conf",
                 fmt::to_string(fmt::join(activated, " ")),
                 "Remove or correct those lines. If you want them, pass --activate-rules."};
}

// PostgreSQL cannot bind an address that the host does not have when it starts, such as a virtual
// IP. So it gets the wildcard, unless that would expose it to another network.
std::string choose_listen_addresses(plan& result, const host_facts& host) {
    for (const host_rule& rule : host.postgres->rules)
        if (rule.trusts_other_hosts())
            result.notices.push_back(fmt::format(
                "{} admits another host without a password, once PostgreSQL listens on the network",
                rule.describe()));
    const auto others = postgres::other_addresses(host.interfaces, host.address);
    if (!others.empty()) {
        result.notices.push_back(fmt::format(
            "PostgreSQL will listen on {} and localhost, not on {}; for clients there, or for a "
            "virtual IP, change listen_addresses",
            host.address, fmt::join(others, ", ")));
        return "localhost," + host.address;
    }
    result.notices.push_back(fmt::format(
        "PostgreSQL will listen on all addresses, and pg_hba.conf decides who may connect: {}",
        has_own_address(host)
            ? "this host is in one network only, and a virtual IP cannot be bound in advance"
            : fmt::format("{} is not an IP address of this host, so it cannot be bound; the same "
                          "goes for the peer port",
                          host.address)));
    return "*";
}

std::string choose_peer_listen(const host_facts& host) {
    if (has_own_address(host)) return host.address;
    return host.address.find(':') != std::string::npos ? "::" : "0.0.0.0";
}

bool plan_access(plan& result, const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    const bool starts_tls = turns_tls_on(given, host);
    if (starts_tls) plan_tls(result, pg);
    if (!host.config && !postgres::requires_binding(security_keywords(pg)))
        result.notices.emplace_back(
            has_other_method(pg)
                ? "channel binding is not required, because your rules for repld's role use "
                  "another method than scram-sha-256 over TLS"
                : "channel binding is not required, because the signature of the server's "
                  "certificate rules it out; put sslmode=verify-full and sslrootcert into "
                  "postgres.conninfo instead");
    if (given.tls && host.config && !postgres::requires_tls(host.config->postgres->conninfo))
        result.notices.push_back(
            fmt::format("add channel_binding=require to postgres.conninfo in {}, and restart repld",
                        given.config_file().string()));
    const bool edits_rules = plan_rules(result, given, host);
    return starts_tls || edits_rules;
}

std::string security_keywords(const server_facts& pg) {
    if (has_other_method(pg)) return "";
    const bool keeps_certificate = has_ssl_on(pg) || pg.tls.has_usable_pair;
    return keeps_certificate && pg.tls.prevents_binding ? " sslmode=require channel_binding=disable"
                                                        : " channel_binding=require";
}

}  // namespace repld::cli::setup
