// Every reader gives a finding the same severity, and what the operator intends is a notice for a
// limited time.
#include <spdlog/fmt/fmt.h>

#include "api/checks.hpp"
#include "catch.hpp"
#include "policy/root_causes.hpp"
#include "report/doctor/doctor_checks.hpp"
#include "report/status/cluster_show.hpp"
#include "report/status/guarantees.hpp"
#include "report/status/metrics.hpp"
#include "status_fixture.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

struct severity_fixture : test::status_fixture {
    status_board board;
    boot_time now{1h};

    // The statuses arrive over the wire.
    void pass(duration time) {
        now += time;
        for (const auto& [id, status] : statuses)
            board.put(decode_status(encode(status)).value(), now);
        board.track_planned_work(state, now);
    }
    void reboot(node_id id) {
        statuses[id].shutting_down = true;
        pass(1s);
        statuses.erase(id);
        pass(10s);
    }
    [[nodiscard]] api::cluster_report shown() const {
        return describe_cluster(board, state, view, 1, now);
    }
    [[nodiscard]] severity_level severity_of(const std::string& name,
                                             const std::string& check) const {
        for (const diagnostic& each : shown().warnings)
            if (each.node.value_or("") == name && each.check.name() == check) return each.severity;
        return severity_level::ok;
    }
    [[nodiscard]] api::check_level health_of(node_id id) const {
        const node_check_view checked{.state = &state,
                                      .leader = 1,
                                      .has_server = false,
                                      .own = board.last(id),
                                      .warnings = shown().warnings};
        return check_node(checked).back().is;
    }
    // Asks `cluster show` and the page, which share a document, `doctor`, `node check` and the
    // metrics.
    void expect(node_id id, const std::string& check, severity_level wanted) const {
        const std::string name = state.find(id)->name;
        const bool counts = wanted >= severity_level::problem;
        CAPTURE(name, check);
        const auto report = api::decode<api::cluster_report>(api::encode(shown())).value();
        CHECK(severity_of(name, check) == wanted);
        CHECK(report.has_problems() == counts);

        doctor_view examined;
        examined.state = &state;
        examined.warnings = shown().warnings;
        for (const auto& [other, status] : statuses) {
            examined.reports[other].problems = status.troubles;
            if (other != id) examined.reports[other].server.limits.emplace();  // it answers
        }
        const auto all = present_findings(examined, run_doctor_checks(examined));
        // These sparse reports give `doctor` other findings on every node.
        const api::cause_traits& cause = api::traits_of(reported_cause::named(check).id());
        const bool is_explained = cause.follows_from(api::root_cause::any_on_node) ||
                                  cause.follows_from(api::root_cause::any_on_peer);
        CHECK(is_explained != std::ranges::any_of(all, [&](const api::doctor_finding& each) {
                  const auto received = api::decode<api::doctor_finding>(api::encode(each)).value();
                  return received.node == name && received.severity == wanted &&
                         (received.check.name() == check || received.check.name() == "server");
              }));

        CHECK(health_of(id) == (!counts                             ? api::check_level::ok
                                : wanted == severity_level::problem ? api::check_level::warning
                                                                    : api::check_level::critical));
        metrics_facts metrics;
        metrics.shown = report;
        CHECK((metrics_text(metrics).find("repld_member_problem{") != std::string::npos) == counts);
    }
};

}  // namespace

TEST_CASE("every severity of a host's finding reaches every reader") {
    for (const auto severity : {severity_level::notice, severity_level::warning,
                                severity_level::problem, severity_level::critical}) {
        severity_fixture f;
        node_status& own = f.statuses[2];
        (severity == severity_level::notice ? own.notices : own.troubles)
            .push_back({.text = "it is", .check = cause_id::replay, .severity = severity});
        f.pass(1s);
        f.expect(2, "replay", severity);
    }
}

TEST_CASE("every reader reports every cause by its name, with the severity of the table") {
    std::vector<reported_cause> causes{reported_cause::named("from a later release")};
    for (const api::cause_traits& each : api::all_causes())
        if (!each.name.empty()) causes.emplace_back(each.id);
    REQUIRE(causes.front().id() == cause_id::unrecognized);
    for (const reported_cause& cause : causes) {
        const std::string name = cause.name();
        const severity_level severity = cause.traits().severity;
        CAPTURE(name);
        CHECK(reported_cause::named(name) == cause);
        const diagnostic found{.text = "it is", .check = cause, .severity = severity};
        CHECK(api::encode(found)["check"] == name);
        const json named{{"check", name}};
        CHECK(api::decode<api::finding>(named)->check == cause);
        CHECK(api::decode<api::obstacle>(named)->check == cause);
        CHECK(api::encode(api::decode<api::node_check>(named).value())["check"] == name);

        severity_fixture f;
        f.statuses[2].troubles.push_back(found);
        f.pass(1s);
        f.expect(2, name, severity);
        metrics_facts metrics;
        metrics.shown = f.shown();
        CHECK((metrics_text(metrics).find("check=\"" + name + '"') != std::string::npos) ==
              found.is_problem());

        doctor_view examined;
        examined.state = &f.state;
        examined.reports[2].accepted_warnings = {name};
        const diagnostic lesser{.check = cause, .severity = severity_level::warning};
        CHECK(present_findings(examined, {lesser}).front().accepted);
    }
}

