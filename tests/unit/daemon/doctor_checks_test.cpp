#include "report/doctor/doctor_checks.hpp"

#include <functional>

#include "catch.hpp"
#include "doctor_fixture.hpp"

using namespace repld;
using namespace repld::test;
using verdict = api::doctor_verdict;
using namespace std::chrono_literals;

TEST_CASE("a healthy cluster: every check is made and finds nothing") {
    doctor_fixture f;
    const auto found = f.examine();
    CHECK(found.size() > 40);
    for (const api::doctor_finding& one : found) {
        INFO(one.node_id.value_or(0) << " " << one.check.name() << ": " << one.text);
        CHECK(one.verdict() == verdict::ok);
        CHECK_FALSE(one.text.empty());
        CHECK(one.hint.empty());
    }
}

namespace {

// A fault on one node, and the one check that finds it.
struct row {
    node_id node;
    const char* check;
    verdict expected;
    std::function<void(doctor_fixture&)> wrong;
};

const std::vector<row> rows = {
    {0, "primary", verdict::problem,
     [](doctor_fixture& f) {
         f.view.leader = 0;
         f.view.warnings = {
             {.text = "there is no primary", .hint = "Explain.", .check = cause_id::primary}};
     }},
    {0, "repld versions", verdict::warning,
     [](doctor_fixture& f) {
         f.view.warnings = {{.text = "mixed",
                             .hint = "Upgrade.",
                             .check = cause_id::repld_versions,
                             .severity = severity_level::warning}};
     }},
    {0, "PostgreSQL versions", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["server"]["server_version"] = 160001; }},
    {0, "PostgreSQL versions", verdict::warning,
     [](doctor_fixture& f) { f.reports[2]["server"]["server_version"] = 150007; }},
    {2, "links", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[2]["reached"][0]["ways"]["link"] = probe(false, "refused");
     }},
    {9, "peer ports", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[9]["reached"][1]["ways"]["peer port"] = probe(false, "refused");
     }},
    {2, "connections", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[2]["reached"][0]["ways"]["sql"] = probe(false, "no pg_hba.conf entry");
     }},
    {1, "replication connections", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[1]["reached"][1]["ways"]["replication"] = probe(false, "no password");
     }},
    {1, "guard", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["guard"] = "is not there"; }},
    {1, "guard", verdict::warning, [](doctor_fixture& f) { f.reports[1]["guard"] = "off"; }},
    {2, "clock jumps", verdict::warning,
     [](doctor_fixture& f) { f.reports[2]["clock_jumps"] = 3; }},
    {2, "clock rate", verdict::problem,
     [](doctor_fixture& f) {
         f.view.clocks[2] = {1.04, 1.05};
     }},
    {2, "clock rate", verdict::problem,
     [](doctor_fixture& f) {
         f.view.clocks[2] = {0.95, 0.97};
     }},
    {2, "clock rate", verdict::warning, [](doctor_fixture& f) { f.view.unmeasured_clocks = {2}; }},
    {9, "state directory", verdict::problem,
     [](doctor_fixture& f) { f.reports[9]["state_writable"] = false; }},
    {1, "disk of the state directory", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["host"]["free"]["state"] = 1e6; }},
    {1, "disk of the data directory", verdict::warning,
     [](doctor_fixture& f) { f.reports[1]["host"]["free"]["data"] = 1e6; }},
    {2, "disk of pg_wal", verdict::warning,
     [](doctor_fixture& f) { f.reports[2]["host"]["free"]["wal"] = 1e6; }},
    {2, "disks of tablespaces", verdict::warning,
     [](doctor_fixture& f) { f.reports[2]["tablespaces"]["free"]["/mnt/fast"] = 1e6; }},
    {1, "disks of tablespaces", verdict::unknown,
     [](doctor_fixture& f) {
         f.reports[1]["tablespaces"] = {{"failure", "no answer"}};
     }},
    {1, "units", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["host"]["units"]["start_check"] = false; }},
    {2, "service commands", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["service"][0]["ok"] = false; }},
    {2, "programs", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["host"]["missing_programs"] = {"pg_rewind"}; }},
    {1, "clone", verdict::warning,
     [](doctor_fixture& f) { f.reports[1]["more"]["tablespaces"] = {"fast"}; }},
    {2, "server", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[2]["server"] = {{"failure", "no answer"}, {"hint", "Start it."}};
     }},
    {1, "rewind", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["server"]["wal_log_hints"] = false; }},
    {1, "rewind", verdict::warning,
     [](doctor_fixture& f) {
         f.reports[1]["server"]["wal_log_hints"] = false;
         f.state.settings.rejoin = rejoin_policy::clone;
     }},
    {1, "settings", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["server"]["next_start"]["full_page_writes"] = "off"; }},
    {1, "archive", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[1]["server"]["archive_failing"] = true;
         f.reports[1]["server"]["archive_ready"] = 3;
     }},
    {1, "archive", verdict::warning,
     [](doctor_fixture& f) { f.reports[1]["server"]["archive_ready"] = 300; }},
    {1, "slots", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["server"]["slots"][0]["status"] = "lost"; }},
    {1, "slots", verdict::warning,
     [](doctor_fixture& f) { f.reports[1]["server"]["slots"][0]["active"] = false; }},
    {1, "logical slots", verdict::warning,
     [](doctor_fixture& f) { f.reports[1]["server"]["slots"].push_back(consumer()); }},
    {2, "slots", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["server"]["slots"] = json::array(); }},
    {2, "slots", verdict::warning,
     [](doctor_fixture& f) {
         f.reports[2]["server"]["slots"].push_back(
             {{"name", "barman"}, {"type", "physical"}, {"active", false}, {"kept", 789577728}});
     }},
    {2, "slots", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["server"]["rewind_slot"] = nullptr; }},
    {2, "limits", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["server"]["limits"]["max_connections"] = 99; }},
    {2, "standbys", verdict::problem,
     [](doctor_fixture& f) {
         // From 18 on, origins have their own limit.
         for (const node_id id : {1U, 2U}) f.reports[id]["server"]["server_version"] = 180006;
         f.reports[2]["server"]["limits"]["max_replication_slots"] = 0;
     }},
    {2, "standbys", verdict::warning,
     [](doctor_fixture& f) {
         for (const node_id id : {1U, 2U}) f.reports[id]["server"]["server_version"] = 180006;
         f.reports[2]["server"]["limits"]["max_replication_slots"] = 1;
     }},
    {2, "limits", verdict::warning,
     [](doctor_fixture& f) { f.reports[2]["server"]["limits"]["max_replication_slots"] = 9; }},
    {2, "limits", verdict::problem,
     [](doctor_fixture& f) {
         f.reports[1]["server"]["origins"] = 1;
         f.reports[2]["server"]["limits"]["max_replication_slots"] = 9;
     }},
    {2, "settings", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["server"]["next_start"]["hot_standby"] = "off"; }},
    {2, "settings", verdict::warning,
     [](doctor_fixture& f) { f.reports[2]["more"]["pending_restart"] = {"max_connections"}; }},
    {9, "host", verdict::unknown, [](doctor_fixture& f) { f.reports[9]["host"] = json(); }},
    {2, "settings", verdict::unknown, [](doctor_fixture& f) { f.reports[2]["more"] = json(); }},
    {2, "files", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["more"]["hba_errors"] = {"line 3: nonsense"}; }},
    {2, "files", verdict::problem,
     [](doctor_fixture& f) { f.reports[2]["more"]["file_errors"] = {"port: nonsense"}; }},
    {1, "role", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["more"]["role"] = nullptr; }},
    {1, "role", verdict::warning,
     [](doctor_fixture& f) { f.reports[1]["more"]["role"]["superuser"] = true; }},
    {1, "role", verdict::warning,
     [](doctor_fixture& f) {
         f.reports[1]["more"]["role"]["more"] = {"membership in pg_write_all_data"};
     }},
    {1, "role", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["more"]["role"]["replication"] = false; }},
    {1, "role", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["more"]["role"]["monitors"] = false; }},
    {1, "role", verdict::problem,
     [](doctor_fixture& f) { f.reports[1]["more"]["role"]["not_granted"] = {"pg_ls_dir"}; }},
};

}  // namespace

