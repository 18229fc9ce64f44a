#include "policy/restart_plan.hpp"

#include <algorithm>

#include "catch.hpp"
#include "operation/exclusion.hpp"

using namespace repld;

namespace {

using id_list = std::vector<node_id>;

struct restart_fixture {
    cluster_state state;
    restart_view view{&state, 1, {}, true, false, {2, 3}};

    restart_fixture() {
        state.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}, {3, 33, "m", "n3"}};
        for (const member& m : state.members) {
            view.nodes[m.id].upstream = m.id == 1 ? 0 : 1;
            view.nodes[m.id].facts.limits = {{"max_connections", 100}, {"max_wal_senders", 10}};
        }
    }
    void set(const id_list& nodes, const std::string& name, const std::string& value) {
        for (const node_id id : nodes) view.nodes[id].next.pending.push_back({name, "", value});
    }
    [[nodiscard]] bool blocks(const std::string& check) const {
        return std::ranges::any_of(plan_restart(view).findings, [&](const api::finding& f) {
            return f.check.name() == check && f.is == api::finding::verdict::blocked;
        });
    }
};

}  // namespace

TEST_CASE_METHOD(restart_fixture, "restart: only nodes with pending changes") {
    set({2}, "shared_buffers", "1GB");
    const restart_plan plan = plan_restart(view);
    CHECK(plan.work.before == id_list{2});
    CHECK_FALSE(plan.restarts_primary);
}

TEST_CASE_METHOD(restart_fixture, "restart: a raised limit reaches the standbys first") {
    set({1, 2, 3}, "max_connections", "200");
    const restart_plan plan = plan_restart(view);
    CHECK(plan.work.before == id_list{3, 2});
    CHECK(plan.candidates == id_list{2, 3});
    CHECK(plan.work.after.empty());
}

TEST_CASE_METHOD(restart_fixture, "restart: a lowered limit reaches the primary first") {
    set({1, 2, 3}, "max_connections", "50");
    CHECK(plan_restart(view).work.before.empty());
    CHECK(plan_restart(view).candidates.empty());
    CHECK(plan_restart(view).work.after == id_list{3, 2});
    set({1, 2, 3}, "max_wal_senders", "20");
    CHECK(plan_restart(view).work.before == id_list{3, 2});
    CHECK(plan_restart(view).work.after == id_list{3, 2});
}

TEST_CASE_METHOD(restart_fixture, "restart: no standby is left below the primary") {
    SECTION("raised on the primary only") {
        set({1}, "max_connections", "200");
        CHECK(blocks("settings"));
    }
    SECTION("lowered on a standby only") {
        set({2}, "max_connections", "50");
        CHECK(blocks("settings"));
    }
    SECTION("higher on a possible successor") {
        set({2}, "max_connections", "200");
        CHECK(plan_restart(view).candidates == id_list{3});
    }
}

TEST_CASE_METHOD(restart_fixture, "restart: the limit on origins depends on the version") {
    const auto blocks_on = [this](int version, const std::string& name, int origins) {
        for (auto& [id, node] : view.nodes) {
            node.facts.server_version = version;
            node.facts.origins = origins;
            node.facts.limits = {{name, 10}};
            node.next.pending.clear();
        }
        set({1}, name, "30");
        return blocks("settings");
    };
    CHECK(blocks_on(180000, "max_active_replication_origins", 0));
    CHECK_FALSE(blocks_on(180000, "max_replication_slots", 1));
    CHECK(blocks_on(170000, "max_replication_slots", 1));
    CHECK_FALSE(blocks_on(170000, "max_replication_slots", 0));
}

TEST_CASE_METHOD(restart_fixture, "restart: cascaded standbys go first, delayed ones last") {
    view.pending_only = false;
    view.nodes[2].upstream = 3;
    CHECK(plan_restart(view).work.before == id_list{2, 3});
    view.nodes[2].facts.apply_delay_ms = 1000;
    CHECK(plan_restart(view).work.before == id_list{3, 2});
    CHECK(plan_restart(view).candidates == id_list{3});
}

TEST_CASE_METHOD(restart_fixture, "restart: commits keep their synchronous standbys") {
    view.pending_only = false;
    state.settings.synchronous = 1;
    state.sync.emplace().members = {1, 2, 3};
    CHECK_FALSE(blocks("synchronous"));
    view.nodes[3].upstream = 2;
    CHECK_FALSE(blocks("synchronous"));
    state.settings.strict = true;
    CHECK(blocks("synchronous"));
}

TEST_CASE("restart: the journal is read back, and no other version") {
    const restart_journal journal{{3, 2}, 4711, 2, {3}, {3}, true, "ann@n1", ~nonce{0}};
    CHECK(decode_restart_journal(encode(journal)).value() == journal);
    CHECK_FALSE(decode_restart_journal("{"));
    CHECK_FALSE(decode_restart_journal(
        R"({"version":2,"before":[],"postmaster":0,"successor":0,"after":[]})"));
}

TEST_CASE("restart: it excludes restores and upgrades") {
    using operation::kind;
    for (const kind other : {kind::restore, kind::upgrade, kind::restart}) {
        CHECK(operation::excludes({kind::restart}, {other}));
        CHECK(operation::excludes({other}, {kind::restart}));
    }
}
