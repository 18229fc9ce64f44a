#include "node/status_board.hpp"

#include <set>

#include "catch.hpp"
#include "features/metadata/reachability.hpp"
#include "policy/root_causes.hpp"
#include "report/status/cluster_show.hpp"
#include "schema/rows.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

cluster_state three() {
    cluster_state s;
    s.cluster = "main";
    s.version = 4;
    s.leader = 1;
    s.members = {
        {1, 11, "m", "n1", node_role::data, "10.0.0.1:7432", "host=10.0.0.1", "default", 100},
        {2, 22, "m", "n2", node_role::data, "10.0.0.2:7432", "host=10.0.0.2", "default", 50},
        {9, 99, "m", "w", node_role::witness, "10.0.0.9:7432", "", "default", 100}};
    s.voters = {1, 2, 9};
    return s;
}

node_status node_of(node_id id, member_role role) {
    node_status s;
    s.id = id;
    s.role = role;
    s.state = "running";
    return s;
}

node_view leading() {
    node_view v;
    v.leader = 1;
    v.lease_left = 5s;
    v.writable = true;
    v.voters = 3;
    v.reached = 3;
    v.has_quorum = true;
    v.promised = {3, 1};
    return v;
}

status_board healthy(boot_time at) {
    status_board board;
    node_status n1 = node_of(1, member_role::primary);
    n1.leads = n1.writable = n1.has_quorum = true;
    n1.timeline = 2;
    n1.receive = n1.replay = lsn{0x3000148};
    node_status n2 = node_of(2, member_role::standby);
    n2.upstream = 1;
    n2.streaming = true;
    n2.timeline = 2;
    n2.receive = lsn{0x3000148};
    n2.replay = lsn{0x3000048};
    board.put(n1, at);
    board.put(n2, at);
    board.put(node_of(9, member_role::witness), at);
    return board;
}

// As replctl gets it.
struct shown_json {
    nlohmann::json body;
    bool problems = false;
};

shown_json show(const status_board& board, const cluster_state& state, const node_view& view,
                node_id self, boot_time now) {
    const api::cluster_report report = describe_cluster(board, state, view, self, now);
    return {api::encode(report), report.has_problems()};
}

}  // namespace

TEST_CASE("a whole cluster is shown as the contract says, without problems") {
    const auto shown = show(healthy(boot_time{10s}), three(), leading(), 1, boot_time{10s + 200ms});
    CHECK_FALSE(shown.problems);
    const auto& b = shown.body;
    CHECK(b["cluster"] == "main");
    CHECK(b["term"] == 3);
    CHECK(b["leader"] == "n1");
    CHECK(b["quorum"]["voters"] == 3);
    CHECK(b["quorum"]["reached"] == 3);
    CHECK(b["quorum"]["has_quorum"] == true);
    CHECK(b["paused"] == false);
    REQUIRE(b["nodes"].size() == 3);
    const auto& n1 = b["nodes"][0];
    CHECK(n1["role"] == "primary");
    CHECK(n1["upstream"].is_null());
    CHECK(n1["receive_lsn"] == "0/3000148");
    const auto& n2 = b["nodes"][1];
    for (const char* key : {"id", "name", "role", "state", "reachable", "upstream", "timeline",
                            "receive_lsn", "replay_lsn", "lag_bytes", "lag_seconds", "location",
                            "priority", "voter", "last_seen_seconds", "conninfo"})
        CHECK(n2.contains(key));
    CHECK(n2["upstream"] == "n1");
    CHECK(n2["lag_bytes"] == 256);
    CHECK(n2["priority"] == 50);
    CHECK(n2["last_seen_seconds"].get<double>() == Approx(0.2));
    CHECK(b["nodes"][2]["role"] == "witness");
    CHECK(b["nodes"][2]["conninfo"].is_null());
    CHECK(b["warnings"].empty());
}

TEST_CASE("a node that is silent is unreachable, whatever it said last") {
    const auto shown = show(healthy(boot_time{10s}), three(), leading(), 1, boot_time{60s});
    CHECK(shown.problems);
    CHECK(shown.body["nodes"][1]["reachable"] == false);
    CHECK(shown.body["nodes"][1]["state"] == "unreachable");
    CHECK(shown.body["warnings"].size() >= 2);
}

