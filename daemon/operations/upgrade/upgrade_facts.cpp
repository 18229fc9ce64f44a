#include "operations/upgrade/upgrade_facts.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <sstream>

#include "checks/server_facts.hpp"
#include "operations/upgrade/new_home.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/upgrade/column_options.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_subscriptions.hpp"
#include "postgres/upgrade/upgrade_wal.hpp"
#include "process/runner.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;

constexpr duration upgrade_facts_limit = std::chrono::seconds(10);
constexpr std::size_t databases_max = 1000;
constexpr std::size_t control_bytes_max = 64 * 1024;

constexpr const char* old_server_question = R"(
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
  'archives', current_setting('archive_mode') <> 'off')::text AS facts)";

// Why the data of this host cannot be replaced; empty: they can.
std::string wrong_layout(const fs::path& data) {
    if (postgres::stays_in_place(data))
        return "\"" + data.string() +
               "\" cannot be renamed: it is a mount point, or its folder belongs to another user";
    return postgres::wrong_wal(data);
}

std::string wrong_characters(const postgres::server_home& home) {
    const auto plain = [](char c) {
        return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
               std::string_view("/._-").find(c) != std::string_view::npos;
    };
    for (const fs::path& each : {home.data, home.configuration}) {
        const std::string path = each.string();
        if (!std::all_of(path.begin(), path.end(), plain))
            return "\"" + path + "\" has characters that pg_upgrade does not take";
    }
    return {};
}

// {"layout", "layout_hint"}, and where the new version will live, if not where the old one does.
task<json> look_at_layout(local_node& here, int version) {
    const fs::path data = here.config.postgres->data_directory;
    std::function<result<json>()> look = [data]() -> result<json> {
        json told = {{"layout", wrong_layout(data)}};
        std::error_code failed;
        const auto space = fs::space(data, failed);
        if (!failed) told["free_bytes"] = space.available;
        if (const auto file = postgres::conf_outside(data))
            told["configuration"] = file->parent_path().string();
        return told;
    };
    const auto looked = co_await here.disk.run(std::move(look), upgrade_facts_limit);
    json facts = looked ? *looked : json{{"layout", looked.error().message}};
    if (!text_in(facts, "layout").empty()) co_return facts;
    const auto home = co_await find_home(here, version);
    if (!home) {
        const error& why = home.error();
        facts["layout"] = why.message + (why.detail.empty() ? "" : ". " + why.detail);
        facts["layout_hint"] = why.hint;
        co_return facts;
    }
    std::string wrong = wrong_characters(home->before);
    if (wrong.empty()) wrong = wrong_characters(home->now);
    facts["layout"] = std::move(wrong);
    if (home->is_another()) facts["new_data"] = home->now.data.string();
    facts["new_configuration"] = home->now.configuration.string();
    co_return facts;
}

struct settings_question {
    fs::path data{};
    fs::path present{};  // folders of the configuration; empty: in the data directory
    fs::path next{};
};

