#include "features/parameters/comparison.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <filesystem>
#include <map>

#include "core/strings.hpp"
#include "features/parameters/accepted.hpp"
#include "features/parameters/hba_comparison.hpp"
#include "features/parameters/host_settings.hpp"
#include "features/parameters/parameter_policy.hpp"
#include "features/parameters/server_certificate.hpp"
#include "platform/parse_number.hpp"
#include "postgres/archive/archive_command.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

using impact = api::difference::impact;
using postgres::is_placeholder;
using difference_list = std::vector<api::difference>;

const api::parameter_state* find_parameter(const api::node_configuration& node,
                                           std::string_view name) {
    for (const api::parameter_state& parameter : node.parameters)
        if (parameter.name == name) return &parameter;
    return nullptr;
}

// A promotion reloads the configuration, but does not restart the server.
std::string value_when_promoted(const api::parameter_state& parameter) {
    return parameter.needs_restart ? parameter.in_force() : parameter.value;
}

// Empty: the default.
std::string promoted_value_of(const api::node_configuration& node, std::string_view name) {
    const api::parameter_state* const parameter = find_parameter(node, name);
    return parameter != nullptr ? value_when_promoted(*parameter) : std::string();
}

// With the node's own names, as whole words, replaced by one placeholder.
std::string without_own_names(std::string text, const api::node_configuration& node) {
    const auto is_word_at = [&text](std::size_t at) {
        return at < text.size() && std::isalnum(static_cast<unsigned char>(text[at])) != 0;
    };
    std::vector<std::string> names(node.own_names.begin(), node.own_names.end());
    std::stable_sort(names.begin(), names.end(),
                     [](const auto& a, const auto& b) { return a.size() > b.size(); });
    for (const std::string& name : names)
        for (auto at = text.find(name); !name.empty() && at != std::string::npos;
             at = text.find(name, at + 1))
            if (!is_word_at(at - 1) && !is_word_at(at + name.size()))
                text.replace(at, name.size(), "\n");
    return text;
}

bool archives(const api::node_configuration& node) {
    const std::string mode = promoted_value_of(node, "archive_mode");
    return !mode.empty() && mode != "off" &&
           (!promoted_value_of(node, "archive_library").empty() ||
            !is_placeholder(promoted_value_of(node, "archive_command")));
}

struct value_pair {
    std::string primary;
    std::string standby;
};

bool is_changed(const value_pair&) {
    return true;
}
bool is_switched_off(const value_pair& v) {
    return v.standby == "off";
}
bool is_switched_on(const value_pair& v) {
    return v.standby == "on";
}
bool is_lowered(const value_pair& v) {
    return platform::parse_number<long long>(v.standby) <
           platform::parse_number<long long>(v.primary);
}
bool loses_logical(const value_pair& v) {
    return v.primary == "logical";
}
bool loses_durability(const value_pair& v) {
    return v.standby == "off" || (v.standby == "local" && v.primary != "off");
}
bool loses_library(const value_pair& v) {
    const auto names = [](const std::string& list) {
        std::set<std::string> found;
        for (const std::string& path : split_list(list))
            found.insert(std::filesystem::path(path).stem().string());
        return found;
    };
    const auto wanted = names(v.primary);
    const auto present = names(v.standby);
    return !std::includes(present.begin(), present.end(), wanted.begin(), wanted.end());
}

struct parameter_rule {
    std::string_view name;
    bool (*applies)(const value_pair&);
    impact is;
    const char* consequence;
};