TEST_CASE("a node that says little is not silent while its link is alive") {
    boot_time sign{59s};
    status_board board(
        [&sign](node_id of) { return of == 2 ? std::optional(sign) : std::nullopt; });
    const status_board told = healthy(boot_time{10s});
    for (const node_id id : {1U, 2U, 9U})
        board.put(*told.find(id), id == 1 ? boot_time{60s} : boot_time{10s});
    const auto nodes = show(board, three(), leading(), 1, boot_time{60s}).body["nodes"];
    CHECK(nodes[1]["state"] == "running");
    CHECK(nodes[1]["last_seen_seconds"].get<double>() == Approx(1.0));
    CHECK(nodes[2]["state"] == "unreachable");
    const auto rows = board.snapshot(three(), 1, boot_time{60s});
    CHECK(rows.nodes[1].active);
    CHECK(rows.status[1].last_seen_age == duration(1s));
    CHECK_FALSE(rows.nodes[2].active);
    CHECK(board.heard_at(2) == boot_time{59s});
    CHECK_FALSE(board.heard_at(3));  // never told anything
    // What it said is as old as it is, whatever the link does.
    CHECK(board.age(2, boot_time{60s}) == duration(50s));
    sign = boot_time{50s};
    CHECK(show(board, three(), leading(), 1, boot_time{60s}).body["nodes"][1]["reachable"] ==
          false);
}

TEST_CASE("asked before people look: data nodes with an old status, and who has told none") {
    boot_time sign{10s};
    boot_time of_witness{12s};
    status_board board(
        [&](node_id of) { return std::optional(of == node_id{9} ? of_witness : sign); });
    CHECK(board.outdated(three(), 1, boot_time{10s}) == std::vector<node_id>{2, 9});
    const status_board told = healthy(boot_time{10s});
    for (const node_id id : {1U, 2U, 9U}) board.put(*told.find(id), boot_time{10s});
    CHECK(board.outdated(three(), 9, boot_time{11s}).empty());
    CHECK(board.outdated(three(), 9, boot_time{12s}) == std::vector<node_id>{1, 2});
    CHECK(board.outdated(three(), 1, boot_time{12s}) == std::vector<node_id>{2});
    sign = boot_time{19s};
    CHECK(board.outdated(three(), 9, boot_time{20s}) == std::vector<node_id>{1, 2});
    // Links that may be quiet tell nothing for seconds.
    CHECK(board.outdated(three(), 1, boot_time{20s}) == std::vector<node_id>{2, 9});
    sign = boot_time{10s};
    CHECK(board.outdated(three(), 9, boot_time{20s}) == std::vector<node_id>{1, 2});
    of_witness = boot_time{18s};  // the wait for node 2 must not make it unreachable
    CHECK(board.outdated(three(), 1, boot_time{20s}) == std::vector<node_id>{2, 9});
    of_witness = boot_time{19s};
    CHECK(board.outdated(three(), 1, boot_time{20s}) == std::vector<node_id>{2});
}

TEST_CASE("Patroni's page waits for others only if no majority was heard of lately") {
    boot_time of_primary{20s};
    status_board board(
        [&](node_id of) { return std::optional(of == node_id{1} ? of_primary : boot_time{10s}); });
    const auto asks = [&](const char* path) {
        return board.is_asked_for(path, three(), 2, boot_time{20s});
    };
    CHECK(asks("/patroni"));  // nobody has told anything
    CHECK_FALSE(board.majority_heard(three(), 2, boot_time{20s}));
    const status_board told = healthy(boot_time{10s});
    for (const node_id id : {1U, 2U, 9U}) board.put(*told.find(id), boot_time{10s});
    CHECK(board.majority_heard(three(), 2, boot_time{20s}) == boot_time{20s});
    CHECK_FALSE(asks("/patroni"));
    // The primary is gone, and the witness's link may be quiet.
    of_primary = boot_time{5s};
    CHECK(board.majority_heard(three(), 2, boot_time{20s}) == boot_time{10s});
    CHECK(asks("/patroni"));
    for (const char* path : {"/cluster", "/metrics"}) CHECK(asks(path));
    for (const char* path : {"/", "/primary", "/replica", "/health", "/liveness", "/readiness"})
        CHECK_FALSE(asks(path));
}

