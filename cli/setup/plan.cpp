#include "setup/plan.hpp"

#include <arpa/inet.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include "config/loader.hpp"
#include "setup/plan_postgres.hpp"

namespace repld::cli::setup {
namespace {

// Names are unique in a cluster, so a hash of the name needs no coordination between hosts, differs
// between cloned machines, and survives a reinstallation. Two names share an id once in a billion;
// the join is then refused, as for any duplicate. FNV-1a; nine digits, the most that --node takes.
node_id id_for_name(const std::string& name) {
    std::uint64_t hash = 14695981039346656037ULL;
    for (const char c : name) hash = (hash ^ static_cast<unsigned char>(c)) * 1099511628211ULL;
    return static_cast<node_id>(hash % 999'999'999 + 1);
}

std::string yaml_string(const std::string& text) {
    std::string quoted = "'";
    for (const char c : text) quoted += c == '\'' ? std::string("''") : std::string(1, c);
    return quoted + "'";
}

std::vector<std::string> config_lines(const options& given, const host_facts& host) {
    std::vector<std::string> lines{
        "# Written by \"replctl setup\", which never changes it again. See repld.yaml(5).",
        "node:", fmt::format("  id: {}", given.id != 0 ? given.id : id_for_name(host.name)),
        "  name: " + yaml_string(host.name)};
    if (given.witness) lines.emplace_back("  role: witness");
    if (!given.location.empty()) lines.push_back("  location: " + yaml_string(given.location));
    if (const auto& pg = host.postgres) {
        const auto port = pg->settings.find("port");
        lines.emplace_back("postgres:");
        lines.push_back("  data_directory: " + yaml_string(pg->which.data_directory));
        if (!pg->bin_directory.empty())
            lines.push_back("  bin_directory: " + yaml_string(pg->bin_directory));
        lines.push_back(fmt::format("  conninfo: host={} port={} user=repld dbname=repld",
                                    host.address,
                                    port != pg->settings.end() ? port->second : "5432"));
        if (pg->has_sudo) {
            lines.emplace_back("  service:");
            lines.push_back("    start: sudo systemctl start " + pg->which.unit);
            lines.push_back("    stop: sudo systemctl stop " + pg->which.unit);
        }
    }
    const bool v6 = host.address.find(':') != std::string::npos;
    const config::endpoint listen{v6 ? "::" : "0.0.0.0", host.peer_port};
    const config::endpoint advertise{host.address, host.peer_port};
    lines.emplace_back("peer:");
    lines.push_back("  listen: " + yaml_string(to_string(listen)));
    lines.push_back("  advertise: " + yaml_string(to_string(advertise)));
    if (!given.instance.empty()) {
        lines.push_back(fmt::format("  key_file: /etc/repld/{}.key", given.instance));
        lines.emplace_back("paths:");
        lines.push_back("  state: /var/lib/" + given.stem());
        lines.push_back("  run: /run/" + given.stem());
    }
    return lines;
}

result<change> new_config(const options& given, const host_facts& host) {
    if (host.postgres && host.postgres->member && given.id == 0)
        return error{
            errc::refused,
            fmt::format("{} belongs to a repld cluster, but {} does not exist",
                        host.postgres->which.data_directory.string(), given.config_file().string()),
            "",
            "Restore that file, or pass this member's --id and --name, as shown by "
            "\"replctl cluster show\" on another member."};
    change file{.action = change::kind::create_file,
                .path = given.config_file(),
                .lines = config_lines(given, host)};
    const auto parsed = config::parse(edited_content("", file));
    if (parsed.problems.empty()) return file;
    return error{errc::usage, "the resulting repld.yaml would be invalid",
                 to_string(given.config_file().string(), parsed.problems.front()),
                 "Pass a valid --name, --address or --location."};
}

// An option that the existing file contradicts must not look as if it had been applied.
result<void> check_against_config(const options& given, const config::host_config& existing) {
    const std::pair<const char*, bool> conflicts[] = {
        {"--name", !given.name.empty() && given.name != existing.node.name},
        {"--id", given.id != 0 && given.id != existing.node.id},
        {"--location", !given.location.empty() && given.location != existing.node.location},
        {"--address", !given.address.empty() && given.address != existing.peer.advertise.host},
        {"--port", given.port != 0 && given.port != existing.peer.advertise.port}};
    for (const auto& [option, differs] : conflicts)
        if (differs)
            return error{errc::refused,
                         fmt::format("{} differs from the value in {}", option,
                                     given.config_file().string()),
                         "Setup never changes an existing repld.yaml.",
                         "Omit the option, or edit the file. Before the host has joined a "
                         "cluster, you can also delete the file."};
    return {};
}

void plan_units(plan& result, const host_facts& host) {
    // A running daemon has read a configuration file that has since been deleted.
    if (!host.config && host.units.back().active)
        result.changes.push_back({.lines = {"systemctl", "restart", host.units.back().name}});
    change enable{.lines = {"systemctl", "enable", "--now"}};
    const std::size_t without_units = enable.lines.size();
    for (const unit_state& unit : host.units)
        if (!unit.enabled || !unit.active) enable.lines.push_back(unit.name);
    if (enable.lines.size() > without_units) result.changes.push_back(std::move(enable));
}

bool consists_of(std::string_view text, std::string_view punctuation) {
    return std::ranges::all_of(text, [&](unsigned char c) {
        return std::isalnum(c) != 0 || punctuation.find(static_cast<char>(c)) != std::string::npos;
    });
}

bool is_network(const std::string& text) {
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos) return false;
    unsigned bits = 0;
    const char* const end = text.data() + text.size();
    const auto [stop, failure] = std::from_chars(text.data() + slash + 1, end, bits);
    const bool v6 = text.find(':') != std::string::npos;
    in6_addr ignored{};
    return failure == std::errc() && stop == end && bits <= (v6 ? 128U : 32U) &&
           inet_pton(v6 ? AF_INET6 : AF_INET, text.substr(0, slash).c_str(), &ignored) == 1;
}

error invalid_option(const char* option, const std::string& value, const char* hint) {
    return {errc::usage, fmt::format("invalid value \"{}\" for {}", value, option), "", hint};
}

}  // namespace

