// Which jobs of a node run in which situation, as the daemon wires them.
#include <map>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "config/loader.hpp"
#include "postgres/client/conninfo_check.hpp"
#include "runtime/daemon_loop.hpp"
#include "runtime/node_parts.hpp"

using namespace repld;

namespace {

using job_table = std::map<std::string, std::string>;

// The jobs of a node that is never started. A row has a letter for each situation in which the job
// runs: non-member, join, upgrade, switchover, server task, shutdown ("d"), election.
job_table jobs_of(const std::string& yaml) {
    const testing::temporary_directory root;
    auto parsed =
        config::parse(yaml + "peer: {advertise: '127.0.0.1:7432'}\n", postgres::check_conninfo);
    REQUIRE(parsed.problems.empty());
    parsed.value.paths.state = parsed.value.paths.run = root.path();
    auto store = storage::register_store::open(root.path());
    REQUIRE(store);
    auto durable = load_durable(*store, parsed.value);
    REQUIRE(durable);
    daemon_loop loop;
    auto saves = storage::async_store::start(std::move(*store), loop.get_executor());
    REQUIRE(saves);
    logging::logger log{logging::options{logging::level::error, logging::format::text}};
    const daemon_ending ending;
    const node_parts node(loop,
                          {std::move(parsed.value),
                           std::move(*durable),
                           std::move(*saves),
                           nullptr,
                           host_secrets(root.path() / "key", root.path()),
                           nullptr,
                           "machine",
                           "1.0",
                           {}},
                          log, node_hooks(ending));
    job_table table;
    for (const job* each : node.jobs.jobs()) {
        std::string& row = table[each->name];
        for (const auto& [letter, one] :
             {std::pair{'n', situation::non_member}, std::pair{'j', situation::join},
              std::pair{'u', situation::upgrade}, std::pair{'s', situation::switchover},
              std::pair{'t', situation::server_busy}, std::pair{'d', situation::shutdown},
              std::pair{'e', situation::election}})
            row += each->may_run_in(one) ? letter : '-';
    }
    loop.end_coroutines();
    return table;
}

const job_table jobs_of_every_node{
    {"HTTP listener", "njustde"}, {"host files", "njustde"},      {"listeners", "njustde"},
    {"status change", "njustde"}, {"status round", "njustde"},    {"upstream login", "njustde"},
    {"damage record", "njustde"}, {"damage exchange", "njustd-"}, {"reservation", "njustde"}};

}  // namespace

TEST_CASE("jobs: a witness runs only those of every node") {
    CHECK(jobs_of("node: {id: 9, name: w, role: witness}\n") == jobs_of_every_node);
}

TEST_CASE("jobs: the situations in which those of a data node run") {
    job_table expected{
        // They inspect a server at rest.
        {"archive gaps", "-------"},
        {"archived WAL left behind", "-------"},
        {"fitness", "-------"},
        {"follow trials", "-------"},
        {"replaced binary restart", "-------"},
        {"secret rotation", "-------"},
        {"subscriptions", "-------"},
        {"unfinished cluster hba", "-------"},
        {"unlogged tables", "-------"},
        {"archive audit", "n------"},
        {"limit overrides", "n------"},
        {"server health", "n------"},
        // Their findings must stay current during a long task.
        {"HTTP facts", "njustd-"},
        {"Patroni slots", "njustd-"},
        {"stranded receivers", "njustd-"},
        {"client network", "-justd-"},
        // Clients write until the primary stops.
        {"archive ledger", "n--s-d-"},
        // They change the server.
        {"archive gate setting", "n--s-de"},
        {"slot failover", "n--stde"},
        {"slot upkeep", "n-u-t--"},
        {"standby upgrade", "----t--"},
        // They ask the core for changes.
        {"leftover pause", "njust-e"},
        {"scheduled switchover", "njust-e"},
        // They matter most while something is going on.
        {"archive gate state", "njustde"},
        {"local login", "njustde"},
        {"restore_command failures", "njustde"},
        {"archive history and leftovers", "njustde"},
        {"commit mark", "njustde"},
        {"disks", "njustde"},
        {"empty tail", "njustde"},
        {"failover summary", "njustde"},
        {"link refusals", "njustde"},
        {"lost rows expiry", "njustde"},
        {"memory", "njustde"},
        {"metadata", "njustde"},
        {"other servers", "njustde"},
        {"outage timing", "njustde"},
        {"paused WAL record", "njustde"},
        {"paused primary's WAL", "n--stde"},
        {"pooler probe 1", "njustde"},
        {"pooler routing", "njustde"},
        {"reconnect", "njustde"},
        {"replaced binary check", "njustde"},
        {"upstream probe", "njustde"},
        // They finish the work of the previous daemon.
        {"clone cleanup", "njustde"},
        {"lost rows cleanup", "njustde"},
        {"paused primary restart", "njustde"},
        {"pooler release", "njustde"},
        {"restart recovery", "njustde"},
        {"restore recovery", "njustde"},
        {"trial upgrade cleanup", "njustde"},
        {"upgrade recovery", "njustde"},
    };
    expected.insert(jobs_of_every_node.begin(), jobs_of_every_node.end());
    const job_table declared = jobs_of(
        "node: {id: 1, name: n1}\n"
        "postgres: {data_directory: /nonexistent, conninfo: host=127.0.0.1 user=repld}\n"
        "poolers: [{console: host=127.0.0.1 port=6432 user=pgbouncer dbname=pgbouncer}]\n");
    for (const auto& [name, row] : declared) {
        INFO(name);
        CHECK(expected[name] == row);
    }
    CHECK(expected.size() == declared.size());
}
