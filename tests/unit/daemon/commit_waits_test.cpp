// When an outage has ended, which standby is about to become synchronous, and when too few are.
#include "node/commit_waits.hpp"

#include "catch.hpp"
#include "report/status/guarantees.hpp"
#include "status_fixture.hpp"

using namespace repld;

namespace {

postgres::observation primary_needing_n2() {
    postgres::observation seen;
    seen.core.state = server_state::primary;
    seen.core.commits_wait = true;
    seen.core.rule = commit_rule{{2}, 1};
    seen.wal_end = lsn{5000};
    return seen;
}

// A pair whose primary continues alone.
struct degraded_pair : test::status_fixture {
    server_observation seen;

    degraded_pair() {
        remove(3);
        state.settings.synchronous = 1;
        state.sync = synchronous_set{{1}, 1, {}};
        statuses[2].streaming = false;
        seen.state = server_state::primary;
        seen.rule.emplace();
    }
    void remove(node_id id) {
        std::erase_if(state.members, [id](const member& m) { return m.id == id; });
        statuses.erase(id);
    }
    [[nodiscard]] severity_level verdict() const {
        const auto found = judge_synchronous(snapshot(), statuses.at(1), seen);
        return found ? found->severity : severity_level::ok;
    }
};

}  // namespace

TEST_CASE("an outage lasts until a standby confirms, not until it connects") {
    postgres::observation seen = primary_needing_n2();
    commit_watch watch;
    CHECK_FALSE(watch.acknowledges(seen));
    seen.senders = {{.flush = lsn{5000}, .sync_state = "potential"}};
    CHECK_FALSE(watch.acknowledges(seen));
    seen.senders = {{.flush = lsn{4000}, .sync_state = "quorum"}};
    CHECK_FALSE(watch.acknowledges(seen));
    seen.senders.front().flush = lsn{5000};
    seen.wal_end = lsn{6000};
    CHECK(watch.acknowledges(seen));
}

TEST_CASE("an outage lasts until a waiting commit is released") {
    postgres::observation seen = primary_needing_n2();
    SECTION("by replay") {
        seen.senders = {{.flush = lsn{5000}, .sync_state = "quorum"}};
    }
    SECTION("by the checkpointer") {
        seen.core.rule.emplace();
    }
    seen.sync_waits = {{.pid = 7, .statement = "first"}};
    commit_watch watch;
    CHECK_FALSE(watch.acknowledges(seen));
    CHECK_FALSE(watch.acknowledges(seen));
    seen.sync_waits.front().statement = "second";
    CHECK(watch.acknowledges(seen));
}

TEST_CASE("an outage includes the wait for the server's own list") {
    postgres::observation seen = primary_needing_n2();
    seen.core.rule = commit_rule{.standbys = {}, .owners = true};
    seen.core.owners_needed = 1;
    CHECK_FALSE(commit_watch().acknowledges(seen));
}

TEST_CASE_METHOD(test::status_fixture, "a standby is due as synchronous until the last step") {
    CHECK_FALSE(is_due_as_synchronous(state, 2));
    state.settings.synchronous = 1;
    state.sync = synchronous_set{{1}, 1, {}};
    CHECK(is_due_as_synchronous(state, 2));
    CHECK_FALSE(is_due_as_synchronous(state, 9));
    state.sync = synchronous_set{{1, 2}, 2, {}};
    CHECK(is_due_as_synchronous(state, 2));
    state.sync->quorum = 1;
    CHECK_FALSE(is_due_as_synchronous(state, 2));
    CHECK(is_due_as_synchronous(state, 3));
    state.members[2].upstream = 2;
    CHECK_FALSE(is_due_as_synchronous(state, 3));
}

TEST_CASE_METHOD(degraded_pair, "a degraded cluster is a problem unless the operator intends it") {
    CHECK(verdict() == severity_level::critical);
    severity_level expected = severity_level::notice;
    SECTION("a single node") {
        remove(2);
        expected = severity_level::ok;
    }
    SECTION("a drained standby") {
        state.members[1].drained = true;
    }
    SECTION("a delayed standby") {
        delay(2);
        statuses[2].replay_held = true;
    }
    SECTION("a reboot, which has a finding of its own") {
        statuses[1].planned = {{2, planned_cause::shutdown}};
    }
    SECTION("the backlog after it") {
        statuses[1].planned = {{2, planned_cause::shutdown}};
        statuses[2].streaming = true;
        expected = severity_level::problem;
    }
    SECTION("a former primary that does not return from a switchover") {
        statuses[1].planned = {{2, planned_cause::switchover}};
        expected = severity_level::problem;
    }
    SECTION("a single node with its own list") {
        remove(2);
        state.sync->keeps_owners_list = true;
    }
    CHECK(verdict() == expected);
}

TEST_CASE_METHOD(degraded_pair, "in a pause, the primary's own rule shows a degradation") {
    state.paused = pause_note{};
    state.sync = synchronous_set{{1, 2}, 2, {}};
    CHECK(verdict() == severity_level::critical);
    seen.rule = commit_rule{{2}, 1};
    CHECK(verdict() == severity_level::ok);
}