// Each changed answer is found by exactly one check, which names the remedy.
TEST_CASE("every check turns, and no other does") {
    for (const row& r : rows) {
        doctor_fixture f;
        r.wrong(f);
        bool seen = false;
        for (const api::doctor_finding& one : f.examine()) {
            INFO("expected " << r.node << " " << r.check << "; found " << one.node_id.value_or(0)
                             << " " << one.check.name() << ": " << one.text);
            const bool meant = one.node_id.value_or(0) == r.node && one.check.name() == r.check &&
                               !seen && one.verdict() != verdict::ok;
            CHECK(one.verdict() == (meant ? r.expected : verdict::ok));
            if (meant) CHECK((one.verdict() == verdict::unknown || !one.hint.empty()));
            seen = seen || meant;
        }
        INFO(r.node << " " << r.check);
        CHECK(seen);
    }
}

TEST_CASE("logical slots: a copy on every standby is well, a slot in its way is not") {
    doctor_fixture f;
    const auto of_slots = [&f](node_id id) {
        for (const api::doctor_finding& one : f.examine())
            if (one.node_id == id && one.check.name() == "logical slots") return one.verdict();
        return verdict::unknown;
    };
    json& standby = f.reports[2]["server"]["slots"];
    CHECK(of_slots(1) == verdict::unknown);
    f.reports[1]["server"]["slots"].push_back(consumer());
    CHECK(of_slots(1) == verdict::warning);
    standby.push_back(consumer(true));
    CHECK(of_slots(1) == verdict::ok);
    CHECK(of_slots(2) == verdict::unknown);
    f.reports[1]["server"]["slots"].back()["synced"] = true;  // was a copy itself once
    CHECK(of_slots(1) == verdict::ok);
    // Slots that a former primary has kept from its lead.
    standby.back()["synced"] = false;
    CHECK(of_slots(1) == verdict::warning);
    CHECK(of_slots(2) == verdict::warning);
}

