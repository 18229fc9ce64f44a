#include "report/status/metrics.hpp"

#include <set>
#include <sstream>

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;
using nlohmann::json;

namespace {

metrics_facts standby_metrics() {
    metrics_facts f;
    f.program_version = "0.1.0";
    f.uptime = 90s;
    f.own.node = "n2";
    f.own.cluster = "ma\"in";
    f.own.no_leader = f.own.no_primary = "it does not hold the lease";
    f.own.server = server_state::standby;
    f.own.streaming = true;
    f.own.lag_bytes = 100;
    f.own.timeline = 2;
    f.view.leader = 1;
    f.view.lease_left = 4500ms;
    f.received = lsn{0x3000148};
    f.lag_seconds = 0.0;
    f.guard_works = true;
    f.shown.emplace();
    f.shown->quorum = {.reached = 3, .has_quorum = true};
    f.shown->nodes = {{.name = "n1", .streaming = false, .lag_bytes = 0, .last_seen_seconds = 0.2},
                      {.name = "w", .reachable = false, .streaming = false}};
    return f;
}

bool has_line(const std::string& text, const std::string& line) {
    return ("\n" + text).find("\n" + line + "\n") != std::string::npos;
}

}  // namespace

TEST_CASE("metrics: the text format, with every sample below the head of its family") {
    const std::string text = metrics_text(standby_metrics());
    std::istringstream lines(text);
    std::set<std::string> seen;
    std::string family;
    for (std::string line; std::getline(lines, line);) {
        INFO(line);
        std::istringstream words(line);
        std::string first, second, third, fourth;
        words >> first >> second >> third >> fourth;
        if (second == "HELP") {
            CHECK(third.starts_with("repld_"));
            CHECK(seen.insert(third).second);
            CHECK_FALSE(fourth.empty());
            family = third;
        } else if (second == "TYPE") {
            CHECK(third == family);
            CHECK((fourth == "gauge" || fourth == "counter"));
            CHECK((fourth == "counter") == family.ends_with("_total"));
        } else {
            CHECK(line.substr(0, line.find('{')) == family);
            CHECK_NOTHROW(std::stod(line.substr(line.rfind(' '))));
        }
    }
    CHECK(text.ends_with("\n"));
}

TEST_CASE("metrics: values, labels, and nothing where nothing is known") {
    const std::string text = metrics_text(standby_metrics());
    const std::string own = R"({cluster="ma\"in",node="n2"})";
    CHECK(has_line(text, "repld_primary" + own + " 0"));
    CHECK(has_line(text, "repld_lease_remaining_seconds" + own + " 4.500"));
    CHECK(has_line(text, "repld_wal_received_bytes" + own + " 50331976"));
    CHECK(has_line(text, "repld_replication_lag_bytes" + own + " 100"));
    CHECK(has_line(text, "repld_voters_reached" + own + " 3"));
    const std::string of_w = R"({cluster="ma\"in",node="n2",member="w"})";
    CHECK(has_line(text, "repld_member_reachable" + of_w + " 0"));
    CHECK(text.find("repld_member_lag_bytes" + of_w) == std::string::npos);
    CHECK(text.find("repld_wal_replayed_bytes") == std::string::npos);
    CHECK(text.find("repld_waiting_commits") == std::string::npos);

    metrics_facts witness = standby_metrics();
    witness.own.witness = true;
    CHECK(metrics_text(witness).find("repld_postgres_") == std::string::npos);
    metrics_facts alone;
    alone.own.no_primary = "not in a cluster yet";
    CHECK(metrics_text(alone).find("repld_member_") == std::string::npos);
}