constexpr const char* libraries_lost = "preloaded libraries would be missing";
constexpr const char* limit_lowered = "a limit would be lower";
constexpr const char* results_change = "queries could return different results";
constexpr parameter_rule parameter_rules[] = {
    {"ssl", is_switched_off, impact::blocking, "clients that require TLS would be locked out"},
    {"wal_level", loses_logical, impact::problem, "logical replication would stop"},
    {"shared_preload_libraries", loses_library, impact::blocking, libraries_lost},
    {"session_preload_libraries", loses_library, impact::problem, libraries_lost},
    {"local_preload_libraries", loses_library, impact::problem, libraries_lost},
    {"default_transaction_read_only", is_switched_on, impact::blocking, "writes would fail"},
    {"track_commit_timestamp", is_switched_off, impact::problem, "commit timestamps would be lost"},
    {"summarize_wal", is_switched_off, impact::problem, "incremental backups would fail"},
    {"autovacuum", is_switched_off, impact::warning, "autovacuum would stop"},
    {"synchronous_commit", loses_durability, impact::warning, "commits would be less durable"},
    {"max_connections", is_lowered, impact::warning, limit_lowered},
    {"max_prepared_transactions", is_lowered, impact::warning, limit_lowered},
    {"max_replication_slots", is_lowered, impact::warning, limit_lowered},
    {"max_active_replication_origins", is_lowered, impact::warning, limit_lowered},
    {"max_wal_senders", is_lowered, impact::warning, limit_lowered},
    {"max_logical_replication_workers", is_lowered, impact::warning, limit_lowered},
    {"search_path", is_changed, impact::warning, results_change},
    {"timezone", is_changed, impact::warning, results_change},
    {"datestyle", is_changed, impact::warning, results_change},
    {"default_transaction_isolation", is_changed, impact::warning, results_change},
    {"standard_conforming_strings", is_changed, impact::warning, results_change},
};

bool listens_to_network(const api::node_configuration& node) {
    const auto addresses = split_list(promoted_value_of(node, "listen_addresses"));
    return std::any_of(addresses.begin(), addresses.end(), [](const std::string& address) {
        return address != "localhost" && address != "::1" && !address.starts_with("127.");
    });
}

class node_comparison {
public:
    node_comparison(const api::node_configuration& primary, const api::node_configuration& standby,
                    const comparison_options& options)
        : primary_(primary),
          standby_(standby),
          options_(options),
          found_(compare_hba(primary, standby, options.remote_role)) {}

    difference_list run() && {
        std::map<std::string, const api::parameter_state*> named;
        for (const api::node_configuration* node : {&primary_, &standby_})
            for (const api::parameter_state& parameter : node->parameters)
                named.emplace(parameter.name, &parameter);
        for (const auto& [name, parameter] : named) compare_parameter(*parameter);
        compare_ident();
        compare_software();
        compare_hosts();
        if (auto rejected = compare_certificates(primary_, standby_))
            found_.push_back(std::move(*rejected));
        for (const std::string& database : primary_.with_unlogged_tables)
            found_.push_back({{},
                              "unlogged",
                              fmt::format("database {}", database),
                              "unlogged tables",
                              "no rows in them",
                              impact::warning,
                              "unlogged tables would be emptied",
                              "While they hold rows, a restart or reboot of the primary causes no "
                              "switchover, so writes stop until it is back. Use ALTER TABLE ... "
                              "SET LOGGED for rows that must survive a failover, or add "
                              "\"unlogged\" to postgres.accept_differences on every data node to "
                              "accept their loss and switch over."});
        // The server goes on with older rules, which no view shows.
        if (!standby_.hba_error.empty())
            found_.push_back(
                {{},
                 "pg_hba.conf",
                 standby_.hba_error,
                 "",
                 "invalid",
                 primary_.hba_error.empty() ? impact::blocking : impact::warning,
                 "clients could be locked out, because pg_hba.conf cannot be loaded",
                 R"(Fix the line, and run "replctl node service --action reload" there.)"});
        if (standby_.refuses_standbys)
            found_.push_back({{},
                              "replication",
                              "replication",
                              "",
                              "refused",
                              impact::blocking,
                              "no standby could follow it",
                              R"(Run "replctl doctor" to see which login fails, and why.)"});
        if (!standby_.missing_archiver.empty() && archives(primary_) && archives(standby_) &&
            primary_.missing_archiver != standby_.missing_archiver)
            found_.push_back({{},
                              "software",
                              "program " + standby_.missing_archiver,
                              "installed",
                              "missing",
                              impact::blocking,
                              "WAL archiving would stop",
                              "Install it on the standby; archive_command needs it."});
        if (primary_.version != standby_.version)
            found_.push_back({{}, "version", "PostgreSQL", primary_.version, standby_.version});
        return std::move(found_);
    }

private:
    // A parameter that a node does not set has the default, which both share.
    static api::parameter_state state_on(const api::node_configuration& node,
                                         const api::parameter_state& any) {
        if (const api::parameter_state* own = find_parameter(node, any.name)) return *own;
        return {.name = any.name, .value = any.default_value, .type = any.type};
    }

