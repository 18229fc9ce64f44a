// Each cause of the two verdicts is derived, survives the wire, and reaches the pure readers.
// tests/integration/test_verdicts.py asks the commands.
#include "policy/verdicts.hpp"

#include <functional>

#include "api/codec.hpp"
#include "catch.hpp"
#include "report/doctor/doctor_checks.hpp"
#include "report/status/cluster_show.hpp"
#include "report/status/metrics.hpp"

using namespace repld;

namespace {

struct judged_node {
    cluster_state state;
    node_view view;
    server_observation seen;
    node_status status;
    verdict_facts facts{state, view, seen, status};

    explicit judged_node(bool leads) {
        state.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}};
        state.voters = {1};
        state.leader = view.leader = 1;
        view.writable = true;
        status.id = leads ? 1 : 2;
        status.state = node_status::running;
        status.leads = status.writable = leads;
        status.streaming = seen.streaming = !leads;
        seen.state = leads ? server_state::primary : server_state::standby;
    }
};

struct verdict_case {
    std::string cause;
    bool leads = false;
    std::function<void(judged_node&)> arrange;
};

std::vector<verdict_case> commit_cases() {
    using namespace std::chrono_literals;
    return {
        {"upgrading", true, [](auto& n) { n.facts.upgrading = true; }},
        {"not_writable", true, [](auto& n) { n.view.writable = false; }},
        {"server_down", true, [](auto& n) { n.seen.state = server_state::stopped; }},
        {"starting", true, [](auto& n) { n.seen.state = server_state::starting; }},
        {"not_responding", true, [](auto& n) { n.seen.state = server_state::unknown; }},
        {"in_recovery", true, [](auto& n) { n.seen.state = server_state::standby; }},
        {"wal_stalled", true, [](auto& n) { n.seen.flush_stall = 5s; }},
        {"wraparound", true,
         [](auto& n) {
             n.status.troubles = {{"", "", cause_id::metadata, error_kind::wraparound}};
         }},
        {"disk_full", true, [](auto& n) { n.seen.fault = error_kind::disk_full; }},
        {"damaged", true, [](auto& n) { n.seen.fault = error_kind::data_damaged; }},
        {"no_sessions", true, [](auto& n) { n.seen.fault = error_kind::out_of_resources; }},
        {"no_majority", true, [](auto& n) { n.seen.commits_wait = true; }},
        {"too_few_standbys", true,
         [](auto& n) {
             n.seen.commits_wait = true;
             n.state.sync = synchronous_set{{1, 2}, 1, {}};
         }},
        {"unconfirmed", true, [](auto& n) { n.seen.longest_commit_wait = 5s; }},
        {"read_only", true, [](auto& n) { n.facts.read_only_at = "postgresql.conf:1"; }},
    };
}

std::vector<verdict_case> takeover_cases() {
    return {
        {"paused", false, [](auto& n) { n.state.paused = pause_note{}; }},
        {"manual", false, [](auto& n) { n.state.settings.failover = failover_mode::manual; }},
        {"failover_limit", false, [](auto& n) { n.view.failovers_rest = std::chrono::seconds(1); }},
        {"leaving", false, [](auto& n) { n.state.members[1].leaving = true; }},
        {"drained", false, [](auto& n) { n.state.members[1].drained = true; }},
        {"priority", false, [](auto& n) { n.state.members[1].priority = 0; }},
        {"server_down", false, [](auto& n) { n.seen.state = server_state::stopped; }},
        {"held_back", false, [](auto& n) { n.seen.held_back = "delayed"; }},
        {"needs_restart", false, [](auto& n) { n.seen.start_again = "low limits"; }},
        {"not_synchronous", false,
         [](auto& n) {
             n.state.sync = synchronous_set{{1}, 1, {}};
         }},
        {"not_streaming", false, [](auto& n) { n.seen.streaming = false; }},
        {"lag", false, [](auto& n) { n.facts.missing_bytes = 17U << 20U; }},
        {"guard", false, [](auto& n) { n.status.guard = "no program"; }},
        {"damaged", false, [](auto& n) { n.seen.fault = error_kind::data_damaged; }},
        {"disk_full", false,
         [](auto& n) {
             n.status.troubles = {{"full", "", cause_id::disk}};
         }},
        {"other", false, [](auto& n) { n.view.why_not_candidate = "its state"; }},
    };
}

void ask_verdict_readers(const verdict_case& one) {
    CAPTURE(one.cause, one.leads);
    judged_node n(one.leads);
    const auto derive = one.leads ? why_no_commits : why_no_takeover;
    CHECK(derive(n.facts).empty());
    one.arrange(n);
    const api::obstacles found = derive(n.facts);
    REQUIRE(found.size() == 1);
    (one.leads ? n.status.commits : n.status.takeover) = found;
    const node_status received = decode_status(encode(n.status)).value();

    status_board board;
    board.put(received, {});
    const api::cluster_report shown = describe_cluster(board, n.state, n.view, received.id, {}, {});
    CHECK((one.leads ? shown.nodes[0].commit_obstacles : shown.nodes[1].takeover_obstacles) ==
          found);
    CHECK((found[0].check.empty() ||
           std::ranges::count(shown.warnings, found[0].check, &diagnostic::check) == 1));

    metrics_facts metrics;
    metrics.own.server = one.leads ? server_state::primary : server_state::standby;
    metrics.commits = received.commits;
    metrics.takeover = received.takeover;
    CHECK_THAT(metrics_text(metrics), Catch::Contains("reason=\"" + one.cause + "\"} 0"));

    node_check_view checked;
    checked.state = &n.state;
    checked.leader = 1;
    checked.own = received;
    checked.has_server = true;
    CHECK_THAT(api::encode(check_node(checked)).dump(), Catch::Contains(found[0].text));
}

}  // namespace

TEST_CASE("every cause of a verdict reaches every reader") {
    std::set<std::string> covered;
    for (const auto& cases : {commit_cases(), takeover_cases()})
        for (const verdict_case& one : cases) {
            ask_verdict_readers(one);
            covered.insert(one.cause);
        }
    CHECK(covered.size() == wire_names(api::obstacle_cause()).size());
}

TEST_CASE("without a primary, a standby that does not stream can take over") {
    judged_node n(false);
    n.seen.streaming = false;
    n.view.leader = 0;
    CHECK(why_no_takeover(n.facts).empty());
}

TEST_CASE("an unknown cause still counts, and a missing verdict does not") {
    auto body = encode(node_status());
    CHECK(may_take_over(decode_status(body).value()));
    body["takeover_obstacles"] = {{{"cause", "from a later release"}, {"text", "why"}}};
    CHECK_FALSE(may_take_over(decode_status(body).value()));
}
