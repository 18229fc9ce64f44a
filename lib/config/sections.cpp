#include "config/sections.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <string_view>
#include <type_traits>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "config/command_line.hpp"
#include "config/keys.hpp"
#include "config/section_reader.hpp"
#include "core/settings.hpp"
#include "core/units.hpp"
#include "platform/paths.hpp"

namespace repld::config {
namespace {

std::vector<std::string> read_databases(section_reader& s) {
    const yaml_node* const names = s.take("databases");
    if (names == nullptr) return {};
    std::vector<std::string> list;
    if (names->type == yaml_node::kind::list) {
        for (const yaml_node& item : names->items)
            if (item.type == yaml_node::kind::scalar && !item.text.empty())
                list.push_back(item.text);
        if (!list.empty() && list.size() == names->items.size()) return list;
    }
    s.complain("databases", "expected a list of names such as [app, shop]");
    return {};
}

}  // namespace

namespace fs = std::filesystem;

namespace {

// People look for the settings of the cluster in this file.
std::string explain_unknown(std::string_view key) {
    const auto agreed_on = list_settings(cluster_settings{});
    if (std::none_of(agreed_on.begin(), agreed_on.end(),
                     [key](const setting_row& row) { return row.key == key; }))
        return {};
    return fmt::format(
        "this is a cluster setting; set it with \"replctl cluster settings {} VALUE\"", key);
}

// --- conditions between the keys of a section ---------------------------------------------------

// Keys that must be there. The other sections have none.
template <class T>
void require_keys(section_reader&, const T&) {}

void require_keys(section_reader& s, const node_section&) {
    s.require("id", "an integer that is unique in the cluster");
    s.require("name", "a name that is unique in the cluster");
}

void require_keys(section_reader& s, const postgres_section&) {
    s.require("data_directory", "the path of the data directory");
    s.require("conninfo", "the connection string that other hosts use to reach this server");
}

void require_keys(section_reader& s, const backup_section&) {
    if (s.present()) s.require("tool", "\"pgbackrest\", \"barman\" or \"command\"");
}

void require_keys(section_reader& s, const upgrade_section&) {
    if (s.present()) s.require("to", "a major version of PostgreSQL");
}

void require_keys(section_reader& s, const http_section&) {
    s.require("listen", "host:port (omit the section to disable HTTP)");
}

void require_keys(section_reader& s, const pooler_section&) {
    s.require("console", "a connection string for PgBouncer's admin console");
}

// After all keys were read.
template <class T>
void match_keys(section_reader&, const T&) {}

void match_keys(section_reader& s, const backup_section& backup) {
    if (backup.tool == backup_tool::none) return;
    const bool own = backup.tool == backup_tool::command;
    for (const char* key : {"list", "restore", "wal"}) {
        if (own) s.require(key, "a command, because backup.tool is \"command\"");
        if (!own && s.has(key)) s.complain(key, "allowed only if backup.tool is \"command\"");
    }
    for (const char* key : {"name", "options"})
        if (own && s.has(key)) s.complain(key, "not allowed if backup.tool is \"command\"");
}

void match_keys(section_reader& s, peer_section& peer) {
    if (s.has("advertise")) {
        if (peer.advertise.wildcard())
            s.complain(
                "advertise",
                fmt::format("found \"{}\", expected an address that other hosts can connect to",
                            to_string(peer.advertise)));
    } else if (!peer.listen.wildcard()) {
        peer.advertise = peer.listen;
    } else if (!s.is_wrong("listen")) {
        s.complain("advertise", fmt::format("missing, expected the host:port that other hosts "
                                            "connect to, because peer.listen is \"{}\"",
                                            to_string(peer.listen)));
    }
    const char* const certificates[] = {"ca_file", "cert_file", "private_key_file"};
    const auto there = [&s](const char* key) { return s.has(key); };
    if (std::none_of(std::begin(certificates), std::end(certificates), there)) return;
    for (const char* key : certificates)
        if (!s.has(key))
            s.complain(key, "missing, expected all of ca_file, cert_file and private_key_file");
}

void match_keys(section_reader& s, const guard_section& guard) {
    if (!guard.enabled && !guard.watchdog.empty())
        s.complain(
            "watchdog",
            "not allowed if guard.enabled is \"off\", because only the guard feeds the watchdog");
}

// sun_path has 108 bytes; the rest is for the names of the sockets.
constexpr std::size_t run_length_max = 80;

void match_keys(section_reader& s, const paths_section& paths) {
    if (paths.run.native().size() > run_length_max)
        s.complain("run", fmt::format("found a path of {} characters, expected at most {}, because "
                                      "Unix sockets are created in it",
                                      paths.run.native().size(), run_length_max));
}

// Judges the commands of hooks.
struct hook_judge {
    section_reader& section;
    bool by_shell;

