#include "features/poolers/own_entries.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <boost/algorithm/string/trim.hpp>
#include <fstream>

#include "config/endpoint.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/pgbouncer.hpp"

namespace repld {
namespace {

constexpr duration entries_limit = std::chrono::milliseconds(500);
constexpr std::size_t include_depth_max = 10;  // as in PgBouncer

bool means_own_host(const std::string& host) {
    return host.empty() || host.front() == '/' || host.front() == '@' || host == "localhost" ||
           host == "::1" || host.starts_with("127.");
}

struct ini_entry {
    std::string value{};
    bool routed = false;  // route_command names the file that sets it last
};

// Blocks on the disk.
std::map<std::string, ini_entry> read_ini_entries(const std::string& ini_file,
                                                  const std::string& command) {
    std::map<std::string, ini_entry> keys;
    std::vector<std::pair<std::ifstream, bool>> files;
    const auto open = [&](const std::filesystem::path& path) {
        files.emplace_back(std::ifstream(path), command.find(path.filename()) != std::string::npos);
    };
    open(ini_file);
    constexpr std::string_view include = "%include";
    bool in_databases = false;
    for (std::string line; !files.empty();) {
        if (!std::getline(files.back().first, line)) {
            files.pop_back();
            continue;
        }
        boost::trim(line);
        if (line.starts_with('['))
            in_databases = line.starts_with("[databases]");
        else if (line.starts_with(include) && files.size() < include_depth_max)
            open(boost::trim_copy(line.substr(include.size())));
        else if (in_databases)
            // A command that edits the main file need not change every entry.
            keys[boost::trim_copy_if(line.substr(0, line.find('=')), boost::is_any_of(" \t\""))] = {
                line.substr(line.find('=') + 1), files.back().second && files.size() > 1};
    }
    return keys;
}

}  // namespace

task<std::vector<api::pooler_entry>> read_own_entries(host_service& host,
                                                      config::pooler_section how,
                                                      std::string ini_file) {
    std::vector<api::pooler_entry> entries;
    const auto console = co_await postgres::open_console(how.console, entries_limit);
    if (!console) co_return entries;
    auto databases = co_await postgres::pooled_databases(**console, entries_limit);
    if (!databases || !host.config.postgres) co_return entries;
    const config::postgres_section own = *host.config.postgres;
    const auto host_in = [](const std::string& text) {
        return postgres::conninfo::parse(text)
            .value_or(postgres::conninfo())
            .get("host")
            .value_or("");
    };
    const bool runs_here =
        means_own_host(host_in(how.console)) || host_in(how.console) == host_in(own.conninfo);
    if (!runs_here) ini_file.clear();
    const auto read = co_await host.disk.run(
        async::job(read_ini_entries, ini_file, how.route_command), entries_limit);
    auto listed = read.value_or(std::map<std::string, ini_entry>());
    const bool route_is_known =
        std::ranges::any_of(listed, [](const auto& key) { return key.second.routed; });
    // The route of a pooler on another host may be written by another node.
    const bool may_follow = !route_is_known && (!how.route_command.empty() || !runs_here);
    const auto lists = [](const auto& names, const std::string& name) {
        return std::ranges::count(names, name) != 0;
    };
    // SHOW DATABASES lacks the fallback until a client has used it.
    if (const auto any = postgres::conninfo::parse_foreign(listed["*"].value);
        any && any->get("host"))
        databases->push_back(
            {"*", false, any->get("host").value_or(""), any->get("port").value_or("5432")});
    for (const postgres::pooled_database& each : *databases) {
        const bool is_exempt = (!how.databases.empty() && !lists(how.databases, each.name)) ||
                               lists(own.accept_differences, "pooler") ||
                               lists(own.accept_differences, "pooler " + each.name);
        if (is_exempt || listed[listed.contains(each.name) ? each.name : "*"].routed) continue;
        entries.push_back(
            {each.name, each.host, each.port, runs_here && means_own_host(each.host), may_follow});
    }
    co_return entries;
}

std::vector<pinned_entry> find_pinned_entries(const cluster_state& state, const member& at,
                                              const api::pooler_facts& pooler) {
    std::vector<pinned_entry> found;
    for (const member& m : state.members) {
        const auto server = postgres::conninfo::parse_foreign(m.conninfo);
        if (m.role != node_role::data || !server) continue;
        const auto peer = config::parse_endpoint(m.address);
        for (const api::pooler_entry& entry : pooler.own_entries) {
            if (entry.port != server->get("port").value_or("5432")) continue;
            const bool named = entry.host == server->get("host") ||
                               entry.host == server->get("hostaddr") || entry.host == m.name ||
                               (peer && entry.host == peer->host);
            const bool pinned =
                named ? !entry.may_follow || m.id != state.leader : entry.is_local && m.id == at.id;
            if (!pinned) continue;
            found.push_back(
                {m.id,
                 fmt::format("database \"{}\" of {} always connects to \"{}\", and does not follow "
                             "the primary",
                             entry.name, pooler.name, m.name),
                 fmt::format("Remove that entry from pgbouncer.ini on \"{}\" and restart "
                             "PgBouncer, or let poolers.route_command write it. "
                             "If it is intended, add \"pooler {}\" to postgres.accept_differences "
                             "in repld.yaml there.",
                             at.name, entry.name)});
        }
    }
    return found;
}

}  // namespace repld