TEST_CASE("the time of a pause goes on between two reports of the leader") {
    node_status leader = node_of(1, member_role::primary);
    CHECK(paused_since({}, false, &leader, 5s) == 0s);
    leader.leads = true;
    CHECK(paused_since({}, false, &leader, 5s) == 0s);
    leader.paused_ms = 60000;
    CHECK(paused_since({}, false, &leader, 5s) == 65s);
}

TEST_CASE("no leader is a problem that says what is known") {
    node_view v = leading();
    v.leader = 0;
    v.state = "no majority would promise (1 of 3 voters)";
    const auto shown = show(healthy(boot_time{10s}), three(), v, 2, boot_time{10s});
    CHECK(shown.problems);
    CHECK(shown.body["leader"].is_null());
    CHECK(shown.body["quorum"]["has_quorum"] == false);
    CHECK(shown.body["warnings"].dump().find("1 of 3 voters") != std::string::npos);
}

TEST_CASE("a standby that does not stream is a problem, a spare is not") {
    auto board = healthy(boot_time{10s});
    node_status n2 = *board.find(2);
    n2.streaming = false;
    n2.reason = "cannot rejoin: because";
    board.put(n2, boot_time{10s});
    cluster_state s = three();
    CHECK(show(board, s, leading(), 1, boot_time{10s}).body["warnings"].dump().find("because") !=
          std::string::npos);
    s.voters = {1};
    const auto shown = show(healthy(boot_time{10s}), s, leading(), 1, boot_time{10s});
    CHECK_FALSE(shown.problems);
    CHECK(shown.body["notes"].dump().find("spare") != std::string::npos);
}

TEST_CASE("a running daemon's own report is not folded like a dead host") {
    status_board board = healthy(boot_time{10s});
    const auto shown = [&](boot_time now) {
        api::cluster_report report = describe_cluster(board, three(), leading(), 1, now);
        keep_root_causes(report.warnings);
        return api::encode(report)["warnings"].dump();
    };
    node_status n1 = *board.find(1);
    n1.troubles.push_back({"its address has changed", "", cause_id::daemon});
    board.put(n1, boot_time{10s});
    node_status n2 = *board.find(2);
    n2.streaming = false;
    board.put(n2, boot_time{10s});
    CHECK(shown(boot_time{10s}).find("not streaming") != std::string::npos);
    board.put(n1, boot_time{60s});
    CHECK(shown(boot_time{60s}).find("no quorum") != std::string::npos);
    CHECK(shown(boot_time{60s}).find("its address has changed") != std::string::npos);
}

TEST_CASE("a dead standby is one warning with its impact, and its lag grows") {
    status_board board = healthy(boot_time{40s});
    board.put(*board.find(2), boot_time{10s});
    api::cluster_report report = describe_cluster(board, three(), leading(), 1, boot_time{40s});
    CHECK(report.nodes[1].lag_seconds == 30.0);
    CHECK(board.snapshot(three(), 1, boot_time{40s}).status[1].lag_seconds == 30.0);
    keep_root_causes(report.warnings);
    REQUIRE(report.warnings.size() == 1);
    CHECK(report.has_problems());
    for (const char* impact : {"No standby is available", "one more voter"})
        CHECK(report.warnings[0].detail.find(impact) != std::string::npos);
}

TEST_CASE("a new leader that waits for a slow voter has not lost its quorum") {
    node_view view;
    view.leader = 1;
    view.reached = 1;
    const auto shown = show(healthy(boot_time{14s}), three(), view, 1, boot_time{14s});
    CHECK(shown.body["quorum"]["reached"] == 3);
    CHECK(shown.body["quorum"]["holder"].is_null());
}

