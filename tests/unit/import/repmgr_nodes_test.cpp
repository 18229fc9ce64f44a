#include "import/repmgr_nodes.hpp"

#include "catch.hpp"
#include "import/repmgr_plan.hpp"
#include "postgres/client/conninfo.hpp"

using namespace repld;
using namespace repld::import;

namespace {

repmgr_node server(int id, repmgr_role role, bool writable, int timeline) {
    repmgr_node node;
    node.id = id;
    node.name = "n" + std::to_string(id);
    node.role = role;
    node.conninfo = "host=n" + std::to_string(id) + " user=repmgr dbname=repmgr";
    server_facts facts;
    facts.in_recovery = !writable;
    facts.timeline = timeline;
    facts.system_identifier = 7;
    facts.started = node.name;
    facts.version = 150004;
    facts.slots_free = 8;
    facts.data_directory = "/var/lib/postgresql/15/main";
    node.facts = facts;
    return node;
}

// n2 has replaced n1, which runs again as it was; the table is n2's.
std::vector<repmgr_node> after_a_failover() {
    std::vector<repmgr_node> nodes{server(1, repmgr_role::primary, true, 1),
                                   server(2, repmgr_role::primary, true, 2),
                                   server(3, repmgr_role::standby, false, 2)};
    nodes[0].active = false;
    nodes[2].upstream = 2;
    return nodes;
}

move_plan plan_of(const std::vector<repmgr_node>& nodes) {
    const auto conf = repmgr_conf::parse(
        "node_id=2\nnode_name='n2'\nconninfo='host=n2 user=repmgr dbname=repmgr'\n"
        "data_directory='/var/lib/postgresql/15/main'\n",
        "/etc/repmgr.conf");
    REQUIRE(conf.has_value());
    auto plan = plan_move(*conf, nodes, [](const std::string&) { return result<void>{}; });
    REQUIRE(plan.has_value());
    return std::move(*plan);
}

std::string where_is(const move_plan& plan, const std::string& command) {
    for (const auto& step : plan.steps)
        for (const auto& typed : step.commands)
            if (typed.find(command) != std::string::npos) return step.where;
    return {};
}

}  // namespace

TEST_CASE("a server that was replaced leads no new cluster") {
    const auto nodes = after_a_failover();
    CHECK(newest_primary(nodes)->name == "n2");
    const auto stale = why_not_leader(*nodes[0].facts, nodes);
    REQUIRE(stale);
    CHECK(stale->code == errc::refused);
    CHECK(stale->detail.find("\"n2\" is on a newer timeline") != std::string::npos);
    CHECK_FALSE(why_not_leader(*nodes[1].facts, nodes));

    // Its own table, from before the failover, names it as the only primary.
    auto own = nodes;
    own[0].active = true;
    own[1].role = repmgr_role::standby;
    CHECK(why_not_leader(*own[0].facts, own));
    // The new primary is away; a standby that follows it knows enough.
    own[1].facts.reset();
    CHECK(why_not_leader(*own[0].facts, own));
    // One that never followed it knows nothing, and a person has to say that it is lost.
    own[2].facts->timeline = own[0].facts->timeline;
    CHECK(why_not_leader(*own[0].facts, own));
    CHECK_FALSE(why_not_leader(*own[0].facts, own, {"n2"}));
}

TEST_CASE("of two that write on one timeline neither is taken, nor one that nobody knows of") {
    auto nodes = after_a_failover();
    nodes[0].facts->timeline = 2;
    CHECK(why_not_leader(*nodes[1].facts, nodes)->detail.find("also writable") !=
          std::string::npos);
    nodes[0].facts.reset();
    nodes[2].facts.reset();
    const auto alone = why_not_leader(*nodes[1].facts, nodes);
    REQUIRE(alone);
    CHECK(alone->detail.find("\"n3\"") != std::string::npos);
    CHECK(alone->detail.find("\"n1\"") == std::string::npos);
    CHECK(alone->hint.find("cluster create --lost n3") != std::string::npos);
    CHECK_FALSE(why_not_leader(*nodes[1].facts, nodes, {"n3"}));
    nodes.pop_back();
    CHECK_FALSE(why_not_leader(*nodes[1].facts, nodes));
}

TEST_CASE("the witness of repmgr has no data to adopt") {
    auto nodes = after_a_failover();
    nodes[2].role = repmgr_role::witness;
    nodes[2].facts->system_identifier = 8;
    CHECK(why_not_leader(*nodes[2].facts, nodes));
}

TEST_CASE("after a failover the active primary creates the cluster, the former one is cloned") {
    const auto plan = plan_of(after_a_failover());
    CHECK(where_is(plan, "replctl cluster create") == "n2");
    CHECK(where_is(plan, "--replace --token-file - <<< TOKEN") == "n2, then n1");
    CHECK(plan.warnings.front().find("still writable") != std::string::npos);
    CHECK(where_is(plan, "replctl node join n2:7432 ") == "n2, then n1");
}

TEST_CASE("lines of pg_hba.conf have addresses that servers have seen") {
    auto nodes = after_a_failover();
    nodes[0].facts->address = "10.0.0.11";
    nodes[0].facts->client = "10.0.0.12";
    nodes[1].facts->address = "127.0.1.1";  // Debian's /etc/hosts, on n2 itself
    nodes[1].facts->client = "127.0.0.1";
    const auto plan = plan_of(nodes);
    CHECK(where_is(plan, " 10.0.0.11/32 ") == "every data host");
    CHECK(where_is(plan, " 10.0.0.12/32 ") == "every data host");
    CHECK(where_is(plan, " n3 ") == "every data host");
    CHECK(where_is(plan, " 127.").empty());
}

TEST_CASE("the plan names the unit's drop-in, the witness's user and the role of repmgr") {
    auto nodes = after_a_failover();
    nodes.push_back(server(4, repmgr_role::witness, true, 1));
    const auto plan = plan_of(nodes);
    CHECK(where_is(plan, "postgresql@.service.d/repld.conf") == "every data host");
    CHECK(where_is(plan, "chown repld: /etc/repld") == "the witness");
    CHECK(where_is(plan, "DROP ROLE \\\"repmgr\\\"") == "n2");
    CHECK(!where_is(plan, "pgrep -x repmgrd").empty());
}