TEST_CASE_METHOD(severity_fixture, "a reboot does not excuse a standby that must be re-cloned") {
    const node_status before = statuses[3];
    reboot(3);
    statuses[3] = before;
    statuses[3].streaming = false;
    statuses[3].needs_repair = true;
    statuses[3].advice = "Clone it.";
    statuses[3].repair = api::action{api::invocation::of("standby clone", "n3")};
    pass(1s);
    expect(3, "streaming", severity_level::critical);
    CHECK(shown().nodes[2].planned.empty());
    CHECK(shown().warnings.front().action);
    // Its last status comes after its server has stopped.
    statuses[3] = before;
    statuses[3].streaming = false;
    reboot(3);
    expect(3, "daemon", severity_level::critical);
}

TEST_CASE("the documented fields advisory and verdict follow from the severity") {
    CHECK(api::encode(diagnostic{.severity = severity_level::notice})["advisory"] == true);
    CHECK_FALSE(api::encode(diagnostic{}).contains("advisory"));
    api::doctor_finding found;
    found.severity = severity_level::critical;
    CHECK(api::encode(found)["verdict"] == "problem");
}

TEST_CASE_METHOD(severity_fixture, "an announced reboot is a notice until it overruns") {
    reboot(3);
    expect(3, "daemon", severity_level::notice);
    pass(planned_work::restart_limit);
    expect(3, "daemon", severity_level::critical);
}

TEST_CASE_METHOD(severity_fixture, "a reboot is excused until the standby streams, and not after") {
    const node_status before = statuses[3];
    reboot(3);
    statuses[3] = before;
    statuses[3].streaming = false;
    pass(1s);
    expect(3, "streaming", severity_level::notice);
    statuses[3].streaming = true;
    pass(1s);
    statuses.erase(3);
    pass(10s);
    expect(3, "daemon", severity_level::critical);
}

TEST_CASE_METHOD(severity_fixture, "an outdated cluster state raises no warning of redundancy") {
    state.members[2].priority = 0;
    state.leader = 2;
    pass(1s);
    CHECK(severity_of("", "redundancy") == severity_level::ok);
}

TEST_CASE_METHOD(severity_fixture, "a reboot is a problem if it leaves no standby") {
    SECTION("to take over") {
        state.members[1].priority = 0;
    }
    SECTION("to confirm") {
        state.settings.synchronous = 2;
    }
    reboot(3);
    expect(3, "daemon", severity_level::problem);
}

TEST_CASE_METHOD(severity_fixture, "a primary that stops without a successor is not excused") {
    statuses[1].shutting_down = true;
    statuses[1].commits->push_back({api::obstacle_cause::server_down, "down", cause_id::lease});
    pass(1s);
    expect(1, "lease", severity_level::critical);
}

TEST_CASE_METHOD(severity_fixture, "a rolling restart excuses only the standby that it stops") {
    statuses[1].rolling_restart = 3;
    statuses[3].streaming = false;
    pass(1s);
    expect(3, "streaming", severity_level::notice);
    statuses[1].rolling_restart = 2;
    statuses[3].streaming = true;
    pass(1s);
    statuses[3].streaming = false;
    pass(1s);
    expect(3, "streaming", severity_level::critical);
}

TEST_CASE_METHOD(severity_fixture,
                 "a switchover excuses neither an earlier fault nor a long outage") {
    statuses[3].streaming = false;
    state.switchover = switchover_plan{.from = 1, .to = 2};
    pass(1s);
    CHECK(severity_of("n3", "streaming") == severity_level::critical);
    state.switchover->at = switchover_plan::phase::stopping;
    statuses[1].writable = false;
    view.leader = 0;
    pass(1s);
    CHECK(severity_of("", "primary") == severity_level::notice);
    pass(planned_work::switchover_limit);
    CHECK(severity_of("", "primary") == severity_level::critical);
}