result<void> check_options(const options& given) {
    // These two names would collide with repld.yaml and cluster.key of the plain units.
    if (!consists_of(given.instance, "_-") || given.instance == "repld" ||
        given.instance == "cluster")
        return invalid_option(
            "--instance", given.instance,
            "Use letters, digits, \"_\" and \"-\", and neither \"repld\" nor \"cluster\".");
    const std::string& address = given.address;
    const bool is_local = address == "localhost" || address == "::1" || address.starts_with("127.");
    if (!consists_of(address, ".:_-") || is_local || std::ranges::count(address, ':') == 1)
        return invalid_option("--address", address,
                              "Pass an IP address or host name that the other hosts can reach, "
                              "without a port.");
    for (const std::string& network : given.allow)
        if (!is_network(network))
            return invalid_option("--allow", network,
                                  "Use CIDR notation, such as 10.1.0.0/24 or 10.1.0.12/32.");
    return {};
}

result<plan> make_plan(const options& given, const host_facts& host) {
    if (host.config)
        if (auto consistent = check_against_config(given, *host.config); !consistent)
            return consistent.error();
    plan made;
    if (!host.user_exists)
        made.changes.push_back({.lines = {"useradd", "--system", "--user-group", "--home-dir",
                                          "/var/lib/repld", "--no-create-home", given.user()}});
    // The daemon stores the cluster key there.
    if (!host.config_directory_exists)
        made.changes.push_back({.action = change::kind::create_directory,
                                .path = given.config_file().parent_path(),
                                .owner = given.user(),
                                .mode = 0755});
    if (host.postgres) plan_postgres(made, given, host);
    if (!host.config) {
        auto file = new_config(given, host);
        if (!file) return file.error();
        made.changes.push_back(std::move(*file));
    }
    plan_units(made, host);
    return made;
}

std::string edited_content(std::string content, const change& edit) {
    const char* const line_end = content.find("\r\n") != std::string::npos ? "\r\n" : "\n";
    std::string added;
    for (const std::string& line : edit.lines) added += line + line_end;
    if (edit.action == change::kind::prepend) {
        constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
        return content.insert(content.starts_with(byte_order_mark) ? byte_order_mark.size() : 0,
                              added);
    }
    if (!content.empty() && !content.ends_with('\n')) content += line_end;
    return content + added;
}

}  // namespace repld::cli::setup