// {"unknown_settings": repld leaves them out, "owner_settings": it does not change their files,
// "wrong_settings"}
task<json> look_at_settings(local_node& here, fs::path programs, settings_question of) {
    json told = {{"unknown_settings", json::array()}, {"owner_settings", json::array()}};
    std::function<result<bool>()> look = [next = of.next] {
        std::error_code failed;
        return result<bool>(!next.empty() && fs::exists(next, failed));
    };
    // The owner has made it, and it is taken as it is. Otherwise repld makes a copy.
    const auto prepared = co_await here.disk.run(std::move(look), upgrade_facts_limit);
    const bool taken = prepared.value_or(false);
    const postgres::server_home read{of.data, taken ? of.next : of.present};
    const auto unknown =
        co_await postgres::find_unknown_settings(programs, read, upgrade_facts_limit);
    if (!unknown) {
        told["wrong_settings"] = unknown.error().detail;
        co_return told;
    }
    using settings = std::vector<postgres::unknown_setting>;
    std::vector<fs::path> ours{of.data};
    if (!taken) ours.push_back(of.present);
    std::function<result<settings>()> sort = [all = *unknown, ours] {
        return result<settings>(postgres::left_to_owner(all, ours));
    };
    const auto others = co_await here.disk.run(std::move(sort), upgrade_facts_limit);
    if (!others) {
        told["wrong_settings"] = others.error().message;
        co_return told;
    }
    for (const postgres::unknown_setting& each : *unknown) {
        const bool stays = std::find(others->begin(), others->end(), each) != others->end();
        if (stays)
            told["owner_settings"].push_back(postgres::place_of(each));
        else
            told["unknown_settings"].push_back(each.name);
    }
    co_return told;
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

// `wanted`: {name: [versions that databases have]}. {"missing_extensions", "older_extensions"}
result<json> look_for_extensions(const fs::path& folder, const json& wanted) {
    json told = {{"missing_extensions", json::array()}, {"older_extensions", json::array()}};
    for (const auto& [name, versions] : wanted.items()) {
        const fs::path control = folder / (name + ".control");
        std::error_code failed;
        if (!fs::exists(control, failed)) {
            told["missing_extensions"].push_back(name);
            continue;
        }
        const std::string next = default_version(control);
        const bool older = std::any_of(versions.begin(), versions.end(),
                                       [&](const json& version) { return version != next; });
        if (!next.empty() && older) told["older_extensions"].push_back(name + " (" + next + ")");
    }
    return told;
}

// {"missing_libraries"}: of those that the server here loads at its start. `folder`: where the new
// version has its own.
task<json> look_at_libraries(local_node& here, fs::path folder) {
    const auto loaded = co_await here.server->server().query_value(
        "SELECT CASE pg_catalog.current_setting('dynamic_library_path') WHEN '$libdir'"
        " THEN pg_catalog.current_setting('shared_preload_libraries') ELSE '' END",
        upgrade_facts_limit);
    if (!loaded) co_return json::object();
    std::function<result<json>()> look = [folder, names = libraries_in(*loaded)] {
        json missing = json::array();
        std::error_code failed;
        for (const std::string& name : names)
            if (!fs::exists(folder / (name + ".so"), failed)) missing.push_back(name);
        return result<json>(json{{"missing_libraries", std::move(missing)}});
    };
    const auto found = co_await here.disk.run(std::move(look), upgrade_facts_limit);
    co_return found.value_or(json::object());
}

task<json> look_at_extensions(local_node& here, fs::path programs, json args) {
    json wanted = args.value("extension_versions", json::object());
    // A primary of an earlier version names them alone.
    for (const json& name : args.value("extensions", json::array()))
        if (!wanted.contains(name)) wanted[name.get<std::string>()] = json::array();
    process::command ask({(programs / "pg_config").string(), "--sharedir", "--pkglibdir"});
    const auto told = co_await process::run_command(std::move(ask), upgrade_facts_limit);
    if (!told || !told->succeeded()) co_return json::object();
    std::istringstream lines(told->output);
    std::string share;
    std::string libraries;
    std::getline(lines, share);
    std::getline(lines, libraries);
    std::function<result<json>()> look = [folder = fs::path(share) / "extension", wanted] {
        return look_for_extensions(folder, wanted);
    };
    const auto found = co_await here.disk.run(std::move(look), upgrade_facts_limit);
    json facts = found.value_or(json::object());
    facts.update(co_await look_at_libraries(here, libraries));
    co_return facts;
}

}  // namespace

std::vector<std::string> libraries_in(std::string_view setting) {
    constexpr std::string_view own_folder = "$libdir/";
    std::vector<std::string> names;
    std::istringstream parts{std::string(setting)};
    for (std::string part; std::getline(parts, part, ',');) {
        const auto begin = part.find_first_not_of(" \"");
        if (begin == std::string::npos) continue;
        std::string name = part.substr(begin, part.find_last_not_of(" \"") + 1 - begin);
        if (name.starts_with(own_folder)) name.erase(0, own_folder.size());
        if (name.ends_with(".so")) name.resize(name.size() - 3);
        // One with a path is not in the folder of any version.
        if (name.find('/') == std::string::npos) names.push_back(std::move(name));
    }
    return names;
}