TEST_CASE("a lost primary keeps its role until it has a successor") {
    status_board board = healthy(boot_time{14s});
    board.put(*board.find(1), boot_time{10s});
    cluster_state state = three();
    node_view view;
    CHECK(show(board, state, view, 2, boot_time{14s}).body["nodes"][0]["role"] == "primary");
    state.leader = view.leader = 2;
    const auto nodes = show(board, state, view, 2, boot_time{14s}).body["nodes"];
    CHECK(nodes[0]["former_primary"] == true);
    CHECK(nodes[0]["role"] == "standby");
    CHECK(nodes[1]["role"] == "primary");
}

TEST_CASE("a node that reaches nobody says that it is cut off, once") {
    status_board board = healthy(boot_time{10s});
    board.put(*board.find(2), boot_time{60s});
    api::cluster_report report = describe_cluster(board, three(), {}, 2, boot_time{60s});
    keep_root_causes(report.warnings);
    REQUIRE(report.warnings.size() == 1);
    CHECK(report.warnings[0].text.find("\"n2\", is cut off") != std::string::npos);
}

TEST_CASE("a warning never gives way to a less serious one") {
    std::vector<diagnostic> warnings{
        api::diagnose(severity_level::warning, "n2", cause_id::replay, "paused"),
        api::diagnose(severity_level::critical, "n2", cause_id::streaming, "not streaming")};
    keep_root_causes(warnings);
    CHECK(warnings.size() == 2);
}

TEST_CASE("a member's loss and return are reported once, and short or planned absences never") {
    auto nodes = healthy(boot_time{10s}).snapshot(three(), 1, boot_time{10s}).nodes;
    reachability_tracker tracker;
    boot_time now{10s};
    std::vector<schema::event_row> table;
    const auto spend = [&](duration time, bool active, const node_set& rebooting = {}) {
        nodes[1].active = active;
        std::string names;
        for (const boot_time end = now + time; now < end; now += 1s)
            for (const note& event : tracker.update(nodes, rebooting, now)) {
                names += event.name;
                schema::event_row& row = table.emplace_back();
                row.id = std::ssize(table);
                row.event = event.name;
                row.evidence = schema::evidence_json(event.evidence);
            }
        return names;
    };
    CHECK(spend(5s, false).empty());
    CHECK(spend(5s, true).empty());
    CHECK(spend(2min, false, {2}).empty());
    CHECK(spend(10min, false, {2}) == "node_unreachable");
    CHECK(spend(2s, true).empty());
    tracker = reachability_tracker(table);  // another primary
    CHECK(spend(1min, false).empty());
    CHECK(spend(1min, true) == "node_reachable");
    tracker = reachability_tracker(table);
    CHECK(spend(1min, true).empty());
    nodes[2].active = false;  // the primary itself is cut off
    CHECK(spend(1min, false).empty());
}

TEST_CASE("different builds are reported but are no problem") {
    const boot_time now{100s};
    cluster_state state = three();
    status_board board = healthy(now);
    const auto announce = [&](node_id id, const char* version, const char* commit) {
        node_status s = board.last(id);
        s.program_version = version;
        s.program_commit = commit;
        board.put(s, now);
    };
    const auto mixed = [&] {
        const auto report = describe_cluster(board, state, leading(), 1, now);
        CHECK_FALSE(report.has_problems());
        for (const auto& w : report.warnings)
            if (w.check.name() == "repld versions") return w.detail;
        return std::string();
    };
    for (const node_id id : {1U, 2U, 9U}) announce(id, "0.7.0", "aaaaaaaa");
    CHECK(mixed().empty());
    announce(9, "0.7.0", "bbbbbbbb");
    CHECK(mixed().find("bbbbbbbb") != std::string::npos);
    announce(9, "0.6.0", "aaaaaaaa");
    CHECK(mixed().find("0.6.0") != std::string::npos);
}