    [[nodiscard]] bool is_same(const std::string& name, const value_pair& v) const {
        const auto zone = [](const std::string& text) {
            return to_lower(text.substr(text.starts_with("Etc/") ? 4 : 0));
        };
        if (name == "datestyle") return to_lower(v.primary) == to_lower(v.standby);
        if (name.ends_with("timezone")) return zone(v.primary) == zone(v.standby);
        // A node may be called "1", which must not make numbers alike.
        const bool is_number = v.primary.find_first_not_of("0123456789") == std::string::npos;
        return v.primary == v.standby || (!is_number && without_own_names(v.primary, primary_) ==
                                                            without_own_names(v.standby, standby_));
    }

    [[nodiscard]] std::string shown(const api::parameter_state& parameter) const {
        const api::parameter_state p =
            options_.hide_secrets ? without_secrets(parameter) : parameter;
        if (!p.running) return p.value;
        return fmt::format("{} ({} after a {})", p.in_force().empty() ? "''" : p.in_force(),
                           p.value.empty() ? "''" : p.value,
                           p.needs_restart ? "restart" : "reload");
    }

    void judge_archiving(api::difference& d, const value_pair& now) const {
        if (!archives(primary_)) return;
        if (!archives(standby_)) {
            if (d.name == "archive_mode" ? now.standby != "off" : !is_placeholder(now.standby))
                return;
            d.is = impact::blocking;
            d.consequence = "WAL archiving would stop";
        } else if (d.name != "archive_mode") {
            d.is = impact::warning;
            d.consequence = "WAL might go to a different archive";
        }
    }

    static void judge_by_rules(api::difference& d, const value_pair& values) {
        for (const parameter_rule& rule : parameter_rules) {
            if (rule.name != d.name || !rule.applies(values)) continue;
            d.is = rule.is;
            d.consequence = rule.consequence;
        }
    }

    void compare_parameter(const api::parameter_state& any) {
        const api::parameter_state ours = state_on(primary_, any);
        const api::parameter_state theirs = state_on(standby_, any);
        api::difference d{{}, "parameter", any.name, shown(ours), shown(theirs)};
        if (any.name == "listen_addresses" && listens_to_network(primary_) &&
            !listens_to_network(standby_)) {
            d.is = impact::blocking;
            d.consequence = "clients on other hosts would be locked out";
            d.hint = "Add the standby's address to its listen_addresses, and restart it.";
            return found_.push_back(std::move(d));
        }
        if (theirs.raised && !ours.raised) {
            d.node_value += " (raised by repld)";
            d.is = impact::warning;
            d.consequence = "its own lower limit would apply after a restart";
            d.action = api::propose(fmt::format("cluster parameter {} {}", d.name, ours.value),
                                    "To set it on all nodes");
            return found_.push_back(std::move(d));
        }
        const value_pair now{value_when_promoted(ours), value_when_promoted(theirs)};
        const value_pair next{ours.value, theirs.value};
        const bool differs_now = !is_same(any.name, now);
        const bool differs_next = !is_same(any.name, next);
        if (differs_by_node(any.name) || (!differs_now && !differs_next)) return;
        const bool of_archive =
            d.name == "archive_mode" || d.name == "archive_command" || d.name == "archive_library";
        if (differs_now && of_archive) judge_archiving(d, now);
        if (d.name == "archive_command" && d.is == impact::harmless &&
            is_placeholder(next.standby) && archives(after_restart(primary_)) &&
            !archives(after_restart(standby_))) {
            d.is = impact::warning;
            d.consequence = "after the next restart, WAL archiving would stop";
        }
        if (differs_now) judge_by_rules(d, now);
        // The primary's files have the standby's value already, so the change is intended.
        if (is_same(any.name, {ours.value, now.standby})) d.is = std::min(d.is, impact::problem);
        if (differs_next && d.is == impact::harmless) judge_after_restart(d, next);
        d.hint =
            differs_next
                ? fmt::format(R"(Run "replctl cluster parameter {} VALUE" to set it on all nodes.)",
                              d.name)
                : "";
        d.needs_restart = !differs_next;
        if (differs_next && needs_opt_in(any))
            d.hint = fmt::format(
                "Edit the configuration file on each node, or list {0} in "
                "postgres.allow_parameters and run \"replctl cluster parameter {0} VALUE\".",
                d.name);
        found_.push_back(std::move(d));
    }

