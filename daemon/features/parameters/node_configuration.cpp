#include "features/parameters/node_configuration.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <clocale>

#include "config/endpoint.hpp"
#include "features/parameters/hba_comparison.hpp"
#include "features/parameters/host_settings.hpp"
#include "features/parameters/server_certificate.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_command.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

constexpr int has_ident_view = 150000;

constexpr const char* hba_sql = R"(
SELECT type, to_json(database) AS databases, to_json(user_name) AS users, address, netmask,
  auth_method, to_json(options) AS options
FROM pg_hba_file_rules() WHERE error IS NULL)";

constexpr const char* invalid_hba_lines_sql = R"(
SELECT 'line ' || line_number AS item FROM pg_hba_file_rules() WHERE type IS NULL)";

// The view ends at such an error, so the parameters after it would pass for unset.
constexpr const char* syntax_errors_sql = R"(
SELECT sourcefile || ':' || sourceline AS item FROM pg_file_settings
WHERE name IS NULL AND error IS NOT NULL AND sourcefile IS NOT NULL)";

constexpr const char* ident_sql = R"(
SELECT concat_ws(' ', map_name, sys_name, pg_username) AS item
FROM pg_ident_file_mappings() WHERE error IS NULL
  AND (SELECT size IS NOT NULL FROM pg_stat_file(current_setting('ident_file'), true)))";

constexpr const char* ident_file_sql = R"(
SELECT item
FROM pg_read_file(current_setting('ident_file'), 0, 1048576, true) content,
  regexp_split_to_table(content, '\n') line,
  btrim(regexp_replace(regexp_replace(line, '#.*|"', '', 'g'), '\s+', ' ', 'g')) item
WHERE item <> '')";

constexpr const char* software_sql = R"(
SELECT 'extension ' || name AS item, coalesce(default_version, 'installed') AS version
  FROM pg_available_extensions()
UNION ALL SELECT 'library ' || left(file, -3), 'installed'
  FROM pg_config() c, pg_ls_dir(c.setting) file WHERE c.name = 'PKGLIBDIR' AND file LIKE '%.so'
UNION ALL SELECT 'collation libc', pg_collation_actual_version(min(oid)) FROM pg_collation
  WHERE collprovider = 'c' AND collcollate !~ '^(C|POSIX)($|\.)'
UNION ALL SELECT 'collation icu', pg_collation_actual_version(oid) FROM pg_collation
  WHERE collname = 'und-x-icu' AND collprovider = 'i')";

constexpr const char* locales_sql =
    "SELECT DISTINCT unnest(ARRAY[datcollate::text, datctype::text]) AS item FROM pg_database";

constexpr const char* databases_sql =
    "SELECT datname AS item FROM pg_database WHERE datallowconn AND datconnlimit <> -2";

// Of one database. datlocprovider exists from version 15 on.
constexpr const char* software_in_use_sql = R"(
WITH db AS (SELECT datcollate::text, datctype::text,
  coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') AS provider
  FROM pg_database d WHERE datname = current_database()),
collations (provider, locale) AS (SELECT provider, datcollate FROM db
  UNION SELECT collprovider::text, collcollate::text FROM pg_collation
  WHERE oid IN (SELECT unnest(indcollation::oid[]) FROM pg_index))
SELECT 'extension ' || extname AS item FROM pg_extension
UNION SELECT 'library ' || regexp_replace(probin, '^.*/|\.so$', '', 'g') FROM pg_proc
  WHERE probin IS NOT NULL
UNION SELECT 'library ' || plugin FROM pg_get_replication_slots() WHERE plugin IS NOT NULL
UNION SELECT 'library ' || regexp_replace(setting, '^.*/|\.so$', '', 'g') FROM pg_settings
  WHERE name = 'archive_library' AND setting <> ''
UNION SELECT 'locale ' || unnest(ARRAY[datcollate, datctype]) FROM db
UNION SELECT 'collation icu' FROM collations WHERE provider = 'i'
UNION SELECT 'collation libc' FROM collations
  WHERE provider = 'c' AND locale !~ '^(C|POSIX)($|\.)')";