task<result<void>> admit_named_programs(local_node& here, json args) {
    const fs::path named = text_in(args, "programs");
    if (named.empty() || !here.server) co_return result<void>();
    // These follow from this host's own configuration.
    const auto usual = postgres::program_places({}, here.server->server().settings().bin_directory,
                                                args.at("version").get<int>());
    result<void> trusted;
    if (std::find(usual.begin(), usual.end(), named) == usual.end()) {
        std::function<result<void>()> check = [named, root_only = flag_in(args, "from_witness")] {
            return postgres::check_trusted_programs(named, root_only);
        };
        trusted = co_await here.disk.run(std::move(check), upgrade_facts_limit);
    }
    const std::string by = args.value("by", std::string("the primary's node"));
    if (trusted)
        here.log.info("running programs in \"" + named.string() + "\" at the request of " + by);
    else
        here.log.warning(trusted.error().message + " at the request of " + by + ": " +
                         trusted.error().detail);
    co_return trusted;
}

task<json> upgrade_facts(local_node& here, json args) {
    if (!here.server) co_return json::object();
    const auto admitted = co_await admit_named_programs(here, args);
    if (!admitted) {
        const error& why = admitted.error();
        co_return json{{"no_programs", why.message + ". " + why.detail}, {"hint", why.hint}};
    }
    const auto version = args.at("version").get<int>();
    const fs::path used = here.server->server().settings().bin_directory;
    auto places = postgres::program_places(args.value("programs", std::string()), used, version);
    const auto found =
        co_await postgres::find_programs(std::move(places), version, upgrade_facts_limit);
    json facts = co_await look_at_layout(here, version);
    if (!found) {
        facts["no_programs"] = found.error().message + ". " + found.error().detail;
        facts["hint"] = found.error().hint;
        co_return facts;
    }
    facts["programs"] = found->string();
    facts.update(co_await look_at_extensions(here, *found, std::move(args)));
    settings_question of;
    of.data = here.config.postgres->data_directory;
    of.present = text_in(facts, "configuration");
    of.next = text_in(facts, "new_configuration");
    facts.update(co_await look_at_settings(here, *found, of));
    co_return facts;
}

task<result<json>> ask_old_server(local_node& here) {
    const std::string session = here.conninfo.own_session();
    auto opened = co_await postgres::connection::open(session, upgrade_facts_limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query(old_server_question, {}, upgrade_facts_limit);
    if (!rows) co_return rows.error();
    json facts = json::parse(rows->text(0, "facts"), nullptr, false);
    if (!facts.is_object() || !facts["databases"].is_array())
        co_return error{errc::protocol, "could not read what PostgreSQL says of itself"};
    std::map<std::string, std::set<std::string>> extensions;
    std::set<std::string> options;
    facts["unsynchronized"] = json::array();
    const json databases = facts["databases"];
    std::size_t asked = 0;
    for (const json& database : databases) {
        if (++asked > databases_max) break;
        auto way_in = postgres::conninfo::parse(session);
        if (!way_in) co_return way_in.error();
        way_in->set("dbname", database.get<std::string>());
        auto link = co_await postgres::connection::open(way_in->to_string(), upgrade_facts_limit);
        if (!link) co_return link.error();
        const auto listed = co_await (*link)->query(
            "SELECT extname, extversion FROM pg_catalog.pg_extension", {}, upgrade_facts_limit);
        if (!listed) co_return listed.error();
        for (std::size_t row = 0; row < listed->size(); ++row)
            extensions[listed->text(row, "extname")].insert(listed->text(row, "extversion"));
        const auto used =
            co_await (*link)->query(postgres::column_options_question, {}, upgrade_facts_limit);
        if (!used) co_return used.error();
        for (std::size_t row = 0; row < used->size(); ++row)
            options.insert(used->text(row, "name"));
        const auto copying = co_await (*link)->query_simple(
            postgres::unsynchronized_tables_question, upgrade_facts_limit);
        if (!copying) co_return copying.error();
        for (std::size_t row = 0; row < copying->size(); ++row)
            facts["unsynchronized"].push_back(copying->text(row, "name"));
    }
    facts["extensions"] = json::array();
    for (const auto& each : extensions) facts["extensions"].push_back(each.first);
    facts["extension_versions"] = extensions;
    facts["column_options"] = options;
    co_return facts;
}

}  // namespace repld