TEST_CASE("a status travels whole, and a broken one is refused") {
    node_status s = node_of(2, member_role::standby);
    s.replay = lsn{77};
    s.lag_seconds = 1.5;
    s.replay_age_seconds = 2.5;
    s.reason = "x";
    const auto back = decode_status(encode(s));
    REQUIRE(back.has_value());
    CHECK(encode(*back) == encode(s));
    const auto whole = encode(s);
    for (const auto& [key, value] : whole.items()) {
        static const std::set<std::string> optional{"guard",
                                                    "paused_ms",
                                                    "replay_age_seconds",
                                                    "archived_history",
                                                    "troubles",
                                                    "login",
                                                    "login_hint",
                                                    "certificate",
                                                    "certificate_begin",
                                                    "few_rounds",
                                                    "poolers",
                                                    "shutting_down",
                                                    "readiness",
                                                    "advice"};
        if (optional.contains(key)) continue;
        auto less = whole;
        less.erase(key);
        CHECK_FALSE(decode_status(less).has_value());
    }
}

TEST_CASE("a voter that is shown as not reachable is not counted as reached") {
    status_board board = healthy(boot_time{10s});
    board.put(node_of(9, member_role::witness), boot_time{5s});
    const auto shown = show(board, three(), leading(), 1, boot_time{10s});
    CHECK(shown.body["nodes"][2]["reachable"] == false);
    CHECK(shown.body["quorum"]["reached"] == 2);
}

TEST_CASE("the schema shows a witness of many clusters as active between its heartbeats") {
    const auto active = [](bool few_rounds, duration silence) {
        status_board board = healthy(boot_time{10s});
        node_status witness = node_of(9, member_role::witness);
        witness.few_rounds = few_rounds;
        board.put(*decode_status(encode(witness)), boot_time{10s});
        return board.snapshot(three(), 1, boot_time{10s} + silence).nodes.at(2).active;
    };
    CHECK(active(true, 4500ms));
    CHECK_FALSE(active(true, 6500ms));
    CHECK_FALSE(active(false, 4500ms));
}

TEST_CASE("the rows of the schema say the same") {
    const auto all = healthy(boot_time{10s}).snapshot(three(), 1, boot_time{11s});
    REQUIRE(all.nodes.size() == 3);
    CHECK(all.nodes[0].role == member_role::primary);
    CHECK(all.nodes[1].slot_name == "repld_2");
    CHECK(all.nodes[1].upstream == node_id{1});
    CHECK(all.status[1].lag_bytes == 256U);
    CHECK(all.status[1].last_seen_age == duration(1s));
    CHECK(all.nodes[2].role == member_role::witness);
}

TEST_CASE("a row of the history is a standby that was heard of, measured against the primary") {
    status_board board = healthy(boot_time{10s});
    node_status n2 = *board.find(2);
    n2.receive = lsn{0x3000100};
    n2.replay_age_seconds = 4.0;
    board.put(n2, boot_time{10s});
    const auto rows = board.history(three(), 1, boot_time{11s});
    REQUIRE(rows.size() == 1);
    CHECK(rows[0].primary == 1);
    CHECK(rows[0].standby == 2);
    CHECK(rows[0].primary_end == lsn{0x3000148});
    CHECK(rows[0].standby_end == lsn{0x3000100});
    CHECK(rows[0].replication_lag == 72);
    CHECK(rows[0].apply_lag == 184);
    CHECK(rows[0].last_apply_age_seconds == 5.0);
    CHECK(board.history(three(), 1, boot_time{60s}).empty());
    CHECK(board.history(three(), 0, boot_time{11s}).empty());
}

TEST_CASE("how far the primary is: by the last word of one, for a while") {
    status_board board = healthy(boot_time{10s});
    CHECK(board.primary_end(boot_time{9s}) == wal_position{2, lsn{0x3000148}});
    CHECK_FALSE(board.primary_end(boot_time{11s}));
    // After a failover both have said that they lead; the later timeline is the living one.
    node_status next = *board.find(1);
    next.id = 2;
    next.timeline = 3;
    next.replay = lsn{0x3000100};
    board.put(next, boot_time{12s});
    CHECK(board.primary_end(boot_time{9s}) == wal_position{3, lsn{0x3000100}});
    next.writable = false;
    board.put(next, boot_time{13s});
    CHECK(board.primary_end(boot_time{9s}) == wal_position{2, lsn{0x3000148}});
}

