#include "operations/upgrade/upgrade_facts.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <sstream>

#include "core/strings.hpp"
#include "operations/refusal.hpp"
#include "operations/upgrade/new_home.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/upgrade/single_user.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_subscriptions.hpp"
#include "process/runner.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;
using host_facts = api::upgrade_host_facts;

constexpr duration upgrade_facts_limit = std::chrono::seconds(10);
constexpr duration database_size_limit = std::chrono::seconds(45);  // it looks at every file
constexpr std::size_t databases_max = 1000;
constexpr std::size_t control_bytes_max = 64 * 1024;

constexpr const char* old_server_sql = R"(
SELECT json_build_object(
  'version', current_setting('server_version_num')::int / 10000,
  'databases', (SELECT json_agg(datname) FROM pg_database WHERE datallowconn),
  'bytes', (SELECT sum(pg_database_size(oid))::bigint FROM pg_database),
  'prepared', (SELECT count(*) FROM pg_prepared_xacts),
  'logical_slots', (SELECT coalesce(json_agg(slot_name), '[]') FROM pg_replication_slots
     WHERE slot_type = 'logical'),
  'physical_slots', (SELECT coalesce(json_agg(slot_name), '[]') FROM pg_replication_slots
     WHERE slot_type = 'physical' AND NOT temporary AND slot_name !~ '^repld_([0-9]+|rewind)$'),
  'subscriptions', (SELECT coalesce(json_agg(datname || '.' || subname), '[]')
     FROM pg_subscription JOIN pg_database d ON d.oid = subdbid),
  'unarchived', (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'),
  'archives', current_setting('archive_mode') <> 'off')::text AS facts)";

// Lets `job` add to the facts on the disk worker. After an error they are unchanged.
task<result<void>> add_from_disk(host_service& host, host_facts& facts,
                                 std::function<void(host_facts&)> job) {
    std::function<result<host_facts>()> on_copy = [copy = facts, job = std::move(job)]() mutable {
        job(copy);
        return copy;
    };
    auto extended = co_await host.disk.run(std::move(on_copy), upgrade_facts_limit);
    if (!extended) co_return extended.error();
    facts = std::move(*extended);
    co_return result<void>();
}

// Why this data directory cannot be replaced; empty: it can.
std::string layout_problem(const fs::path& data) {
    if (postgres::stays_in_place(data))
        return fmt::format(
            R"("{}" cannot be renamed: it is a mount point, or its parent is not writable)",
            data.string());
    const auto wal = postgres::plan_upgrade_wal(data);
    if (wal) return {};
    return wal.error().code == errc::refused ? wal.error().message
                                             : "pg_wal is a broken symbolic link";
}

std::string path_problem(const new_home& home) {
    const auto plain = [](char c) {
        return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
               std::string_view("/._-").find(c) != std::string_view::npos;
    };
    for (const fs::path& each :
         {home.before.data, home.before.configuration, home.now.data, home.now.configuration}) {
        const std::string path = each.string();
        if (!std::all_of(path.begin(), path.end(), plain))
            return fmt::format(R"("{}" contains characters that pg_upgrade does not support)",
                               path);
    }
    return {};
}

task<void> add_layout(host_service& host, int version, host_facts& facts) {
    std::function<void(host_facts&)> job =
        [data = host.config.postgres->data_directory](host_facts& found) {
            found.layout_problem = layout_problem(data);
            // Neither pg_upgrade nor an undo could start the old server.
            if (std::string mode = postgres::mode_problem(data); !mode.empty()) {
                found.layout_problem = std::move(mode);
                found.layout_hint = "Correct it with chmod.";
            }
            std::error_code failed;
            const auto space = fs::space(data, failed);
            if (!failed) found.free_bytes = space.available;
            if (const auto file = postgres::conf_outside(data))
                found.configuration = file->parent_path().string();
        };
    const auto added = co_await add_from_disk(host, facts, std::move(job));
    if (!added) facts.layout_problem = added.error().message;
    if (!facts.layout_problem.value_or("").empty()) co_return;
    const auto home = co_await find_home(host, version);
    if (!home) {
        facts.layout_problem = one_line(home.error());
        facts.layout_hint = home.error().hint;
        co_return;
    }
    facts.layout_problem = path_problem(*home);
    if (home->is_another()) facts.new_data = home->now.data.string();
    facts.new_configuration = home->now.configuration.string();
}