TEST_CASE("a slot that repld is about to make is not missed") {
    doctor_fixture f;
    json& server = f.reports[2]["server"];
    server["slots"] = json::array();
    server["rewind_slot"] = nullptr;
    server["slots_coming"] = {"repld_1", "repld_rewind"};
    const auto missed = [&f] {
        for (const api::doctor_finding& one : f.examine())
            if (one.node_id == 2U && one.check.name() == "slots" &&
                one.verdict() == verdict::problem)
                return one.text;
        return std::string();
    };
    CHECK(missed().empty());
    server["slots_coming"] = {"repld_1"};
    CHECK(missed() == "missing: repld_rewind");
    server["slots_coming"] = json::array();
    CHECK(missed() == "missing: repld_1, repld_rewind");
}

TEST_CASE("what cluster show warns of is a finding, and is told once") {
    doctor_fixture f;
    f.view.warnings = {
        {.text = "node \"n2\" does not stream", .check = cause_id::streaming, .node = "n2"},
        {.text = "node \"n2\" has no guard", .check = cause_id::guard, .node = "n2"},
        {.text = "the cluster is paused", .check = cause_id::pause}};
    f.reports[2]["guard"] = "is not there";
    std::vector<std::string> found;
    for (const api::doctor_finding& one : f.examine())
        if (one.verdict() == verdict::problem)
            found.push_back(std::to_string(one.node_id.value_or(0)) + one.check.name());
    CHECK(found == std::vector<std::string>{"2guard", "2streaming", "0pause"});
}