TEST_CASE("metrics: what fills a disk, and what a commit waits for") {
    metrics_facts f = standby_metrics();
    f.wal_end = lsn{5000};
    f.slots = {{.name = "repld_3", .restart = lsn{1000}, .wal_status = "extended"},
               {.name = "gone", .wal_status = "lost"}};
    f.unarchived = 17;
    f.archive_fails = true;
    f.replay_paused = true;
    f.takeover = api::obstacles{{api::obstacle_cause::lag}};
    f.gave_up = {3, 1782907200s};
    f.left_behind = {{"n1", 40000}};
    std::string text = metrics_text(f);
    const auto of = [](const std::string& more) {
        return R"({cluster="ma\"in",node="n2")" + (more.empty() ? "" : "," + more) + "}";
    };
    CHECK(has_line(text, "repld_slot_kept_bytes" + of("slot=\"repld_3\"") + " 4000"));
    CHECK(text.find("repld_slot_kept_bytes" + of("slot=\"gone\"")) == std::string::npos);
    CHECK(has_line(text, "repld_slot_lost" + of("slot=\"gone\"") + " 1"));
    CHECK(has_line(text, "repld_slot_lost" + of("slot=\"repld_3\"") + " 0"));
    CHECK(has_line(text, "repld_archive_waiting_files" + of("") + " 17"));
    CHECK(has_line(text, "repld_archive_failing" + of("") + " 1"));
    CHECK(has_line(text, "repld_replay_paused" + of("") + " 1"));
    CHECK(has_line(text, "repld_candidate" + of("reason=\"lag\"") + " 0"));
    CHECK(has_line(text, "repld_given_up_transactions" + of("") + " 3"));
    CHECK(has_line(text, "repld_given_up_timestamp_seconds" + of("") + " 1782907200.000"));
    CHECK(has_line(text, "repld_member_lost_bytes" + of("member=\"n1\"") + " 40000"));
    CHECK(text.find("repld_synchronous_wanted") == std::string::npos);
    f.own.server = server_state::primary;
    f.synchronous = {2, 1, 1};
    text = metrics_text(f);
    CHECK(has_line(text, "repld_synchronous_wanted" + of("") + " 2"));
    CHECK(has_line(text, "repld_synchronous_required" + of("") + " 1"));
    CHECK(has_line(text, "repld_synchronous_standbys" + of("") + " 1"));
    CHECK(text.find("repld_candidate") == std::string::npos);
}

TEST_CASE("metrics: the end of a certificate, where there is one") {
    metrics_facts f = standby_metrics();
    CHECK(metrics_text(f).find("repld_certificate_") == std::string::npos);
    f.certificate = {1782907200, 1784116800};
    const std::string text = metrics_text(f);
    const std::string own = R"({cluster="ma\"in",node="n2"})";
    CHECK(has_line(text, "repld_certificate_renewal_timestamp_seconds" + own + " 1782907200"));
    CHECK(has_line(text, "repld_certificate_end_timestamp_seconds" + own + " 1784116800"));
}

TEST_CASE("metrics: WAL that the cluster went on without") {
    cluster_state state;
    state.timelines = {{1, 0, {}, {1, 1}, false}, {3, 1, lsn{1000}, {2, 2}, false}};
    CHECK(wal_left_behind(state, {1, lsn{1000}}) == 0);
    CHECK(wal_left_behind(state, {1, lsn{1500}}) == 500);
    CHECK(wal_left_behind(state, {3, lsn{1500}}) == 0);
    CHECK(wal_left_behind(state, {2, lsn{1500}}) == 0);
    CHECK(wal_left_behind({}, {1, lsn{1500}}) == 0);
    // A person has left that WAL out on purpose.
    state.timelines.back().restored = true;
    CHECK(wal_left_behind(state, {1, lsn{1500}}) == 0);
    state.timelines.back().restored = false;
    // No client was told that it is committed.
    state.sync = synchronous_set{{1, 2}, 1, {}};
    CHECK(wal_left_behind(state, {1, lsn{1500}}) == 0);
    state.sync = synchronous_set{{2}, 1, {}};
    CHECK(wal_left_behind(state, {1, lsn{1500}}) == 500);
}

TEST_CASE("metrics: a label is valid UTF-8 whatever it quotes") {
    metrics_facts f = standby_metrics();
    f.own.cluster = "b\xfcro";
    CHECK(has_line(metrics_text(f), "repld_primary{cluster=\"b\ufffdro\",node=\"n2\"} 0"));
}
