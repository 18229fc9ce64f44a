#include "operations/control/service_plan.hpp"

#include "catch.hpp"

using namespace repld;
using start_as = service_plan::start_as;

namespace {

service_view of_primary() {
    service_view v;
    v.running = v.leads = v.may_start_as_it_is = v.primary_known = true;
    return v;
}

service_view of_standby() {
    service_view v;
    v.running = v.primary_known = true;
    return v;
}

bool refused(service_action action, const service_view& v, const std::string& hint = {}) {
    const auto plan = plan_service(action, v);
    if (!plan.refusal) return false;
    INFO(plan.refusal->detail << " / " << plan.refusal->hint);
    CHECK_FALSE(plan.stop);
    CHECK(plan.start == start_as::nothing);
    CHECK(plan.refusal->hint.find(hint) != std::string::npos);
    return true;
}

}  // namespace

TEST_CASE("the primary is not stopped under its lease, unless somebody says that it is meant") {
    for (const auto action : {service_action::stop, service_action::restart}) {
        service_view v = of_primary();
        v.handover_advice = R"(Run "replctl standby switchover --to n2".)";
        CHECK(refused(action, v, "switchover"));
        v.failover_meant = true;
        const auto plan = plan_service(action, v);
        CHECK_FALSE(plan.refusal);
        CHECK(plan.stop);
        CHECK_FALSE(plan.in_pause);
        CHECK(plan.start == start_as::nothing);  // the leader then starts it, as a standby
    }
}

TEST_CASE("in a pause the primary is stopped and started by hand, as the primary that it was") {
    service_view v = of_primary();
    v.paused = true;
    CHECK(plan_service(service_action::stop, v).stop);
    CHECK(plan_service(service_action::stop, v).in_pause);
    const auto again = plan_service(service_action::restart, v);
    CHECK(again.stop);
    CHECK(again.start == start_as::primary);
    v.running = false;
    CHECK(plan_service(service_action::start, v).start == start_as::primary);
}

TEST_CASE("a server is started as a primary only where the core allows it") {
    service_view v = of_primary();
    v.paused = true;
    v.may_start_as_it_is = false;
    CHECK(plan_service(service_action::restart, v).start != start_as::primary);
    v.running = false;
    CHECK(plan_service(service_action::start, v).start != start_as::primary);
    service_view other = of_standby();
    other.running = false;
    other.may_start_as_it_is = true;  // and yet it does not lead
    CHECK(plan_service(service_action::start, other).start == start_as::by_daemon);
    other.primary_known = false;
    CHECK(plan_service(service_action::start, other).start == start_as::standby);
}

TEST_CASE("a server that would not start again is not stopped for a restart") {
    for (service_view v : {of_standby(), of_primary()}) {
        v.paused = true;
        v.file_errors = {{"errors in the configuration: shared_bufers", "Correct them."}};
        CHECK(refused(service_action::restart, v, "Correct them. Use --force"));
        CHECK(plan_service(service_action::stop, v).stop);
        v.forced = true;
        CHECK(plan_service(service_action::restart, v).stop);
    }
}

TEST_CASE("a standby is not stopped where repld would start it again") {
    service_view v = of_standby();
    CHECK(refused(service_action::stop, v, "pause"));
    CHECK(plan_service(service_action::restart, v).start == start_as::by_daemon);
    v.paused = true;
    CHECK(plan_service(service_action::stop, v).stop);
    v.holds_commits = "Commits wait for it.";
    CHECK(refused(service_action::stop, v, "--force"));
    CHECK_FALSE(plan_service(service_action::restart, v).refusal);
    v.forced = true;
    CHECK(plan_service(service_action::stop, v).stop);
}

TEST_CASE("what runs is not started, what does not run is neither stopped nor reloaded") {
    service_view v = of_standby();
    CHECK(refused(service_action::start, v));
    CHECK_FALSE(plan_service(service_action::reload, v).refusal);
    CHECK_FALSE(plan_service(service_action::reload, v).stop);
    v.running = false;
    v.paused = true;
    for (const auto action :
         {service_action::stop, service_action::restart, service_action::reload})
        CHECK(refused(action, v, "start"));
}

TEST_CASE("nothing is done to a server that repld is working on") {
    service_view v = of_standby();
    v.paused = true;
    v.doing = "rewinding";
    for (const auto action : {service_action::start, service_action::stop, service_action::restart,
                              service_action::reload})
        CHECK(refused(action, v, "Try again"));
}

TEST_CASE("names of actions") {
    for (const char* word : {"start", "stop", "restart", "reload"})
        CHECK(to_string(*parse_service_action(word)) == std::string(word));
    CHECK_FALSE(parse_service_action("promote"));
    CHECK_FALSE(parse_service_action(""));
}

TEST_CASE("a start completes a shutdown that is stuck; only --force makes it an immediate one") {
    service_view v = of_primary();
    v.paused = true;
    v.shutting_down = true;
    const auto plan = plan_service(service_action::start, v);
    CHECK(plan.stop);
    CHECK(plan.start == start_as::primary);
    CHECK_FALSE(plan.may_abort_shutdown);
    v.forced = true;
    CHECK(plan_service(service_action::start, v).may_abort_shutdown);
}