    template <class T, class Accepted>
    void operator()(const char* key, const T& place, const Accepted&, const char* = "") const {
        if constexpr (std::is_same_v<Accepted, hook_command>) {
            if (place.empty()) return;
            if (const auto judged = accept_hook(place, by_shell); !judged)
                section.complain(key,
                                 fmt::format("found \"{}\", {}", place, judged.error().message));
        }
    }
};

void match_keys(section_reader& s, const hooks_section& hooks) {
    const hook_judge judge{s, hooks.shell};
    keys(judge, hooks);
    if (!hooks.events.empty() && !s.has("event")) s.complain("events", "requires hooks.event");
}

// --- reading ------------------------------------------------------------------------------------

using text_check = std::function<result<std::string>(const std::string&)>;

// Puts the values of one section into their places. An absent or wrong value keeps its default.
class key_reader {
public:
    key_reader(section_reader& section, const text_check& conninfo)
        : section_(section), conninfo_(conninfo) {}

    template <class S, class... More>
    static void read(section_reader& section, const text_check& conninfo, S& place, More... more) {
        require_keys(section, place);
        key_reader reader(section, conninfo);
        keys(reader, place, more...);
        match_keys(section, place);
        section.finish();
    }

    template <class T, class Value>
    void operator()(const char* key, T& place, result<Value> (*accept)(const std::string&),
                    const char* = "") {
        put(place, section_.parsed<Value>(key, accept));
    }
    template <class T>
    void operator()(const char* key, T& place, whole_number range, const char* = "") {
        if (const auto found = section_.integer(key, range.min, range.max))
            place = static_cast<T>(*found);
    }
    void operator()(const char* key, std::string& place, any_command, const char* = "") {
        put(place, section_.text(key, "a command"));
    }
    void operator()(const char* key, std::vector<std::string>& place, name_list, const char* = "") {
        const yaml_node* const names = section_.take(key);
        if (names == nullptr) return;
        for (const yaml_node& item : names->items)
            if (item.type == yaml_node::kind::scalar && !item.text.empty())
                place.push_back(item.text);
        if (names->type != yaml_node::kind::list || place.size() != names->items.size())
            section_.complain(key, "expected a list of names such as [archive_command]");
    }
    void operator()(const char* key, std::string& place, hook_command, const char* = "") {
        put(place, section_.text(key));
    }
    void operator()(const char* key, std::string& place, connection_string, const char* = "") {
        put(place, section_.parsed<std::string>(key, conninfo_));
    }
    template <class S, class... More>
    void section(const char* key, S& place, More... more) {
        section_reader inner = section_.section(key);
        read(inner, conninfo_, place, more...);
    }
    // Keys that are not shown are judged all the same.
    [[nodiscard]] static bool shows(bool) { return true; }

private:
    template <class T, class Value>
    static void put(T& place, std::optional<Value> value) {
        if (value) place = std::move(*value);
    }

    section_reader& section_;
    const text_check& conninfo_;
};

class sections {
public:
    sections(const yaml_node& tree, const conninfo_check& check, std::vector<problem>& problems)
        : problems_(problems), root_(problems, &tree, "", 1), check_(check) {}

    host_config read() {
        auto node = root_.section("node");
        auto postgres = root_.section("postgres");
        auto guard = root_.section("guard");
        const yaml_node* const poolers = root_.take("poolers");
        auto peer = root_.section("peer");
        auto http = root_.section("http");
        auto hooks = root_.section("hooks");
        auto paths = root_.section("paths");
        auto log = root_.section("log");
        root_.finish(explain_unknown);
        read(node, config_.node);
        read(log, config_.log);
        read(peer, config_.peer);
        if (http.present()) read_http(http);
        read(hooks, config_.hooks);
        read(paths, config_.paths);
        if (postgres.present()) read(postgres, config_.postgres.emplace());
        if (guard.present()) read(guard, config_.guard);
        if (poolers != nullptr)
            config_.poolers = read_poolers(
                *poolers, [this](section_reader& s, pooler_section& p) { read(s, p); }, problems_);
        if (!node.is_wrong("role")) match_role(postgres, guard);
        check_places(peer, paths);
        return std::move(config_);
    }

private:
    [[nodiscard]] result<std::string> accept_conninfo(const std::string& text) const {
        if (!check_) return text;
        if (auto judged = check_(text); !judged)
            return error{errc::configuration,
                         fmt::format("expected a connection string: {}", judged.error().message)};
        return text;
    }