task<void> add_settings(host_service& host, host_facts& facts) {
    const fs::path data = host.config.postgres->data_directory;
    const fs::path next = facts.new_configuration.value_or("");
    std::function<result<bool>()> exists = [next] {
        std::error_code failed;
        return !next.empty() && fs::exists(next, failed);
    };
    // A configuration that the operator has prepared is used as it is. Otherwise repld makes a
    // copy.
    const auto found = co_await host.disk.run(std::move(exists), upgrade_facts_limit);
    const bool prepared = found.value_or(false);
    const postgres::server_home home{data, prepared ? next : fs::path(facts.configuration)};
    const fs::path programs = facts.programs;
    const auto unknown =
        co_await postgres::find_unknown_settings(programs, home, upgrade_facts_limit);
    if (!unknown) {
        facts.wrong_settings = unknown.error().detail;
        co_return;
    }
    std::vector<fs::path> copied{data};
    if (!prepared) copied.push_back(home.configuration);
    std::function<void(host_facts&)> classify = [all = *unknown, copied](host_facts& into) {
        const auto elsewhere = postgres::left_to_owner(all, copied);
        for (const postgres::unknown_setting& each : all) {
            if (std::find(elsewhere.begin(), elsewhere.end(), each) != elsewhere.end())
                into.owner_settings.push_back(postgres::place_of(each));
            else
                into.unknown_settings.push_back(each.name);
        }
    };
    const auto added = co_await add_from_disk(host, facts, std::move(classify));
    if (!added) facts.wrong_settings = added.error().message;
}

// The version in "default_version = '1.4'" of a control file; empty: it names none.
std::string default_version(const fs::path& control) {
    const std::string text = platform::read_file(control, control_bytes_max).value_or("");
    const std::string key = "default_version";
    for (auto at = text.find(key); at != std::string::npos; at = text.find(key, at + 1)) {
        const auto begin = text.find('\'', at);
        const auto end = text.find('\'', begin + 1);
        if ((at == 0 || text[at - 1] == '\n') && end != std::string::npos)
            return text.substr(begin + 1, end - begin - 1);
    }
    return {};
}

// Blocks on the disk.
void compare_extensions(const fs::path& directory, const api::extension_versions& used,
                        host_facts& facts) {
    for (const auto& [name, versions] : used) {
        const fs::path control = directory / (name + ".control");
        std::error_code failed;
        if (!fs::exists(control, failed)) {
            facts.missing_extensions.push_back(name);
            continue;
        }
        const std::string next = default_version(control);
        if (!next.empty() && versions.size() > versions.count(next))
            facts.older_extensions.push_back(fmt::format("{} ({})", name, next));
    }
}

task<void> add_extensions(const node_services& node, api::upgrade_facts_request request,
                          host_facts& facts) {
    process::command pg_config(
        {(fs::path(facts.programs) / "pg_config").string(), "--sharedir", "--pkglibdir"});
    const auto printed = co_await process::run_command(std::move(pg_config), upgrade_facts_limit);
    if (!printed || !printed->succeeded()) co_return;
    std::istringstream lines(printed->output);
    std::string share;
    std::string libraries;
    std::getline(lines, share);
    std::getline(lines, libraries);
    const auto preloaded = co_await node.server->instance().query_value(
        "SELECT CASE pg_catalog.current_setting('dynamic_library_path') WHEN '$libdir'"
        " THEN pg_catalog.current_setting('shared_preload_libraries') ELSE '' END",
        upgrade_facts_limit);
    std::function<void(host_facts&)> job =
        [share, libraries, used = request.extensions,
         names = libraries_in(preloaded.value_or(""))](host_facts& found) {
            compare_extensions(fs::path(share) / "extension", used, found);
            std::error_code failed;
            for (const std::string& name : names)
                if (!fs::exists(fs::path(libraries) / (name + ".so"), failed))
                    found.missing_libraries.push_back(name);
        };
    static_cast<void>(co_await add_from_disk(node.host, facts, std::move(job)));
}

void set_no_programs(host_facts& facts, const error& why) {
    facts.no_programs = fmt::format("{}. {}", why.message, why.detail);
    facts.no_programs_hint = why.hint;
}

