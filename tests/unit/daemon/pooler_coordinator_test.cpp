#include "features/poolers/pooler_coordinator.hpp"

#include <algorithm>

#include "api/poolers.hpp"
#include "catch.hpp"
#include "fake_services.hpp"

using namespace repld;

namespace {

// A switchover is under way. n1 has no pooler, n2 has one, and n3 does not answer.
struct pooled_switchover : test::fake_node {
    pooled_switchover() {
        cluster.agreed->switchover.emplace();
        peers.statuses[cluster.id()] = {};
        peers.answer<api::prepare_poolers_request>(1, api::poolers_prepared{0});
        peers.answer<api::prepare_poolers_request>(2, api::poolers_prepared{1});
        peers.answer<api::pause_poolers_request>(2, api::poolers_paused{1});
    }

    // Returns why the switchover was aborted; empty: it was not.
    std::string hold(bool forced = false) {
        poolers.expect_switchover(true, forced);
        run(poolers.hold_for_switchover());
        if (cluster.requests.empty()) return {};
        return std::get<abort_switchover>(cluster.requests.back()).by;
    }
    [[nodiscard]] bool was_paused(node_id node) const {
        const std::pair<node_id, std::string> pause{node, "poolers pause"};
        return std::find(peers.calls.begin(), peers.calls.end(), pause) != peers.calls.end();
    }

    pooler_coordinator poolers{services};
};

}  // namespace

TEST_CASE("only nodes that have poolers are asked to pause them") {
    pooled_switchover f;
    CHECK(f.hold().empty());
    CHECK_FALSE(f.was_paused(1));
    CHECK(f.was_paused(2));
    CHECK_FALSE(f.was_paused(3));
    CHECK(f.events.history.pending().empty());
}

TEST_CASE("a busy pooler is reported, and aborts the switchover only if when_busy says so") {
    const bool aborts = GENERATE(false, true);
    pooled_switchover f;
    f.peers.answer<api::pause_poolers_request>(2, api::poolers_paused{0, "busy", aborts});
    CHECK(f.hold() == (aborts ? "when_busy (busy)" : ""));
    REQUIRE(f.events.history.pending().size() == 1);
    CHECK(f.events.history.pending().front().event == "pooler_not_paused");
}

TEST_CASE("no pooler aborts the switchover of a planned stop") {
    pooled_switchover f;
    f.peers.statuses[f.cluster.id()].shutting_down = true;
    f.peers.answer<api::pause_poolers_request>(2, api::poolers_paused{0, "stopping", true});
    CHECK(f.hold().empty());
}

TEST_CASE("the poolers of a silent daemon abort a switchover if its host is up, unless forced") {
    const bool host_is_up = GENERATE(false, true);
    const bool forced = GENERATE(false, true);
    pooled_switchover f;
    f.peers.statuses[3].poolers = node_status::poolers_abort;
    if (host_is_up) f.server.seen.core.standbys.emplace_back().id = 3;
    const bool aborted = host_is_up && !forced;
    CHECK(f.hold(forced).empty() == !aborted);
    CHECK(f.was_paused(2) == !aborted);
}