    template <class T>
    void read(section_reader& s, T& place) {
        key_reader::read(s, conninfo_, place);
    }

    void read_http(section_reader& s) {
        read(s, config_.http.emplace());
        const auto& ours = config_.http->listen;
        const auto& peer = config_.peer.listen;
        if (ours.port == peer.port &&
            (ours.host == peer.host || ours.wildcard() || peer.wildcard()))
            s.complain("listen",
                       fmt::format("found \"{}\", expected a different port than peer.listen",
                                   to_string(ours)));
    }

    void match_role(section_reader& postgres, section_reader& guard) {
        const bool data = config_.node.role == node_role::data;
        if (data && !postgres.present())
            root_.complain("postgres",
                           "missing, expected a section with data_directory and conninfo, or "
                           "node.role \"witness\" on a host without PostgreSQL");
        if (!data && postgres.present())
            root_.complain("postgres", "not allowed if node.role is \"witness\"");
        if (!data && guard.present())
            root_.complain(
                "guard",
                "not allowed if node.role is \"witness\": there is no PostgreSQL to fence");
        if (!data && !config_.poolers.empty())
            root_.complain(
                "poolers",
                "not allowed if node.role is \"witness\": configure poolers on the data nodes");
    }

    // A data directory is copied, rewound and replaced as a whole: nothing of ours may lie in it.
    void check_places(section_reader& peer, section_reader& paths) {
        if (!config_.postgres || config_.postgres->data_directory.empty()) return;
        const auto& data = config_.postgres->data_directory;
        const auto judge = [&](section_reader& s, std::string_view key, const fs::path& path) {
            if (platform::is_inside(path, data))
                s.complain(key, fmt::format(
                                    "found \"{}\", expected a path outside postgres.data_directory",
                                    path.string()));
        };
        judge(paths, "state", config_.paths.state);
        judge(paths, "run", config_.paths.run);
        judge(peer, "key_file", config_.peer.key_file);
        judge(peer, "ca_file", config_.peer.ca_file);
        judge(peer, "cert_file", config_.peer.cert_file);
        judge(peer, "private_key_file", config_.peer.private_key_file);
    }

    std::vector<problem>& problems_;
    section_reader root_;
    const conninfo_check& check_;
    const text_check conninfo_ = [this](const std::string& text) { return accept_conninfo(text); };
    host_config config_{};
};

}  // namespace

host_config read_sections(const yaml_node& root, const conninfo_check& check,
                          std::vector<problem>& problems) {
    host_config config = sections(root, check, problems).read();
    for (const yaml_entry& section : root.entries) {
        if (section.key != "node") continue;
        for (const yaml_entry& entry : section.value.entries) {
            config.node.states_location |= entry.key == "location";
            config.node.states_priority |= entry.key == "priority";
        }
    }
    return config;
}

std::vector<pooler_section> read_poolers(
    const yaml_node& list, const std::function<void(section_reader&, pooler_section&)>& read_others,
    std::vector<problem>& problems) {
    std::vector<pooler_section> all;
    if (list.type == yaml_node::kind::nothing) return all;
    if (list.type != yaml_node::kind::list) {
        add_problem(problems, {list.line, "poolers", "expected a list, each entry with a console"});
        return all;
    }
    for (const yaml_node& item : list.items) {
        const std::string name = "poolers[" + std::to_string(all.size() + 1) + "]";
        section_reader s(problems, &item, name, item.line);
        pooler_section& p = all.emplace_back();
        p.databases = read_databases(s);
        read_others(s, p);
    }
    return all;
}

std::string describe(const std::vector<pooler_section>& poolers) {
    std::string text;
    for (const pooler_section& p : poolers) {
        text += (text.empty() ? "" : "; ") + p.console + ": ";
        if (p.databases.empty()) text += "all databases";
        for (const std::string& name : p.databases)
            text += (&name == &p.databases.front() ? "" : " ") + name;
        text += ", " + format_duration(p.pause_limit) + ", " +
                (p.aborts_when_busy ? "abort" : "continue");
        if (!p.route_command.empty()) text += ", " + p.route_command;
    }
    return text.empty() ? "(none)" : text;
}

}  // namespace repld::config