// An unlogged relation has an initialization fork. Its catalog would take a session per database.
constexpr const char* unlogged_sql = R"(
WITH roots (path) AS MATERIALIZED (SELECT 'base' UNION ALL
  SELECT format('pg_tblspc/%s/%s', space, version)
  FROM pg_ls_dir('pg_tblspc') space, pg_ls_dir('pg_tblspc/' || space, true, false) version
  WHERE version LIKE 'PG\_%')
SELECT DISTINCT datname AS item FROM pg_database d, roots WHERE NOT pg_is_in_recovery()
  AND EXISTS (SELECT FROM pg_ls_dir(path || '/' || d.oid, true, false) f WHERE f LIKE '%\_init'))";

using item_set = std::set<std::string>;

task<result<item_set>> query_items(postgres::connection& session, const char* sql,
                                   boot_time deadline) {
    const auto rows = co_await session.query_simple(sql, deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    item_set items;
    for (std::size_t row = 0; row < rows->size(); ++row) items.insert(rows->text(row, "item"));
    co_return items;
}

std::vector<api::hba_rule> hba_rules_of(const postgres::row_set& rows) {
    std::vector<api::hba_rule> rules;
    for (std::size_t row = 0; row < rows.size(); ++row) {
        const auto list = [&](const char* column) {
            std::vector<std::string> words;
            const json array = json::parse(rows.text(row, column), nullptr, false);
            for (const json& word : array)
                if (word.is_string()) words.push_back(word.get<std::string>());
            return words;
        };
        rules.push_back({rows.text(row, "type"), list("databases"), list("users"),
                         cidr_of(rows.text(row, "address"), rows.text(row, "netmask")),
                         rows.text(row, "auth_method"), list("options")});
    }
    return rules;
}

// Blocks on the disk.
item_set installed_locales(const item_set& names) {
    item_set installed;
    for (const std::string& name : names) {
        const locale_t locale = ::newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, name.c_str(), nullptr);
        if (locale == nullptr) continue;
        ::freelocale(locale);
        installed.insert(name);
    }
    return installed;
}

item_set own_names_of(const node_services& node) {
    const member self = node.cluster.own_member();
    item_set names{self.name, node.server->instance().settings().data_directory.string()};
    if (utsname host{}; ::uname(&host) == 0) names.insert(host.nodename);
    if (const auto address = config::parse_endpoint(self.address)) names.insert(address->host);
    if (const auto conninfo = postgres::conninfo::parse(self.conninfo))
        for (const char* key : {"host", "hostaddr"})
            names.insert(conninfo->get(key).value_or(self.name));
    return names;
}

// Nothing: a database did not answer in time.
task<std::optional<item_set>> scan_databases_of(const node_services& node,
                                                postgres::connection& session, boot_time deadline) {
    const auto databases = co_await query_items(session, databases_sql, deadline);
    const auto conninfo = postgres::conninfo::parse(node.host.conninfo.own_session());
    if (!databases || !conninfo) co_return std::nullopt;
    item_set all;
    for (const std::string& database : *databases) {
        std::string where = conninfo->with("dbname", database).to_string();
        const auto opened =
            co_await postgres::connection::open(std::move(where), deadline - platform::boot_now());
        if (!opened) co_return std::nullopt;
        auto used = co_await query_items(**opened, software_in_use_sql, deadline);
        if (!used) co_return std::nullopt;
        all.merge(*used);
    }
    co_return all;
}

// From the file, which a promotion reloads.
task<void> collect_certificate(const node_services& node, api::node_configuration& into,
                               boot_time deadline) {
    const auto value_of = [&into](const char* name, const char* by_default) {
        const auto found = std::ranges::find(into.parameters, name, &api::parameter_state::name);
        return found != into.parameters.end() ? found->value : by_default;
    };
    const auto own = postgres::conninfo::parse(node.cluster.own_member().conninfo);
    if (!own || value_of("ssl", "off") != "on") co_return;
    auto read = async::job(
        read_server_certificate,
        node.server->instance().settings().data_directory / value_of("ssl_cert_file", "server.crt"),
        own->get("host").value_or(""));
    const auto found =
        co_await node.host.disk.run(std::move(read), deadline - platform::boot_now());
    if (found) into.certificate = *found;
}

