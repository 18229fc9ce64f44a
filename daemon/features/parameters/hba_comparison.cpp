#include "features/parameters/hba_comparison.hpp"

#include <arpa/inet.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string_view>
#include <unordered_map>

#include "core/strings.hpp"
#include "features/parameters/accepted.hpp"
#include "platform/parse_number.hpp"

namespace repld {

namespace {

using hba_impact = api::difference::impact;

// A set of addresses as a text that is a prefix of those of its subsets: the IP version and the
// network's bits, or a name. "all" is empty.
std::string address_prefix(const std::string& address) {
    if (address == "all") return {};
    const auto slash = address.find('/');
    const std::string host = address.substr(0, slash);
    std::array<unsigned char, 16> bytes{};
    const bool v4 = ::inet_pton(AF_INET, host.c_str(), bytes.data()) == 1;
    if (!v4 && ::inet_pton(AF_INET6, host.c_str(), bytes.data()) != 1)
        return fmt::format("4{}/", to_lower(address));  // 0.0.0.0/0 covers names too
    std::string bits = v4 ? "4" : "6";
    for (std::size_t i = 0; i < (v4 ? 4U : bytes.size()); ++i)
        bits += fmt::format("{:08b}", bytes.at(i));
    if (slash == std::string::npos) return bits;
    return bits.substr(
        0, 1 + platform::parse_number<std::size_t>(address.substr(slash + 1)).value_or(0));
}

enum class transport { local, plain, ssl, gss };

std::vector<transport> transports_of(const std::string& type) {
    if (type == "local") return {transport::local};
    if (type == "hostssl") return {transport::ssl};
    if (type == "hostgssenc") return {transport::gss};
    if (type == "hostnossl") return {transport::plain, transport::gss};
    if (type == "hostnogssenc") return {transport::plain, transport::ssl};
    return {transport::plain, transport::ssl, transport::gss};
}

// A set of clients. Groups, regular expressions and host names are not resolved: they match
// themselves and "all".
struct client_set {
    transport by = transport::local;
    std::string database{};
    std::string user{};
    std::string address{};
};

bool covers_database(const std::string& wide, const std::string& narrow) {
    return wide == narrow || (wide == "all" && narrow != "replication");
}

bool covers(const client_set& wide, const client_set& narrow) {
    return wide.by == narrow.by && narrow.address.starts_with(wide.address) &&
           covers_database(wide.database, narrow.database) &&
           (wide.user == narrow.user || wide.user == "all");
}

std::optional<client_set> overlap(const client_set& a, const client_set& b) {
    if (a.by != b.by || !(a.address.starts_with(b.address) || b.address.starts_with(a.address)))
        return std::nullopt;
    client_set both{a.by, covers_database(a.database, b.database) ? b.database : a.database,
                    a.user == "all" ? b.user : a.user, std::max(a.address, b.address)};
    return covers(a, both) && covers(b, both) ? std::optional(std::move(both)) : std::nullopt;
}

struct hba_entry {
    client_set clients;
    const api::hba_rule* rule = nullptr;
};

std::vector<hba_entry> entries_of(const std::vector<api::hba_rule>& rules) {
    std::vector<hba_entry> entries;
    for (const api::hba_rule& rule : rules) {
        std::vector<std::string> addresses{address_prefix(rule.address)};
        if (addresses.front().empty()) addresses = {"4", "6"};
        for (const transport by : transports_of(rule.type))
            for (const std::string& database : rule.databases)
                for (const std::string& user : rule.users)
                    for (const std::string& address : addresses)
                        entries.push_back({{by, database, user, address}, &rule});
    }
    return entries;
}

// The entries of one file by address, database and user, so that a search visits only those that
// share clients with what it looks for.
class hba_index {
public:
    explicit hba_index(const std::vector<api::hba_rule>& rules) : entries_(entries_of(rules)) {
        for (const hba_entry& entry : entries_) {
            const client_set& c = entry.clients;
            const hba_entry*& first =
                by_address_[c.address][c.database][c.user].at(static_cast<std::size_t>(c.by));
            if (first == nullptr) first = &entry;
            lengths_.insert(c.address.size());
        }
    }
    hba_index(const hba_index&) = delete;
    hba_index& operator=(const hba_index&) = delete;

