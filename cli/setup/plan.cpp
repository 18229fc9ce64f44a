#include "setup/plan.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>
#include <sstream>

#include <spdlog/fmt/fmt.h>

#include "config/loader.hpp"
#include "config/version_forms.hpp"
#include "core/strings.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/setup_lines.hpp"
#include "setup/access.hpp"

namespace repld::cli::setup {
namespace {

// The part of the plan that concerns PostgreSQL: settings, pg_hba.conf, its unit, a restart. Pure.

using word_list = std::vector<std::string>;

// sudo rules cover the units of later major versions, so that `cluster upgrade` needs no edit.
constexpr int last_sudo_version = 22;

bool contains_word(const word_list& words, const std::string& word) {
    return std::ranges::find(words, word) != words.end();
}

void add_command(plan& result, word_list arguments) {
    result.changes.push_back({.action = change::kind::run, .lines = std::move(arguments)});
}

// Host names are given the benefit of the doubt; `doctor` tries the connection.
bool listens_on(const std::string& listen_addresses, const std::string& address) {
    const bool v6 = address.find(':') != std::string::npos;
    return std::ranges::any_of(
        split_words(listen_addresses, ",\" \t\r\n"), [&](const std::string& entry) {
            if (entry == "localhost" || entry == "::1" || entry.starts_with("127.")) return false;
            return entry == address || entry == (v6 ? "::" : "0.0.0.0") ||
                   !postgres::is_ip_address(entry) || !postgres::is_ip_address(address);
        });
}

// Holding a logical slot after a failover takes a second one (R48). Only a server with logical WAL
// is restarted just for that. Returns whether it has to be.
bool plan_slot_room(change& edit, const server_facts& pg, bool starts_anyway) {
    constexpr std::int64_t slots_least = 40;
    constexpr std::int64_t own_slots = 10;
    const auto level = pg.settings.find("wal_level");
    const bool logical = level != pg.settings.end() && to_lower(level->second) == "logical";
    std::int64_t wanted = std::max(slots_least, pg.live ? pg.live->slots_to_hold + own_slots : 0);
    const auto given = pg.settings.find("max_replication_slots");
    if (given != pg.settings.end())
        wanted = platform::parse_number<std::int64_t>(given->second).value_or(0);
    else if (logical || starts_anyway)
        edit.lines.push_back(fmt::format("max_replication_slots = {}", wanted));
    if (!logical || !pg.running) return false;
    return pg.live ? pg.live->max_slots < wanted : given == pg.settings.end();
}

// Adds only settings that no file has. Returns whether the running server lags behind the files.
bool plan_settings(plan& result, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    const std::string& address = host.address;
    change edit{.action = change::kind::append, .path = settings_file_of(pg), .owner = "postgres"};
    auto settings = pg.settings;
    if (!settings.contains("listen_addresses")) {
        settings["listen_addresses"] = choose_listen_addresses(result, host);
        edit.lines.push_back(fmt::format("listen_addresses = '{}'", settings["listen_addresses"]));
    }
    if (settings.emplace("wal_log_hints", "on").second)
        edit.lines.emplace_back("wal_log_hints = on");

    const bool listens = listens_on(settings["listen_addresses"], address);
    const bool hints = postgres::is_on(settings["wal_log_hints"]);
    if (!listens)
        result.problems.push_back(fmt::format(
            "listen_addresses is '{}', so other hosts cannot connect; add {} to it and run setup "
            "again",
            settings["listen_addresses"], address));
    if (!hints && !(pg.live && pg.live->rewindable))
        result.notices.emplace_back(
            "wal_log_hints is off; without it or data checksums, a former primary is cloned "
            "instead of rewound");
    const bool lags = pg.live ? (listens && !listens_on(pg.live->listen_addresses, address)) ||
                                    (hints && !pg.live->rewindable)
                              : pg.running && !edit.lines.empty();
    const bool lacks_slots = plan_slot_room(edit, pg, lags || !pg.running);
    add_marked(result, std::move(edit));
    return lags || lacks_slots;
}

void plan_sudoers(plan& result, const server_facts& pg, const options& given) {
    change edit{.action = change::kind::append,
                .path = "/etc/sudoers.d/" + given.stem(),
                .mode = 0440,
                .is_sudoers = true};
    word_list units{pg.which.unit};
    for (int later = pg.which.version + 1; later <= last_sudo_version; ++later) {
        const auto form = config::for_version(pg.which.unit, pg.which.version, later);
        if (form.is == config::version_form::meaning::known) units.push_back(form.text);
    }
    const word_list present = split_words(pg.sudoers, ", \t\r\n");
    for (const std::string& unit : units)
        if (!contains_word(present, unit))
            edit.lines.push_back(
                fmt::format("postgres ALL=(root) NOPASSWD: /usr/bin/systemctl start {0}, "
                            "/usr/bin/systemctl stop {0}",
                            unit));
    add_marked(result, std::move(edit));
}

// How repld starts and stops the server.
void plan_control(plan& result, const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    if (host.config) {
        const word_list start = split_words(host.config->postgres->service.start);
        if (start.empty() || !start.front().ends_with("sudo")) return;
        if (pg.has_sudo) return plan_sudoers(result, pg, given);
        result.problems.push_back(
            fmt::format("postgres.service.start in {} needs sudo; install it and run setup again",
                        given.config_file().string()));
        return;
    }
    if (pg.has_sudo) return plan_sudoers(result, pg, given);
    result.notices.emplace_back(
        "sudo is not installed, so repld will start PostgreSQL itself instead of through systemd; "
        "nothing starts it at boot until this host has created or joined a cluster");
    if (!pg.starts_at_boot) return;
    if (!pg.which.is_debian()) return add_command(result, {"systemctl", "disable", pg.which.unit});
    add_marked(result, {.action = change::kind::prepend,
                        .path = pg.which.config_directory / "start.conf",
                        .lines = {"manual"},
                        .owner = "postgres"});
}

void plan_drop_ins(plan& result, const server_facts& pg) {
    if (pg.missing_drop_ins.empty()) return;
    const std::filesystem::path directory = fmt::format(
        "/etc/systemd/system/{}.service.d", pg.which.is_debian() ? "postgresql@" : pg.which.unit);
    result.changes.push_back(
        {.action = change::kind::create_directory, .path = directory, .mode = 0755});
    for (const auto& [name, text] : pg.missing_drop_ins) {
        change file{.action = change::kind::create_file, .path = directory / name};
        std::istringstream input(text);
        for (std::string line; std::getline(input, line);) file.lines.push_back(line);
        result.changes.push_back(std::move(file));
    }
}

void plan_restart(plan& result, const server_facts& pg, const options& given) {
    // On a member, a restart behind repld's back would look like a crash and cause a failover.
    const bool would_start = pg.live && pg.live->config_errors.empty();
    if (!given.restart || pg.member || !would_start) {
        result.restart_required = true;
        return;
    }
    // systemd does not restart a server that it did not start.
    if (!pg.unit_active && pg.which.is_debian())
        add_command(result,
                    {"pg_ctlcluster", std::to_string(pg.which.version), pg.which.cluster, "stop"});
    add_command(result, {"systemctl", "restart", pg.which.unit});
}

void report_server_state(plan& result, const server_facts& pg) {
    if (!pg.configured)
        result.notices.push_back(fmt::format(
            "{} is empty, and will get the primary's configuration when this host joins; to make "
            "it the primary, initialize and start PostgreSQL, then run setup again",
            pg.which.data_directory.string()));
    else if (!pg.running && !pg.member && !pg.which.must_create)
        result.notices.push_back(fmt::format(
            "PostgreSQL is not running; to make it the primary, run \"systemctl start {}\"",
            pg.which.unit));
    if (!pg.login_error.empty() && !pg.member)
        result.problems.push_back(fmt::format(
            "repld must be able to log in as a superuser through the local socket (\"local all "
            "postgres peer\" in pg_hba.conf, or postgres.local_conninfo): {}",
            pg.login_error));
    if (pg.live && !pg.live->config_errors.empty())
        result.problems.push_back(
            "PostgreSQL cannot reload or restart until its configuration is fixed: " +
            pg.live->config_errors);
}

void plan_postgres(plan& result, const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    report_server_state(result, pg);
    if (pg.which.must_create)
        add_command(result, {"pg_createcluster", "--port=5432", std::to_string(pg.which.version),
                             pg.which.cluster});
    bool stale = false;
    if (pg.configured) {
        stale = plan_settings(result, host);
        const bool reloads = plan_access(result, given, host);
        // repld.yaml is written last: without it, an earlier run may have stopped before its
        // reload.
        if (pg.live && (reloads || !host.config))
            result.changes.push_back({.action = change::kind::reload_postgres});
    }
    plan_control(result, given, host);
    plan_drop_ins(result, pg);
    // Without a package, nobody has told systemd about the installed drop-ins yet.
    if (!host.config || !pg.missing_drop_ins.empty())
        add_command(result, {"systemctl", "daemon-reload"});
    if (pg.which.must_create) add_command(result, {"systemctl", "start", pg.which.unit});
    if (stale) plan_restart(result, pg, given);
}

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

std::string port_of(const server_facts& pg) {
    const auto port = pg.settings.find("port");
    return port != pg.settings.end() ? port->second : "5432";
}

std::vector<std::string> config_lines(const options& given, const host_facts& host) {
    std::vector<std::string> lines{
        "# Written by \"replctl setup\", which never changes it again. See repld.yaml(5).",
        "node:", fmt::format("  id: {}", given.id != 0 ? given.id : id_for_name(host.name)),
        "  name: " + yaml_string(host.name)};
    if (given.witness) lines.emplace_back("  role: witness");
    if (!given.location.empty()) lines.push_back("  location: " + yaml_string(given.location));
    if (const auto& pg = host.postgres) {
        lines.emplace_back("postgres:");
        lines.push_back("  data_directory: " + yaml_string(pg->which.data_directory));
        if (!pg->bin_directory.empty())
            lines.push_back("  bin_directory: " + yaml_string(pg->bin_directory));
        lines.push_back(fmt::format("  conninfo: host={} port={} user=repld dbname=repld{}",
                                    host.address, port_of(*pg), security_keywords(*pg)));
        if (pg->has_sudo) {
            lines.emplace_back("  service:");
            lines.push_back("    start: sudo systemctl start " + pg->which.unit);
            lines.push_back("    stop: sudo systemctl stop " + pg->which.unit);
        }
    }
    const config::endpoint listen{choose_peer_listen(host), host.peer_port};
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
    if (host.postgres && port_of(*host.postgres) == std::to_string(host.peer_port))
        return error{errc::usage, fmt::format("port {} is PostgreSQL's", host.peer_port),
                     "--port is the port on which the daemons talk to each other.",
                     "Omit --port, or choose an unused one."};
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
    if (host.postgres)
        if (auto safe = check_access_changes(given, host); !safe) return safe.error();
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
    if (host.config_directory_is_foreign)
        made.changes.push_back({.lines = {"chown", "--no-dereference", given.user() + ":",
                                          given.config_file().parent_path()}});
    if (host.postgres) plan_postgres(made, given, host);
    if (!host.config) {
        auto file = new_config(given, host);
        if (!file) return file.error();
        made.changes.push_back(std::move(*file));
    }
    plan_units(made, host);
    return made;
}

}  // namespace repld::cli::setup