TEST_CASE_METHOD(severity_fixture, "a standby that waits for its delay is a notice while it does") {
    delay(3);
    statuses[3].streaming = false;
    statuses[3].replay_held = true;
    pass(4h);
    expect(3, "replay", severity_level::notice);
    statuses[3].replay_held = false;
    pass(1s);
    expect(3, "streaming", severity_level::critical);
}

TEST_CASE("a query that holds up replay is a notice within its limit, where nobody is elected") {
    const auto judged = [](const char* limit, const replay_stall& stall) {
        return judge_replay({{"pid", 7}, {"limit", limit}}, stall).at(0).severity;
    };
    CHECK(judged("15min", {10min, false}) == severity_level::notice);
    CHECK(judged("15min", {17min, false}) == severity_level::problem);
    CHECK(judged("15min", {10s, true}) == severity_level::critical);
    CHECK(judged("-1", {10h, false}) == severity_level::notice);
    CHECK(judged("-1", {10s, false, true}) == severity_level::problem);
}

TEST_CASE_METHOD(severity_fixture, "standbys that cannot be elected are no redundancy") {
    state.members[1].priority = 0;
    delay(3);
    pass(1s);
    CHECK(severity_of("", "redundancy") == severity_level::warning);
}

TEST_CASE_METHOD(severity_fixture, "the lag is unknown without contact to the primary") {
    pass(1s);
    CHECK(shown().nodes[1].lag_bytes == 0U);
    statuses.erase(1);
    pass(10s);
    CHECK_FALSE(shown().nodes[1].lag_bytes);
    CHECK_FALSE(shown().nodes[1].lag_seconds);
}

TEST_CASE("a full disk names the archiver, and its effects do not repeat its error") {
    server_disk disk;
    disk.has_wal = true;
    std::vector<diagnostic> all = judge_disks({disk}, 0, 40);
    for (const char* check : {"start", "rejoin"})
        all.push_back(
            {fmt::format("could not {}: No space left", check), "", reported_cause::named(check)});
    keep_root_causes(all);
    REQUIRE(all.size() == 1);
    CHECK_THAT(all[0].text, Catch::Contains("archive_command"));
    CHECK(all[0].detail == "Could not rejoin. Could not start.");
}

TEST_CASE_METHOD(severity_fixture, "only a warning can be accepted, and only by its own node") {
    doctor_view examined;
    examined.state = &state;
    examined.reports[2].accepted_warnings = {"clone"};
    const auto all = present_findings(
        examined, {api::diagnose(severity_level::warning, "n2", cause_id::clone, ""),
                   api::diagnose(severity_level::warning, "n3", cause_id::clone, ""),
                   api::diagnose(severity_level::critical, "n2", cause_id::clone, "")});
    CHECK((all[0].accepted && all[0].verdict() == api::doctor_verdict::ok));
    CHECK_FALSE(all[1].accepted);
    CHECK_FALSE(all[2].accepted);
}

TEST_CASE_METHOD(severity_fixture,
                 "a standby that fails while a switchover prepares is not excused") {
    state.switchover = switchover_plan{.from = 1, .to = 2};
    pass(1s);
    statuses[3].streaming = false;
    pass(1s);
    CHECK(severity_of("n3", "streaming") == severity_level::critical);
}

TEST_CASE_METHOD(severity_fixture,
                 "degraded mode follows from a lost standby, but blocked commits do not") {
    state.settings.synchronous = 2;
    state.sync.emplace().members = {1, 2};
    statuses[1].troubles.push_back({.text = "degraded", .check = cause_id::synchronous});
    const auto caused_by = [this] {
        pass(10s);
        const std::vector<diagnostic> all = shown().warnings;
        const auto found =
            std::ranges::find(all, reported_cause(cause_id::synchronous), &diagnostic::check);
        REQUIRE(found != all.end());
        return found->caused_by;
    };
    CHECK(caused_by().empty());
    statuses.erase(3);
    CHECK(caused_by() == "n3");
    SECTION("its return would not be enough") {
        state.settings.synchronous = 3;
    }
    SECTION("commits are blocked") {
        statuses[1].commits->push_back({.check = cause_id::synchronous});
    }
    CHECK(caused_by().empty());
}

TEST_CASE_METHOD(severity_fixture,
                 "voters that announced a shutdown are not suspected of having a primary") {
    const auto suspects = [this] {
        for (const diagnostic& each : shown().warnings)
            if (each.check == cause_id::voters && each.is_problem())
                return each.detail.find("may be the primary") != std::string::npos;
        FAIL("the majority is not reported as lost");
        return false;
    };
    pass(1s);
    statuses.erase(9);
    SECTION("announced") {
        reboot(2);
        CHECK_FALSE(suspects());
    }
    SECTION("unannounced") {
        statuses.erase(2);
        pass(10s);
        CHECK(suspects());
    }
}
