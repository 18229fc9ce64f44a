#include "setup/plan_postgres.hpp"

#include <arpa/inet.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <sstream>

#include "config/version_forms.hpp"
#include "schema/hba_lines.hpp"

namespace repld::cli::setup {
namespace {

using word_list = std::vector<std::string>;

// sudo rules cover the units of later major versions, so that `cluster upgrade` needs no edit.
constexpr int last_sudo_version = 22;

word_list split_words(std::string text, std::string_view separators = "") {
    std::ranges::replace_if(
        text, [&](char c) { return separators.find(c) != std::string_view::npos; }, ' ');
    std::istringstream input(text);
    word_list words;
    for (std::string word; input >> word;) words.push_back(word);
    return words;
}

// The words of each line, without comments.
std::vector<word_list> split_rules(const std::string& text) {
    std::vector<word_list> rules;
    std::istringstream input(text);
    for (std::string line; std::getline(input, line);)
        rules.push_back(split_words(line.substr(0, line.find('#'))));
    return rules;
}

bool contains_word(const word_list& words, const std::string& word) {
    return std::ranges::find(words, word) != words.end();
}

void add_command(plan& result, word_list arguments) {
    result.changes.push_back({.action = change::kind::run, .lines = std::move(arguments)});
}

// False: there are no lines to add.
bool add_marked(plan& result, change edit) {
    if (edit.lines.empty()) return false;
    for (std::string& line : edit.lines) line += line_marker;
    result.changes.push_back(std::move(edit));
    return true;
}

bool is_ip_literal(const std::string& text) {
    in6_addr ignored{};
    return inet_pton(AF_INET, text.c_str(), &ignored) == 1 ||
           inet_pton(AF_INET6, text.c_str(), &ignored) == 1;
}

// Host names are given the benefit of the doubt; `doctor` tries the connection.
bool listens_on(const std::string& listen_addresses, const std::string& address) {
    const bool v6 = address.find(':') != std::string::npos;
    return std::ranges::any_of(split_words(listen_addresses, ",\""), [&](const std::string& entry) {
        if (entry == "localhost" || entry == "::1" || entry.starts_with("127.")) return false;
        return entry == address || entry == (v6 ? "::" : "0.0.0.0") || !is_ip_literal(entry) ||
               !is_ip_literal(address);
    });
}

bool is_true(std::string value) {
    std::ranges::transform(value, value.begin(), [](unsigned char c) { return std::tolower(c); });
    return value == "on" || value == "1" || value.starts_with('t') || value.starts_with('y');
}

// Adds only settings that no file has. Returns whether the running server lags behind the files.
bool plan_settings(plan& result, const server_facts& pg, const std::string& address) {
    change edit{.action = change::kind::append,
                .path = pg.which.config_directory /
                        (pg.has_conf_d ? "conf.d/repld.conf" : "postgresql.conf"),
                .owner = "postgres"};
    auto settings = pg.settings;
    if (settings.emplace("listen_addresses", "*").second)
        edit.lines.emplace_back("listen_addresses = '*'");
    if (settings.emplace("wal_log_hints", "on").second)
        edit.lines.emplace_back("wal_log_hints = on");
    const bool edited = add_marked(result, std::move(edit));

    const bool listens = listens_on(settings["listen_addresses"], address);
    const bool hints = is_true(settings["wal_log_hints"]);
    if (!listens)
        result.problems.push_back(fmt::format(
            "listen_addresses is '{}', so other hosts cannot connect; add {} to it and run setup "
            "again",
            settings["listen_addresses"], address));
    if (!hints && !(pg.live && pg.live->rewindable))
        result.notices.emplace_back(
            "wal_log_hints is off; without it or data checksums, a former primary is cloned "
            "instead of rewound");
    if (!pg.live) return pg.running && edited;
    return (listens && !listens_on(pg.live->listen_addresses, address)) ||
           (hints && !pg.live->rewindable);
}

// An operator's own rules for the role count as complete: setup does not widen them unasked.
bool plan_hba(plan& result, const server_facts& pg, const word_list& allowed) {
    const auto rules = split_rules(pg.hba);
    const std::string role = schema::hba_word(pg.role);
    const auto has_rule = [&](const std::string& database, const std::string& network) {
        return std::ranges::any_of(rules, [&](const word_list& rule) {
            return rule.size() >= 5 && rule[0].starts_with("host") &&
                   !contains_word(rule, "reject") &&
                   contains_word(split_words(rule[1], ","), database) &&
                   contains_word(split_words(rule[2], ","), role) &&
                   (network.empty() || rule[3] == network);
        });
    };
    // Our lines go first, and must not open a way around a rule that enforces TLS.
    const bool tls_only = std::ranges::any_of(rules, [](const word_list& rule) {
        return contains_word(rule, "hostnossl") && contains_word(rule, "reject");
    });
    change edit{.action = change::kind::prepend, .path = pg.hba_file, .owner = "postgres"};
    word_list networks = allowed;
    networks.insert(networks.begin(), "");
    for (const std::string& network : networks) {
        for (const auto& database : {schema::hba_word(pg.database), std::string("replication")}) {
            const std::string line =
                fmt::format("{} {} {} {} scram-sha-256", tls_only ? "hostssl" : "host", database,
                            role, network.empty() ? "samenet" : network);
            if (!has_rule(database, network) && !contains_word(edit.lines, line))
                edit.lines.push_back(line);
        }
    }
    return add_marked(result, std::move(edit));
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
    const word_list present = split_words(pg.sudoers, ",");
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
        "sudo is not installed, so repld will start PostgreSQL itself instead of through systemd");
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

}  // namespace

void plan_postgres(plan& result, const options& given, const host_facts& host) {
    const server_facts& pg = *host.postgres;
    report_server_state(result, pg);
    if (pg.which.must_create)
        add_command(result, {"pg_createcluster", "--port=5432", std::to_string(pg.which.version),
                             pg.which.cluster});
    bool stale = false;
    if (pg.configured) {
        stale = plan_settings(result, pg, host.address);
        const bool hba_edited = plan_hba(result, pg, given.allow);
        // repld.yaml is written last: without it, an earlier run may have stopped before its
        // reload.
        if (pg.live && (hba_edited || !host.config))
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

}  // namespace repld::cli::setup
