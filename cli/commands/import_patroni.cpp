// `replctl import patroni`: gathers the facts for the plan from Patroni's files and its primary.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/dissolve.hpp"
#include "async/spawn.hpp"
#include "commands/commands.hpp"
#include "config/server_files.hpp"
#include "import/patroni_api.hpp"
#include "import/patroni_host.hpp"
#include "import/patroni_plan.hpp"
#include "import/patroni_units.hpp"
#include "output/import_view.hpp"
#include "output/outcome_view.hpp"
#include "platform/parse_number.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "process/runner.hpp"

namespace repld::cli {
namespace {

constexpr duration patroni_ask_limit = std::chrono::seconds(5);

// Backup tools stream too, but only a standby replays. The join gives a primary without standbys
// its row.
constexpr const char* patroni_members_sql = R"(
SELECT pg_catalog.pg_is_in_recovery() AS standby, r.application_name AS name,
  pg_catalog.host(r.client_addr) AS address, pg_catalog.current_setting('ssl') = 'on' AS ssl,
  pg_catalog.current_setting('synchronous_standby_names') AS list,
  (SELECT pg_catalog.string_agg(slot_name, ', ') FROM pg_catalog.pg_replication_slots
    WHERE slot_type = 'physical' AND NOT active) AS idle_slots
FROM (SELECT) AS one LEFT JOIN pg_catalog.pg_stat_replication r
  ON r.replay_lsn IS NOT NULL AND r.client_addr IS NOT NULL AND NOT EXISTS (
    SELECT FROM pg_catalog.pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical')
ORDER BY 2)";

struct patroni_options {
    std::vector<std::string> files;
    std::string output;
    bool finish = false;
    bool dry_run = false;
};

task<result<std::unique_ptr<postgres::connection>>> open_local(import::patroni_cluster& cluster) {
    const import::patroni_member& own = cluster.members.front();
    const import::patroni_conf login = own.conf.section("postgresql.authentication.superuser");
    auto to =
        postgres::conninfo::parse(config::find_local_conninfo(own.conf.text("postgresql.data_dir"))
                                      .value_or("dbname=postgres"));
    if (!to) co_return to.error();
    if (!login.text("username").empty()) to->set("user", login.text("username"));
    if (const auto socket = to->get("host")) {
        if (!socket->starts_with('@'))
            to->set(
                "host",
                (std::filesystem::path(own.conf.text("postgresql.data_dir")) / *socket).string());
        std::string by_socket = to->to_string();
        auto opened = co_await postgres::connection::open(std::move(by_socket), patroni_ask_limit);
        if (opened) co_return opened;
    }
    cluster.local_login = false;
    to->set("host", own.host);
    to->set("port", own.port);
    if (!login.text("password").empty()) to->set("password", login.text("password"));
    std::string by_network = to->to_string();
    co_return co_await postgres::connection::open(std::move(by_network), patroni_ask_limit);
}

void add_standbys(import::patroni_cluster& cluster, const postgres::row_set& rows,
                  bool members_known) {
    for (std::size_t i = 0; i < rows.size(); ++i) {
        const std::string name = rows.text(i, "name");
        if (name.empty()) continue;
        auto known = std::ranges::find(cluster.members, name, &import::patroni_member::name);
        if (known == cluster.members.end() && members_known) {
            cluster.warnings.push_back(fmt::format(
                R"(standby "{}" is not a member of Patroni, so it is not in the plan)", name));
            continue;
        }
        if (known == cluster.members.end()) {
            const import::patroni_member& own = cluster.members.front();
            import::patroni_member other{name, rows.text(i, "address"), own.port, false, own.conf,
                                         false};
            other.conf.replace("tags", {});
            known = cluster.members.insert(known, std::move(other));
        }
        known->seen_from = rows.text(i, "address");
    }
}

// Only their arguments depend on Patroni's version, and Patroni is slow to print it.
bool has_callbacks(const import::patroni_cluster& cluster) {
    for (const import::patroni_member& each : cluster.members)
        for (const auto& [path, entry] : each.conf.with_dynamic(cluster.dynamic).entries())
            if (path.starts_with("postgresql.callbacks")) return true;
    return false;
}

task<void> find_patroni_version(import::patroni_cluster& cluster) {
    process::command version({"patroni", "--version"});
    const auto said = co_await process::run_command(std::move(version), patroni_ask_limit);
    if (said && said->succeeded()) {
        const std::string number = said->output.substr(said->output.find(' ') + 1);
        cluster.major_version =
            platform::parse_number<int>(number.substr(0, number.find('.'))).value_or(0);
    }
}

task<void> survey_patroni(import::patroni_cluster& cluster, bool members_known) {
    if (cluster.major_version == 0 && has_callbacks(cluster))
        co_await find_patroni_version(cluster);
    const as_owner owner(cluster.members.front().conf.text("postgresql.data_dir"));
    const auto opened = co_await open_local(cluster);
    result<postgres::row_set> rows = error{errc::refused, "this server is a standby"};
    if (!opened) {
        rows = opened.error();
    } else {
        auto found = co_await (*opened)->query_simple(patroni_members_sql, patroni_ask_limit);
        if (!found || !found->flag(0, "standby")) rows = std::move(found);
    }
    if (!rows && members_known) co_return;
    if (!rows) {
        cluster.warnings.push_back(fmt::format(
            "could not list the members ({}), so the plan has only the nodes of the given files; "
            "run this command on the primary's host",
            rows.error().message));
        co_return;
    }
    cluster.members.front().is_primary = true;
    cluster.synchronous_standby_names = rows->text(0, "list");
    cluster.ssl = rows->flag(0, "ssl");
    add_standbys(cluster, *rows, members_known);
    if (const std::string idle = rows->text(0, "idle_slots"); !idle.empty())
        cluster.warnings.push_back(fmt::format(
            "nothing streams from the slots {}; a stopped member is in the plan only if you pass "
            "its file",
            idle));
}

void apply_environment(import::patroni_conf& conf, std::vector<std::string>& warnings) {
    const auto running = import::patroni_environment(conf);
    if (running && running->empty())
        warnings.emplace_back(
            "could not read the environment of the running Patroni, so its PATRONI_* variables are "
            "not imported; run this command as root");
    conf.add_environment(running.value_or(import::environment_of(::getpid())));
    std::vector<std::string> applied;
    for (const auto& [path, entry] : conf.entries())
        if (entry.key.starts_with("PATRONI_")) applied.push_back(entry.key);
    if (!applied.empty())
        warnings.push_back(fmt::format(
            "this host's file is overridden by {}; patronictl needs the same environment, and the "
            "other hosts' variables must be added to the copies of their files",
            fmt::join(applied, ", ")));
    std::vector<std::string> inherited;
    for (const auto& [name, value] : running.value_or(import::environment()))
        for (const char* prefix :
             {"AWS_", "AZURE_", "GOOGLE_", "KRB5", "LD_", "PGBACKREST_", "WALE_", "WALG_"})
            if (name.starts_with(prefix)) inherited.push_back(name);
    if (!inherited.empty())
        warnings.push_back(
            fmt::format("PostgreSQL and the callbacks inherit {} from Patroni; set them for repld "
                        "and PostgreSQL before the next restart",
                        fmt::join(inherited, ", ")));
}

result<import::move_plan> plan_from_patroni(const patroni_options& options) {
    import::patroni_cluster cluster;
    for (const std::string& file : options.files) {
        auto conf = import::patroni_conf::load(std::filesystem::absolute(file));
        if (!conf) return conf.error();
        if (cluster.members.empty()) apply_environment(*conf, cluster.warnings);
        auto member = import::patroni_member_of(std::move(*conf));
        if (!member) return member.error();
        cluster.members.push_back(std::move(*member));
    }
    const import::patroni_conf own = cluster.members.front().conf;
    const auto dynamic = import::patroni_conf::load(
        std::filesystem::path(own.text("postgresql.data_dir")) / import::patroni_dynamic_file);
    if (!dynamic && dynamic.error().code != errc::io) return dynamic.error();
    cluster.dynamic = dynamic.value_or(own.section("bootstrap.dcs"));
    const auto checked = import::cross_check_with_api(cluster);
    if (!checked)
        cluster.warnings.push_back(
            fmt::format("could not use Patroni's REST API ({}), so names, tags and settings are "
                        "not cross-checked",
                        checked.error().message));
    if (!dynamic && !checked)
        cluster.warnings.push_back(fmt::format(
            "{}; using bootstrap.dcs instead, which may be outdated, also about synchronous mode",
            dynamic.error().message));
    cluster.units = import::find_host_units(own.with_dynamic(cluster.dynamic));
    asio::io_context loop(1);
    async::spawn(loop.get_executor(), survey_patroni(cluster, checked.has_value()));
    loop.run();
    return import::plan_patroni_move(cluster, check_import_conninfo, options.output);
}

exit_code run_patroni_import(session& s, const patroni_options& options) {
    if (options.finish)
        return ask_and_show(
            s, to_request(api::finish_import_request{options.dry_run}, effect::changes),
            {2 * changing_limit});
    if (options.files.empty())
        return usage_error(s, {errc::usage, "no configuration file was specified", "",
                               "Run \"replctl import patroni /etc/patroni/config.yml\"."});
    return deliver_plan(s, plan_from_patroni(options), options.output, "Patroni");
}

}  // namespace

void add_import_patroni(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "patroni",
        "Generate repld.yaml for every node of a Patroni cluster, and print the migration steps.",
        "replctl import patroni /etc/patroni/config.yml --output repld");
    auto options = std::make_shared<patroni_options>();
    app->add_option(
        "FILE", options->files,
        "patroni.yml of this host, which should be the primary's; then copies of the others'");
    app->add_option("--output", options->output,
                    "write one file per node to this directory; existing files are not overwritten")
        ->type_name("DIRECTORY");
    app->add_flag("--finish", options->finish,
                  "after the last join: remove Patroni's slots and other leftovers on every node");
    app->add_flag("--dry-run", options->dry_run, "with --finish: only report, change nothing");
    on_parsed(app, chosen, options, run_patroni_import);
}

}  // namespace repld::cli