task<result<void>> collect_software(const node_services& node, postgres::connection& session,
                                    api::node_configuration& into, boot_time deadline) {
    const auto rows = co_await session.query_simple(software_sql, deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    for (std::size_t row = 0; row < rows->size(); ++row)
        if (const auto version = rows->at(row, "version"))
            into.software[rows->text(row, "item")] = *version;
    // pg_collation has only the locales that existed at initdb.
    if (std::array<char, 64> libc{};
        ::confstr(_CS_GNU_LIBC_VERSION, libc.data(), libc.size()) > 0) {
        const std::string_view text = libc.data();  // "glibc 2.36"
        into.software.try_emplace("collation libc", text.substr(text.find(' ') + 1));
    }
    const auto wanted = co_await query_items(session, locales_sql, deadline);
    if (!wanted) co_return wanted.error();
    const auto locales = co_await node.host.disk.run(async::job(installed_locales, *wanted),
                                                     deadline - platform::boot_now());
    if (!locales) co_return locales.error();
    for (const std::string& name : *locales) into.software["locale " + name] = "installed";
    const auto command =
        std::ranges::find(into.parameters, "archive_command", &api::parameter_state::name);
    if (command == into.parameters.end()) co_return result<void>{};
    const auto missing = co_await node.host.disk.run(
        async::job(postgres::missing_program, command->value, node.server->last().postmaster),
        deadline - platform::boot_now());
    into.missing_archiver = missing.value_or("");
    co_return result<void>{};
}

}  // namespace

bool refuses_standbys(const node_services& node) {
    if (node.cluster.state() == nullptr) return false;
    bool any = false;
    for (const member& m : node.cluster.state()->members) {
        if (m.role != node_role::data || m.id == node.cluster.id()) continue;
        const node_status* const status = node.peers.status(m.id);
        if (status == nullptr || !status->cannot_follow.contains(node.cluster.id())) return false;
        any = true;
    }
    return any;
}

task<result<api::node_configuration>> collect_configuration(node_services node, bool scan_databases,
                                                            duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    const auto opened =
        co_await postgres::connection::open(node.host.conninfo.own_session(), limit);
    if (!opened) co_return opened.error();
    postgres::connection& session = **opened;
    const auto broken = co_await query_items(session, syntax_errors_sql, deadline);
    if (!broken) co_return broken.error();
    const auto hba_errors = co_await query_items(session, invalid_hba_lines_sql, deadline);
    if (!hba_errors) co_return hba_errors.error();
    auto parameters = co_await read_parameters(session, deadline - platform::boot_now());
    if (!parameters) co_return parameters.error();
    std::erase_if(*parameters,
                  [](const api::parameter_state& p) { return p.file.empty() && !p.running; });
    // No reload succeeds, so the values in force stay.
    if (!broken->empty())
        for (api::parameter_state& p : *parameters) {
            p.value = p.in_force();
            p.running.reset();
            p.needs_restart = false;
        }
    const auto hba = co_await session.query_simple(hba_sql, deadline - platform::boot_now());
    if (!hba) co_return hba.error();
    const int version = session.server_version();
    const char* const ident_query = version >= has_ident_view ? ident_sql : ident_file_sql;
    auto ident = co_await query_items(session, ident_query, deadline);
    if (!ident) co_return ident.error();

    api::node_configuration found{std::move(*parameters), hba_rules_of(*hba), std::move(*ident)};
    const auto software = co_await collect_software(node, session, found, deadline);
    if (!software) co_return software.error();
    co_await collect_certificate(node, found, deadline);
    if (scan_databases) found.software_in_use = co_await scan_databases_of(node, session, deadline);
    // Last, and optional: it lists every file.
    const duration left = deadline - platform::boot_now();
    const auto unlogged =
        co_await query_items(session, unlogged_sql, platform::boot_now() + left / 4);
    found.with_unlogged_tables = unlogged.value_or(item_set());
    found.version = fmt::format("{}.{}", version / 10000, version % 10000);
    found.own_names = own_names_of(node);
    if (!hba_errors->empty()) found.hba_error = *hba_errors->begin();
    if (!broken->empty()) found.settings_error = *broken->begin();
    found.refuses_standbys = refuses_standbys(node);
    found.host = host_settings_of(node.host.config);
    if (const auto& section = node.host.config.postgres)
        found.accepted.insert(section->accept_differences.begin(),
                              section->accept_differences.end());
    co_return found;
}

}  // namespace repld
