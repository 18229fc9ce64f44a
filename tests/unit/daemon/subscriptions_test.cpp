#include "catch.hpp"
#include "features/subscriptions/apply_lag.hpp"
#include "features/subscriptions/subscription_plan.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

using subscription_names = std::vector<std::string>;

// One sample every two seconds, from a publisher whose clock is an hour behind.
struct sampled_worker {
    apply_lag lag;
    boot_time now{1h};

    void see(apply_sample::activity doing, duration behind, int times = 1) {
        for (int i = 0; i < times; ++i) lag.see(now += 2s, {doing, 1h + behind, 1h + behind});
    }
};

}  // namespace

TEST_CASE("only a subscription whose synchronous_commit is off is raised, unless it is declined") {
    const subscriber_database shop{.name = "shop",
                                   .subscriptions = {{1, "feed", "off", true},
                                                     {2, "idle", "FALSE", false},
                                                     {3, "own", "on", true},
                                                     {4, "near", "local", true},
                                                     {5, "audit_1", "off", true}},
                                   .declined = "other, audit*"};
    const subscription_plan plan = plan_subscriptions(shop, true);
    CHECK(plan.raise == subscription_names{"feed", "idle"});
    CHECK(plan.raised == raised_record{{1, "feed"}, {2, "idle"}});
    CHECK(plan_subscriptions(shop, false).raise.empty());
    const std::vector<diagnostic> found = judge_subscriptions(shop);
    REQUIRE(found.size() == 3);
    CHECK(found[1].is_problem());
    CHECK_FALSE(found[2].is_problem());
}

TEST_CASE("only what repld has raised is restored") {
    const subscriber_database shop{
        .name = "shop",
        .subscriptions = {{1, "renamed", "on", true},
                          {20, "upgraded", "on", true},
                          {3, "changed", "remote_apply", true},
                          {4, "feed", "on", true}},
        .raised = {{1, "feed"}, {2, "upgraded"}, {3, "changed"}, {5, "dropped"}}};
    CHECK(plan_subscriptions(shop, true).raised == raised_record{{1, "renamed"}, {20, "upgraded"}});
    const subscription_plan plan = plan_subscriptions(shop, false);
    CHECK(plan.restore == subscription_names{"renamed", "upgraded"});
    CHECK(plan.raised.empty());
}

TEST_CASE("an apply worker is reported while it stays behind and waits for standbys") {
    using enum apply_sample::activity;
    sampled_worker worker;
    worker.see(idle, 0s);
    worker.see(awaits_standby, 0s, 30);
    CHECK_FALSE(worker.lag.grows());
    worker.see(other, 5s, 30);
    CHECK_FALSE(worker.lag.grows());
    worker.see(idle, 0s);
    worker.see(awaits_standby, 9s, 5);
    CHECK_FALSE(worker.lag.grows());
    worker.see(awaits_standby, 9s, 10);
    CHECK(worker.lag.grows());
    worker.see(awaits_standby, 3s);
    CHECK_FALSE(worker.lag.grows());
}
