#include "features/probes/trials.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

member data_node(node_id id) {
    member m;
    m.id = id;
    m.identity = 100 + id;
    m.conninfo = "host=n" + std::to_string(id);
    return m;
}

// Node 2 of a cluster whose servers it has all tried at `begin`.
struct trials_fixture {
    cluster_state state;
    due_trials trials;
    boot_time begin = boot_time{} + 1h;
    trials_fixture() {
        for (const node_id id : {1U, 2U, 3U, 4U}) state.members.push_back(data_node(id));
        member witness = data_node(9);
        witness.role = node_role::witness;
        state.members.push_back(witness);
        for (const member& m : state.members) trials.tried(m, begin);
    }
    std::vector<node_id> due_after(duration passed) { return trials.at(state, 2, begin + passed); }
};

}  // namespace

TEST_CASE("a node tries all other servers at first, beginning after itself") {
    trials_fixture f;
    due_trials fresh;
    CHECK(fresh.at(f.state, 2, f.begin) == std::vector<node_id>{3, 4, 1});
    CHECK(fresh.at(f.state, 4, f.begin) == std::vector<node_id>{1, 2, 3});
}

TEST_CASE("a new member is tried, and nobody else for its sake") {
    trials_fixture f;
    f.state.members.push_back(data_node(5));
    ++f.state.version;
    CHECK(f.due_after(5s) == std::vector<node_id>{5});
    f.trials.tried(f.state.members.back(), f.begin + 5s);
    CHECK(f.due_after(10s).empty());
}

TEST_CASE("a failover is no reason to try all servers again") {
    trials_fixture f;
    f.state.leader = 3;
    f.state.timelines.push_back({2, 1, lsn{1000}});
    ++f.state.version;
    CHECK(f.due_after(5s).empty());
    CHECK(f.due_after(trial_interval) == std::vector<node_id>{3, 4, 1});
}

TEST_CASE("a server at another address or of another installation is tried again") {
    trials_fixture f;
    f.state.members[0].conninfo = "host=elsewhere";
    f.state.members[3].identity = 7;
    CHECK(f.due_after(5s) == std::vector<node_id>{4, 1});
}

TEST_CASE("all are tried again when somebody changes a setting of the cluster") {
    trials_fixture f;
    f.state.settings.history_retention = 24h;
    CHECK(f.due_after(5s) == std::vector<node_id>{3, 4, 1});
}