    [[nodiscard]] const std::vector<hba_entry>& entries() const { return entries_; }

    // Null: none matches, so the clients are rejected.
    [[nodiscard]] const api::hba_rule* first_match(const client_set& clients) const {
        const hba_entry* first = nullptr;
        search(clients, false, [&](const hba_entry& entry) {
            if (covers(entry.clients, clients) && (first == nullptr || &entry < first))
                first = &entry;
        });
        return first != nullptr ? first->rule : nullptr;
    }

    // Visits the entries whose network contains that of `clients`, and whose database and user are
    // theirs or "all". With `expand_all`, an "all" of the clients stands for every name.
    void search(const client_set& clients, bool expand_all, const auto& visit) const {
        const auto each = [expand_all](const auto& named, std::string_view name, const auto& take) {
            if (name == "all" && expand_all) {
                for (const auto& one : named) take(one.second);
                return;
            }
            for (const std::string_view key : {name, std::string_view("all")})
                if (const auto one = named.find(key); one != named.end()) take(one->second);
        };
        for (const std::size_t length : lengths_) {
            if (length > clients.address.size()) break;
            const auto here = by_address_.find(std::string_view(clients.address).substr(0, length));
            if (here == by_address_.end()) continue;
            each(here->second, clients.database, [&](const by_user& users) {
                each(users, clients.user, [&](const by_transport& first) {
                    if (const hba_entry* entry = first.at(static_cast<std::size_t>(clients.by)))
                        visit(*entry);
                });
            });
        }
    }

private:
    using by_transport = std::array<const hba_entry*, 4>;
    using by_user = std::map<std::string_view, by_transport>;