TEST_CASE("a guard that is switched off or lost is told of, the latter as a problem") {
    const auto shown = [](const std::string& guard) {
        status_board board;
        node_status first = node_of(1, member_role::primary);
        first.writable = true;
        board.put(first, boot_time(10s));
        node_status second = node_of(2, member_role::standby);
        second.streaming = true;
        second.guard = guard;
        board.put(*decode_status(encode(second)), boot_time(10s));
        board.put(node_of(9, member_role::witness), boot_time(10s));
        return show(board, three(), leading(), 1, boot_time(10s));
    };
    CHECK(shown("").body["warnings"].empty());
    const auto off = shown("off");
    REQUIRE(off.body["warnings"].size() == 1);
    CHECK(off.body["warnings"][0]["text"].get<std::string>().find("is disabled") !=
          std::string::npos);
    CHECK_FALSE(off.problems);
    const auto lost = shown("there is no guard: connection refused");
    std::set<std::string> checks;
    for (const auto& each : lost.body["warnings"]) checks.insert(each["check"].get<std::string>());
    CHECK(checks == std::set<std::string>{"guard", "redundancy"});
    CHECK(lost.problems);
}

TEST_CASE("the status of a daemon that knows nothing of guards is understood") {
    auto old = encode(node_of(2, member_role::standby));
    old.erase("guard");
    REQUIRE(decode_status(old));
    CHECK(decode_status(old)->guard.empty());
}

TEST_CASE("the upstream that a standby has, and the one that it is to have") {
    cluster_state s = three();
    s.members.push_back(
        {3, 33, "m", "n3", node_role::data, "10.0.0.3:7432", "host=10.0.0.3", "default", 50});
    s.members.back().upstream = 2;
    auto board = healthy(boot_time{10s});
    node_status n3 = *board.find(2);
    n3.id = 3;
    n3.reason = "not from \"n2\" as wished: it does not answer";
    board.put(n3, boot_time{10s});
    const auto line = show(board, s, leading(), 1, boot_time{10s}).body["nodes"][3];
    CHECK(line["upstream"] == "n1");
    CHECK(line["upstream_wished"] == "n2");
    CHECK(line["reason"] == n3.reason);
    s.members.back().upstream = 1;  // the leader is the primary for everybody
    CHECK(
        show(board, s, leading(), 1, boot_time{10s}).body["nodes"][3]["upstream_wished"].is_null());
}

TEST_CASE("the password of a client key that is in the register is shown to nobody") {
    cluster_state state = three();
    state.members[1].conninfo = "host=10.0.0.2 sslkey=/k sslpassword=Zebra";
    const auto shown = show(status_board{}, state, leading(), 1, boot_time{1h});
    CHECK(shown.body.dump().find("Zebra") == std::string::npos);
    CHECK(shown.body.dump().find("sslkey=/k") != std::string::npos);
}

TEST_CASE("every node shows a switchover that its leader has not begun, and what it waits for") {
    status_board board = healthy(boot_time{10s});
    const auto shown = [&board] { return show(board, three(), leading(), 2, boot_time{10s}).body; };
    CHECK(shown()["waiting_operations"] == nlohmann::json::array());
    node_status n1 = *board.find(1);
    CHECK_FALSE(encode(n1).contains("waiting"));  // each second's message
    n1.waiting = {{2, "ann@w", "\"n2\" can take over"}, {7, "", ""}};
    const auto told = decode_status(encode(n1));
    REQUIRE(told);
    CHECK(*told == n1);
    board.put(*told, boot_time{10s});
    const auto waiting = shown()["waiting_operations"];
    REQUIRE(waiting.size() == 2);
    CHECK(waiting[0] == nlohmann::json{{"kind", "switchover"},
                                       {"from", "n1"},
                                       {"to", "n2"},
                                       {"by", "ann@w"},
                                       {"waits_until", "\"n2\" can take over"}});
    CHECK(waiting[1]["to"] == "7");
    CHECK(waiting[1]["waits_until"] == "its checks are complete");
    // It means one that is under way or planned.
    CHECK(shown()["operation"].is_null());
    auto nonsense = encode(n1);
    nonsense["waiting"] = {7, {{"to", "n2"}}, nullptr};
    REQUIRE(decode_status(nonsense));
    CHECK(decode_status(nonsense)->waiting.empty());
}