TEST_CASE("the end of a certificate is told once") {
    doctor_fixture f;
    const diagnostic ended{"cannot use certificate file \"/site/n.crt\"", "Renew it.",
                           cause_id::certificate};
    const auto problems = [&](double seconds_left) {
        f.reports[2]["proofs"] = {{"file", "/site/n.crt"},
                                  {"ends", "2027-01-01 00:00:00 UTC"},
                                  {"ends_in_seconds", seconds_left},
                                  {"lifetime_seconds", 1e7}};
        std::vector<std::string> found;
        for (const api::doctor_finding& one : f.examine())
            if (one.verdict() == verdict::problem)
                found.push_back(one.check.name() + ": " + one.text);
        return found;
    };
    f.reports[2]["troubles"].push_back(api::encode(ended));
    f.view.warnings = {
        {.text = "node \"n2\": " + ended.text, .check = cause_id::certificate, .node = "n2"}};
    CHECK(problems(-60) ==
          std::vector<std::string>{"certificate: expired on 2027-01-01 00:00:00 UTC"});
    // It counts from tomorrow on: the clock of that host is wrong.
    CHECK(problems(9e6) == std::vector<std::string>{"certificate: " + ended.text});
    // Another fault of the host is told beside it.
    f.reports[2]["troubles"].push_back({{"text", "a mistake in repld.yaml"}});
    CHECK(problems(-60).size() == 2);
}

TEST_CASE("a node that is silent is a problem, and nothing is made up about it") {
    doctor_fixture f;
    f.reports.erase(2);
    f.view.failures[2] = "no answer";
    std::size_t of_it = 0;
    for (const api::doctor_finding& one : f.examine()) {
        if (one.node_id != 2U) continue;
        ++of_it;
        CHECK(one.verdict() == verdict::problem);
        CHECK(one.text.find("no answer") != std::string::npos);
    }
    CHECK(of_it == 1);
}

TEST_CASE("one dead host is one finding, and another fault is still listed") {
    doctor_fixture f;
    f.reports.erase(2);
    f.view.failures[2] = "no answer";
    for (const node_id id : {1U, 9U})
        for (json& way : f.reports[id]["reached"][1]["ways"])
            way = probe(false, "Connection refused");
    f.reports[1]["server"]["slots"][0]["active"] = false;
    const auto wrong = [&f] {
        std::vector<std::string> found;
        for (const api::doctor_finding& one : f.examine())
            if (one.verdict() != verdict::ok)
                found.push_back(one.node.value_or("") + " " + one.check.name());
        return found;
    };
    CHECK(wrong() == std::vector<std::string>{"n2 daemon"});
    f.reports[9]["reached"][0]["ways"]["peer port"] = probe(false, "timed out");
    CHECK(wrong() == std::vector<std::string>{"n2 daemon", "w peer ports"});
}

TEST_CASE("a refused connection gets no hint about passwords") {
    doctor_fixture f;
    f.reports[2]["reached"][0]["ways"]["sql"] = probe(false, "Connection refused");
    std::string hints;
    for (const api::doctor_finding& one : f.examine()) hints += one.hint;
    CHECK(hints.find("PostgreSQL is running on n1") != std::string::npos);
    CHECK(hints.find("password") == std::string::npos);
}

TEST_CASE("a missing line of pg_hba.conf is told, for the host that needs it") {
    doctor_fixture f;
    f.reports[2]["reached"][0]["ways"]["sql"] = {
        {"ok", false}, {"not_let_in", true}, {"failure", "FATAL: no pg_hba.conf entry for host"}};
    for (const api::doctor_finding& one : f.examine()) {
        if (one.check.name() != "connections" || one.verdict() == verdict::ok) continue;
        CHECK(one.hint.find("pg_hba.conf of n1") != std::string::npos);
        CHECK(one.hint.find("10.0.0.2/32") != std::string::npos);
    }
}

TEST_CASE("a line of pg_hba.conf is for the address that PostgreSQL saw") {
    doctor_fixture f;
    f.reports[2]["reached"][0]["ways"]["sql"] = {
        {"ok", false},
        {"not_let_in", true},
        {"failure", "FATAL: no pg_hba.conf entry for host \"10.0.0.13\", user \"repld\""}};
    for (const api::doctor_finding& one : f.examine()) {
        if (one.check.name() != "connections" || one.verdict() == verdict::ok) continue;
        CHECK(one.hint.find("10.0.0.13/32") != std::string::npos);
        CHECK(one.hint.find("10.0.0.2/32") == std::string::npos);
    }
}