    std::vector<hba_entry> entries_;
    std::unordered_map<std::string_view, std::map<std::string_view, by_user>> by_address_;
    std::set<std::size_t> lengths_;  // of the addresses
};

// Visits every rule's clients, and those that two rules with different methods share.
void for_each_client_set(const hba_index& primary, const hba_index& standby, const auto& visit) {
    for (const auto& files : {std::pair(&primary, &standby), std::pair(&standby, &primary)})
        for (const hba_entry& own : files.first->entries()) {
            visit(own.clients);
            files.second->search(own.clients, true, [&](const hba_entry& other) {
                if (own.rule->method == other.rule->method) return;
                if (const auto both = overlap(own.clients, other.clients)) visit(*both);
            });
        }
}

bool admits(const api::hba_rule* rule) {
    return rule != nullptr && rule->method != "reject";
}

// Only the names of the options that `other` does not have: their values may be secrets.
std::set<std::string> own_options(const api::hba_rule& rule, const api::hba_rule* other) {
    std::set<std::string> names;
    for (const std::string& option : rule.options)
        if (other == nullptr ||
            std::find(other->options.begin(), other->options.end(), option) == other->options.end())
            names.insert(option.substr(0, option.find('=')));
    return names;
}

struct hba_effect {
    hba_impact is = hba_impact::harmless;
    const char* consequence = "";
};

// Nothing: both treat the clients alike.
std::optional<hba_effect> effect_of(const api::hba_rule* before, const api::hba_rule* after) {
    constexpr hba_effect locked_out{hba_impact::blocking, "clients would be locked out"};
    constexpr hba_effect weaker{hba_impact::warning, "clients would be admitted more easily"};
    constexpr hba_effect other{hba_impact::warning, "clients might fail to authenticate"};
    if (!admits(before) && !admits(after)) return std::nullopt;
    if (!admits(after)) return locked_out;
    if (!admits(before)) return before == nullptr ? hba_effect{} : weaker;
    std::set<std::string> changed = own_options(*before, after);
    changed.merge(own_options(*after, before));
    if (before->method == after->method && changed.empty()) return std::nullopt;
    if (changed.contains("map") || own_options(*after, before).contains("clientcert"))
        return locked_out;
    if (before->method == after->method) return other;
    if (after->method == "trust") return weaker;
    const auto by_password = [](const std::string& method) {
        return method == "md5" || method == "password" || method == "scram-sha-256";
    };
    if (!by_password(before->method) || !by_password(after->method)) return locked_out;
    // Roles with an MD5 password cannot use SCRAM.
    return after->method == "scram-sha-256" ? other : hba_effect{};
}

std::string outcome_text(const api::hba_rule* rule, const api::hba_rule* other) {
    if (rule == nullptr) return "(no matching rule)";
    std::string text = rule->method;
    for (const std::string& name : own_options(*rule, other)) text += fmt::format(" {}=...", name);
    return text;
}

// A host may list itself, or only the other members. So a client on one of the two hosts stands for
// the same client on the other.
std::vector<std::string> mirrored_addresses(const std::string& address,
                                            const api::node_configuration& a,
                                            const api::node_configuration& b) {
    std::vector<std::string> mirrored;
    for (const auto& [from, to] : {std::pair(&a, &b), std::pair(&b, &a)})
        for (const std::string& name : from->own_names)
            if (address_prefix(name) == address)
                for (const std::string& other : to->own_names)
                    mirrored.push_back(address_prefix(other));
    return mirrored;
}

enum class hba_match { no, maybe, yes };

hba_match match_if(std::optional<bool> fact) {
    if (!fact) return hba_match::maybe;
    return *fact ? hba_match::yes : hba_match::no;
}

hba_match match_group(const std::string& group, const hba_client& client) {
    return client.groups ? match_if(client.groups->contains(group)) : hba_match::maybe;
}

hba_match match_database(const std::string& name, const hba_client& client) {
    if (name.starts_with('@')) return hba_match::maybe;
    if (client.replication) return name == "replication" ? hba_match::yes : hba_match::no;
    if (name == "all" || name == client.database ||
        (name == "sameuser" && client.database == client.user))
        return hba_match::yes;
    if (name == "samerole" || name == "samegroup") return match_group(client.database, client);
    return name.starts_with('/') ? hba_match::maybe : hba_match::no;
}

hba_match match_user(const std::string& name, const hba_client& client) {
    if (name == "all" || name == client.user) return hba_match::yes;
    if (name.starts_with('+')) return match_group(name.substr(1), client);
    return name.find_first_of("/@") == 0 ? hba_match::maybe : hba_match::no;
}

hba_match match_address(const api::hba_rule& rule, const hba_client& client) {
    if (rule.type == "local" || rule.address == "all") return hba_match::yes;
    if (rule.address == "samenet") return match_if(client.same_net);
    if (rule.address == "samehost") return match_if(client.same_host);
    const std::string network = address_prefix(rule.address);
    const std::string host = address_prefix(client.address);
    if (network.ends_with('/') || host.ends_with('/'))
        return network == host ? hba_match::yes : hba_match::maybe;
    return host.starts_with(network) ? hba_match::yes : hba_match::no;
}

hba_match match_rule(const api::hba_rule& rule, const hba_client& client, transport by) {
    if (rule.type.empty()) return hba_match::maybe;
    const auto best = [&client](const std::vector<std::string>& names, const auto& match) {
        hba_match found = hba_match::no;
        for (const std::string& name : names) found = std::max(found, match(name, client));
        return found;
    };
    // Most rules of a long file end here, before their address is parsed.
    const hba_match by_name =
        std::min(best(rule.users, match_user), best(rule.databases, match_database));
    if (by_name == hba_match::no || std::ranges::count(transports_of(rule.type), by) == 0)
        return hba_match::no;
    return std::min(by_name, match_address(rule, client));
}

login_prediction predict_by(const std::vector<api::hba_rule>& rules, const hba_client& client,
                            transport by) {
    bool certain = true;
    for (const api::hba_rule& rule : rules) {
        const hba_match match = match_rule(rule, client, by);
        if (match == hba_match::no) continue;
        certain = certain && match == hba_match::yes;
        const bool binds = rule.method == "scram-sha-256" || rule.method == "md5";
        if (client.requires_binding && admits(&rule) && !binds && certain)
            return {login_outcome::locked_out};
        if (admits(&rule)) return {certain ? login_outcome::admitted : login_outcome::unknown};
        if (match == hba_match::yes) return {login_outcome::locked_out, hba_rule_name(rule)};
    }
    return {};
}

}  // namespace

login_prediction predict_login(const std::vector<api::hba_rule>& rules, const hba_client& client) {
    if (client.address.empty()) return predict_by(rules, client, transport::local);
    if (client.requires_binding) return predict_by(rules, client, transport::ssl);
    login_prediction best = predict_by(rules, client, transport::plain);
    if (login_prediction tls = predict_by(rules, client, transport::ssl); tls.is < best.is)
        best = std::move(tls);
    // Few clients have Kerberos credentials, so only a rule for nothing else suggests it.
    const auto is_for_gss = [&client](const api::hba_rule& rule) {
        return rule.type == "hostgssenc" && admits(&rule) &&
               match_rule(rule, client, transport::gss) != hba_match::no;
    };
    if (best.is == login_outcome::locked_out && std::ranges::any_of(rules, is_for_gss))
        return {login_outcome::unknown};
    return best;
}

bool may_be_locked_out(const std::vector<api::hba_rule>& rules, const hba_client& client) {
    const auto is_admitted_by = [&](transport by) {
        for (const api::hba_rule& rule : rules) {
            const hba_match match = match_rule(rule, client, by);
            if (match != hba_match::no && !admits(&rule)) return false;
            if (match == hba_match::yes) return true;
        }
        return false;
    };
    if (client.address.empty()) return !is_admitted_by(transport::local);
    return !is_admitted_by(transport::ssl) &&
           (client.requires_binding || !is_admitted_by(transport::plain));
}

std::vector<api::difference> compare_hba(const api::node_configuration& primary,
                                         const api::node_configuration& standby,
                                         const std::string& remote_role) {
    if (primary.hba == standby.hba) return {};
    const hba_index ours(primary.hba);
    const hba_index theirs(standby.hba);
    std::map<std::string, api::difference> worst;  // by rule
    for_each_client_set(ours, theirs, [&](const client_set& clients) {
        const api::hba_rule* const before = ours.first_match(clients);
        const api::hba_rule* const after = theirs.first_match(clients);
        const auto effect = effect_of(before, after);
        if (!effect || clients.user == remote_role) return;
        const auto mirrored = mirrored_addresses(clients.address, primary, standby);
        const auto is_alike = [&](const std::string& address) {
            const client_set there{clients.by, clients.database, clients.user, address};
            return admits(before) ? !effect_of(before, theirs.first_match(there))
                                  : !effect_of(ours.first_match(there), after);
        };
        if (std::any_of(mirrored.begin(), mirrored.end(), is_alike)) return;
        // A rejection that both files have is not the cause.
        const bool rejects = after != nullptr && !admits(after) &&
                             std::ranges::find(primary.hba, *after) == primary.hba.end();
        const api::hba_rule* const cause = before == nullptr || rejects ? after : before;
        if (cause == nullptr) return;
        const std::string name = hba_rule_name(*cause);
        // A user's accept_differences may name it after the rejection instead.
        const bool accepted = is_accepted(primary, standby, "pg_hba.conf", name) ||
                              (after != nullptr && !admits(after) &&
                               is_accepted(primary, standby, "pg_hba.conf", hba_rule_name(*after)));
        const auto known = worst.find(name);
        if (known != worst.end() && std::pair(!known->second.accepted, known->second.is) >=
                                        std::pair(!accepted, effect->is))
            return;
        worst[name] = {{},
                       "pg_hba.conf",
                       name,
                       outcome_text(before, after),
                       outcome_text(after, before),
                       effect->is,
                       effect->consequence,
                       sync_hint,
                       accepted};
    });
    std::vector<api::difference> found;
    found.reserve(worst.size());
    for (auto& [name, difference] : worst) found.push_back(std::move(difference));
    return found;
}

std::string hba_rule_name(const api::hba_rule& rule) {
    return fmt::format("{} {} {}{}{}", rule.type, fmt::join(rule.databases, ","),
                       fmt::join(rule.users, ","), rule.address.empty() ? "" : " ", rule.address);
}

std::string cidr_of(const std::string& address, const std::string& mask) {
    if (mask.empty()) return address;
    const std::string bits = address_prefix(mask);
    return fmt::format("{}/{}", address, std::count(bits.begin(), bits.end(), '1'));
}

}  // namespace repld