task<result<void>> add_database(std::string conninfo, old_server_facts& facts) {
    auto opened = co_await postgres::connection::open(std::move(conninfo), upgrade_facts_limit);
    if (!opened) co_return opened.error();
    const auto extensions = co_await (*opened)->query(
        "SELECT extname, extversion FROM pg_catalog.pg_extension", {}, upgrade_facts_limit);
    if (!extensions) co_return extensions.error();
    for (std::size_t row = 0; row < extensions->size(); ++row)
        facts.extensions[extensions->text(row, "extname")].insert(
            extensions->text(row, "extversion"));
    const auto options =
        co_await (*opened)->query(postgres::column_options_question, {}, upgrade_facts_limit);
    if (!options) co_return options.error();
    for (std::size_t row = 0; row < options->size(); ++row)
        facts.column_options.insert(options->text(row, "name"));
    const auto tables = co_await (*opened)->query_simple(postgres::unsynchronized_tables_question,
                                                         upgrade_facts_limit);
    if (!tables) co_return tables.error();
    for (std::size_t row = 0; row < tables->size(); ++row)
        facts.unsynchronized_tables.push_back(tables->text(row, "name"));
    co_return result<void>();
}

}  // namespace

std::vector<std::string> libraries_in(std::string_view setting) {
    constexpr std::string_view libdir = "$libdir/";
    std::vector<std::string> names;
    for (const std::string& part : split_at(setting, ',')) {
        std::string name(trimmed(part, " \""));
        if (name.empty()) continue;
        if (name.starts_with(libdir)) name.erase(0, libdir.size());
        if (name.ends_with(".so")) name.resize(name.size() - 3);
        // A library with a path does not depend on the version.
        if (name.find('/') == std::string::npos) names.push_back(std::move(name));
    }
    return names;
}

task<result<void>> admit_named_programs(const node_services& node, api::upgrade_target target) {
    const fs::path named = target.programs;
    if (named.empty() || node.server == nullptr) co_return result<void>();
    // These follow from this host's own configuration.
    const auto usual = postgres::program_places(
        {}, node.server->instance().settings().bin_directory, target.version);
    result<void> trusted;
    if (std::find(usual.begin(), usual.end(), named) == usual.end()) {
        trusted = co_await node.host.disk.run(
            async::job(postgres::check_trusted_programs, named, target.from_witness),
            upgrade_facts_limit);
    }
    if (trusted)
        node.events.log.info(fmt::format(R"(running programs in "{}" at the request of {})",
                                         target.programs, target.by));
    else
        node.events.log.warning(fmt::format("{} at the request of {}: {}", trusted.error().message,
                                            target.by, trusted.error().detail));
    co_return trusted;
}

task<host_facts> collect_upgrade_facts(const node_services& node,
                                       api::upgrade_facts_request request) {
    host_facts facts;
    const auto admitted = co_await admit_named_programs(node, request.target);
    if (!admitted) {
        set_no_programs(facts, admitted.error());
        co_return facts;
    }
    const int version = request.target.version;
    auto places = postgres::program_places(
        request.target.programs, node.server->instance().settings().bin_directory, version);
    const auto programs =
        co_await postgres::find_programs(std::move(places), version, upgrade_facts_limit);
    co_await add_layout(node.host, version, facts);
    if (!programs) {
        set_no_programs(facts, programs.error());
        co_return facts;
    }
    facts.programs = programs->string();
    co_await add_extensions(node, std::move(request), facts);
    co_await add_settings(node.host, facts);
    co_return facts;
}

task<result<old_server_facts>> query_old_server(const host_service& host) {
    auto conninfo = postgres::conninfo::parse(host.conninfo.own_session());
    if (!conninfo) co_return conninfo.error();
    auto opened = co_await postgres::connection::open(conninfo->to_string(), upgrade_facts_limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query(old_server_sql, {}, database_size_limit);
    if (!rows) co_return rows.error();
    auto facts = api::decode<old_server_facts>(json::parse(rows->text(0, "facts"), nullptr, false));
    if (!facts) co_return error{errc::protocol, "could not parse the server's properties"};
    for (std::size_t i = 0; i < std::min(facts->databases.size(), databases_max); ++i) {
        conninfo->set("dbname", facts->databases[i]);
        const auto added = co_await add_database(conninfo->to_string(), *facts);
        if (!added) co_return added.error();
    }
    co_return facts;
}

}  // namespace repld