    // It blocks nothing yet.
    static void judge_after_restart(api::difference& d, const value_pair& next) {
        judge_by_rules(d, next);
        if (d.name == "archive_mode" && next.standby == "off" && d.node_value != "off")
            d.consequence = "WAL archiving would stop";
        if (d.consequence.empty()) return;
        d.is = impact::warning;
        d.consequence = fmt::format("after the next restart, {}", d.consequence);
    }

    void compare_ident() {
        std::set<std::string> used;
        for (const api::hba_rule& rule : primary_.hba)
            for (const std::string& option : rule.options)
                if (option.starts_with("map=")) used.insert(option.substr(4));
        for (const std::string& line : primary_.ident) {
            if (standby_.ident.contains(line)) continue;
            api::difference d{{}, "pg_ident.conf", line, "present", "missing"};
            d.hint = sync_hint;
            if (used.contains(line.substr(0, line.find(' ')))) {
                d.is = impact::blocking;
                d.consequence = "clients would be locked out";
            }
            found_.push_back(std::move(d));
        }
        for (const std::string& line : standby_.ident)
            if (!primary_.ident.contains(line))
                found_.push_back({{}, "pg_ident.conf", line, "missing", "present"});
    }

    void compare_hosts() {
        if (!primary_.host || !standby_.host) return;
        const auto same = [this](const std::string& ours, const std::string& theirs) {
            return is_same({}, {ours, theirs});
        };
        for (api::difference& d :
             compare_host_settings(*primary_.host, *standby_.host, options_.hide_secrets, same))
            found_.push_back(std::move(d));
    }

    void compare_software() {
        for (const auto& [name, version] : primary_.software) {
            const auto theirs = standby_.software.find(name);
            const bool missing = theirs == standby_.software.end();
            if (!missing && theirs->second == version) continue;
            if (primary_.software_in_use && !primary_.software_in_use->contains(name)) continue;
            api::difference d{{},
                              "software",
                              name,
                              version,
                              missing ? "missing" : theirs->second,
                              impact::blocking,
                              "queries that use it would fail",
                              "Install the same version on all nodes."};
            if (name.starts_with("locale ")) {
                d.consequence = "clients of its databases would be locked out";
            } else if (name.starts_with("collation ") && !missing) {
                d.consequence = "indexes on text could return wrong results";
            } else if (!missing) {
                d.is = impact::warning;
                d.consequence = "an extension would have a different version";
            }
            if (!primary_.software_in_use) {
                d.is = impact::warning;
                d.consequence = fmt::format("if it is in use, {}", d.consequence);
            }
            found_.push_back(std::move(d));
        }
    }

    const api::node_configuration& primary_;
    const api::node_configuration& standby_;
    const comparison_options& options_;
    difference_list found_;
};

}  // namespace

difference_list compare_configurations(const api::node_configuration& primary,
                                       const api::node_configuration& standby,
                                       const comparison_options& options) {
    difference_list found = node_comparison(primary, standby, options).run();
    for (api::difference& d : found)
        if (is_accepted(primary, standby, d.kind, d.name)) d.accepted = true;
    std::stable_sort(found.begin(), found.end(),
                     [](const auto& a, const auto& b) { return a.is > b.is; });
    return found;
}

api::node_configuration after_restart(api::node_configuration node) {
    for (api::parameter_state& parameter : node.parameters) {
        parameter.running.reset();
        parameter.needs_restart = false;
    }
    return node;
}

bool lacks_software(const api::node_configuration& primary,
                    const api::node_configuration& standby) {
    return !std::includes(standby.software.begin(), standby.software.end(),
                          primary.software.begin(), primary.software.end());
}

}  // namespace repld
