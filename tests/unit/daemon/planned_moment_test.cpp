#include "operations/switchover/planned.hpp"

#include "api/status.hpp"
#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

planned_switchover planned_for(duration at) {
    planned_switchover plan;
    plan.id = 17;
    plan.from = 1;
    plan.to = 2;
    plan.at = at;
    plan.by = "ann@n1";
    return plan;
}

}  // namespace

TEST_CASE("a planned switchover begins at its time, or within five minutes, or never") {
    const planned_switchover plan = planned_for(1000h);
    CHECK(judge_planned(plan, 1, 1000h - 1s) == planned_moment::waits);
    CHECK(judge_planned(plan, 1, 1000h) == planned_moment::begins);
    CHECK(judge_planned(plan, 1, 1000h + 299s) == planned_moment::begins);
    CHECK(judge_planned(plan, 1, 1000h + 300s) == planned_moment::missed);
}

TEST_CASE("a switchover that was planned for another primary is not carried out") {
    const planned_switchover plan = planned_for(1000h);
    CHECK(judge_planned(plan, 2, 1h) == planned_moment::not_ours);
    CHECK(judge_planned(plan, 3, 1000h) == planned_moment::not_ours);
}

TEST_CASE("what is under way is told before what is planned") {
    cluster_state s;
    CHECK_FALSE(api::describe_switchover(s));
    s.planned = planned_for(1000h);
    const auto told = api::encode(api::describe_switchover(s));
    CHECK(told["phase"] == "planned");
    CHECK(told["id"] == "17");
    CHECK(told["at_seconds"] == 3600000);
    s.switchover = switchover_plan{18, 1, 3, switchover_plan::phase::stopping};
    CHECK(api::encode(api::describe_switchover(s))["id"] == "18");
}