TEST_CASE("whatever a node sends, the doctor does not fall over it") {
    for (const json& nonsense : {json(), json(7), json("x"), json::array({1, json()}),
                                 json{{"limits", 3},
                                      {"slots", "x"},
                                      {"units", json::array()},
                                      {"free", 1},
                                      {"missing_programs", 2},
                                      {"role", 3},
                                      {"wal_level", 1}}}) {
        doctor_fixture f;
        f.reports[2]["server"] = f.reports[2]["more"] = nonsense;
        f.reports[2]["host"] = f.reports[2]["service"] = nonsense;
        f.reports[2]["tablespaces"] = nonsense;
        CHECK_FALSE(f.examine().empty());
    }
}

TEST_CASE("the rate of a clock: what the way there and back leaves open stays open") {
    const boot_time t{1h};
    const clock_sample first{t, t + 10ms, 50s};
    const auto rate = rate_between(first, {t + 1000ms, t + 1010ms, 51s});
    REQUIRE(rate);
    CHECK(rate->slowest < 1.0);
    CHECK(rate->fastest > 1.0);
    CHECK(rate->fastest - rate->slowest < 0.03);
    const auto fast = rate_between(first, {t + 1000ms, t + 1010ms, 51100ms});
    REQUIRE(fast);
    CHECK(fast->slowest > 1.05);
    CHECK_FALSE(rate_between(first, {t + 100ms, t + 110ms, 50100ms}));
    CHECK(rate_between({t, t + 100us, 50s}, {t + 40ms, t + 40100us, 50040ms}));
    CHECK_FALSE(rate_between(first, {t + 1000ms, t + 1010ms, 49s}));
}

TEST_CASE("doctor names folders that stand in the way of a copy or a rewind") {
    doctor_fixture f;
    json& facts = f.reports[1]["server"];
    facts["data_directory"] = "/data";
    facts["closed_folders"] = {"lost+found"};
    const auto told = [&] {
        for (const api::doctor_finding& found : f.examine())
            if (found.node_id == 1U && found.check.name() == "rewind" &&
                found.verdict() == verdict::problem)
                return found.text + " " + found.hint;
        return std::string();
    };
    CHECK(told().find("chown --reference=/data /data/lost+found") != std::string::npos);
    facts["closed_folders"] = json::array();
    CHECK(told().empty());
    facts["exposed_folders"] = {"pg_wal/repld-old-1"};
    CHECK(told().find("/data/pg_wal/repld-old-1") != std::string::npos);
}

TEST_CASE("settings that repld has changed for a while are listed, and are no problem") {
    doctor_fixture f;
    const auto told = [&] {
        for (const api::doctor_finding& found : f.examine())
            if (found.node_id == 2U && found.check.name() == "held settings" &&
                found.verdict() == verdict::ok)
                return found.text;
        return std::string();
    };
    CHECK(told().empty());  // not reported
    f.reports[2]["more"]["held_settings"] = json::array();
    CHECK(told().find("none") != std::string::npos);
    f.reports[2]["more"]["held_settings"] = {"restore_command", "wal_keep_size"};
    CHECK(told().find("restore_command, wal_keep_size") != std::string::npos);
}

TEST_CASE("doctor reports another manager, and what repmgr has left behind") {
    doctor_fixture f;
    json& report = f.reports[2];
    report["host"]["managers"] = {"repmgrd"};
    report["more"].update({{"repmgr_roles", {"repmgr"}}, {"repmgr_preloaded", true}});
    report["server"]["slots"].push_back({{"name", "repmgr_slot_3"}, {"active", false}});
    report["server"]["slots"].push_back({{"name", "repmgr_slot_4"}, {"active", true}});
    auto found = f.examine();
    std::erase_if(found, [](const auto& one) { return one.check.name() != "other managers"; });
    REQUIRE(found.size() == 2);
    CHECK(found[0].verdict() == verdict::problem);
    CHECK(found[0].text.starts_with("repmgrd is running"));
    CHECK(found[1].verdict() == verdict::warning);
    for (const char* part : {"(repmgr)", "(repmgr_slot_3)", "shared_preload_libraries"})
        CHECK(found[1].text.find(part) != std::string::npos);
}
