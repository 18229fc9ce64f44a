#include "operations/upgrade/upgrade_checks.hpp"

#include <algorithm>

#include "catch.hpp"
#include "operations/upgrade/upgrade_facts.hpp"
#include "operations/upgrade/upgrade_journal.hpp"

using namespace repld;

namespace {

using grade = api::finding::verdict;

cluster_state two_and_a_witness() {
    cluster_state s;
    for (const auto& [id, name] : {std::pair{1U, "n1"}, {2U, "n2"}, {9U, "w"}}) {
        member m;
        m.id = id;
        m.name = name;
        m.role = id == 9 ? node_role::witness : node_role::data;
        s.members.push_back(m);
    }
    s.voters = {1, 2, 9};
    return s;
}

// Everything in order, from 15 to 17.
struct view_of : upgrade_view {
    cluster_state known = two_and_a_witness();
    std::map<node_id, json> answers;  // as on the wire
    view_of() {
        primary = 1;
        to = 17;
        writable = true;
        voters_reached = 3;
        old = old_server_facts{.version = 15, .bytes = 1000};
        const json host = {
            {"programs", "/usr/lib/postgresql/17/bin"}, {"layout", ""}, {"free_bytes", 5000}};
        answers = {{1, host}, {2, host}, {9, json::object()}};
    }
    [[nodiscard]] const upgrade_view& decoded() {
        state = &known;
        for (const auto& [id, body] : answers)
            hosts.insert_or_assign(id, api::decode<api::upgrade_host_facts>(body));
        return *this;
    }
    [[nodiscard]] std::vector<api::finding> findings() { return check_major_upgrade(decoded()); }
    // The worst of this check.
    [[nodiscard]] grade verdict(const std::string& check) {
        grade worst = grade::good;
        for (const api::finding& f : findings())
            if (f.check.name() == check) worst = std::max(worst, f.is);
        return worst;
    }
};

}  // namespace

TEST_CASE("upgrade checks: nothing stands in the way") {
    view_of v;
    for (const api::finding& f : v.findings()) {
        INFO(f.check.name() << ": " << f.text);
        CHECK(f.is == grade::good);
    }
}

TEST_CASE("upgrade checks: the shutdown would wait for the archiver") {
    view_of v;
    v.old->archives = true;
    CHECK(v.verdict("archive") == grade::warning);
    v.old->unarchived_segments = 100;
    CHECK(v.verdict("archive") == grade::blocked);
}

TEST_CASE("upgrade checks: the cluster") {
    view_of v;
    v.known.paused = pause_note{};
    CHECK(v.verdict("pause") == grade::refused);
    v.known.planned = planned_switchover{};
    CHECK(v.verdict("operation") == grade::refused);
    v.voters_reached = 1;
    CHECK(v.verdict("quorum") == grade::refused);
    v.writable = false;
    CHECK(v.verdict("primary") == grade::refused);
    v.known.settings.synchronous = 1;
    CHECK(v.verdict("synchronous") == grade::warning);
    v.known.settings.strict = true;
    CHECK(v.verdict("synchronous") == grade::blocked);
    v.answers[9] = "not an answer";
    CHECK(v.verdict("hosts") == grade::refused);
}

TEST_CASE("upgrade checks: the old server") {
    view_of v;
    SECTION("versions") {
        v.to = 15;
        CHECK(v.verdict("version") == grade::refused);
        v.to = 20;
        CHECK(v.verdict("version") == grade::blocked);
        v.to = 19;
        CHECK(v.verdict("version") == grade::good);
    }
    SECTION("prepared transactions") {
        v.old->prepared_transactions = 1;
        CHECK(v.verdict("prepared_transactions") == grade::refused);
    }
    SECTION("logical slots: from 17 on pg_upgrade starts the new server for them") {
        v.old->logical_slots = {"feed"};
        CHECK(v.verdict("logical_slots") == grade::blocked);
        v.old->version = 17;
        v.to = 18;
        CHECK(v.verdict("logical_slots") == grade::refused);
    }
    SECTION("it does not answer") {
        v.old = error{errc::unreachable, "too many clients"};
        CHECK(v.verdict("primary") == grade::refused);
    }
}

TEST_CASE("upgrade checks: each host") {
    view_of v;
    v.answers[1]["older_extensions"] = {"postgis (3.5.0)"};
    CHECK(v.verdict("extensions") == grade::warning);
    v.answers[1].erase("older_extensions");
    json& standby = v.answers[2];
    standby["no_programs"] = "there are no programs of PostgreSQL 17";
    CHECK(v.verdict("programs") == grade::refused);
    standby["layout"] = "its configuration lies outside";
    CHECK(v.verdict("layout") == grade::refused);
    standby["missing_extensions"] = {"postgis"};
    CHECK(v.verdict("extensions") == grade::refused);
    standby.erase("missing_extensions");
    standby["missing_libraries"] = {"pg_cron"};
    CHECK(v.verdict("extensions") == grade::blocked);
    standby["unknown_settings"] = {"old_snapshot_threshold"};
    CHECK(v.verdict("settings") == grade::warning);
    standby["owner_settings"] = {"old_snapshot_threshold in \"/etc/own.conf\" line 3"};
    CHECK(v.verdict("settings") == grade::refused);
    standby.erase("owner_settings");
    CHECK(v.verdict("settings") == grade::warning);
    standby["wrong_settings"] = "FATAL";
    CHECK(v.verdict("settings") == grade::refused);
    v.answers[1]["free_bytes"] = 10;  // its files are linked
    CHECK(v.verdict("room") == grade::good);
    standby["free_bytes"] = 10;
    CHECK(v.verdict("room") == grade::blocked);
}

TEST_CASE("upgrade checks: libraries that a server loads at its start") {
    using names = std::vector<std::string>;
    CHECK(libraries_in("pg_stat_statements, \"auto_explain\",$libdir/pg_cron") ==
          names{"pg_stat_statements", "auto_explain", "pg_cron"});
    CHECK(libraries_in("timescaledb.so") == names{"timescaledb"});
    CHECK(libraries_in("/opt/own/audit").empty());
    CHECK(libraries_in("").empty());
}

TEST_CASE("upgrade checks: it is tried on the standby with the most room") {
    constexpr std::uint64_t gigabyte = std::uint64_t{1} << 30U;
    view_of v;
    v.old->bytes = 10 * gigabyte;
    for (const node_id id : {1U, 2U}) v.answers[id]["free_bytes"] = 100 * gigabyte;
    v.answers[3] = v.answers[2];
    v.answers[3]["free_bytes"] = 50 * gigabyte;
    CHECK(choose_trial_host(v.decoded()) == 2);
    v.answers[2].erase("programs");
    CHECK(choose_trial_host(v.decoded()) == 3);
    // The copy alone would fit.
    v.answers[3]["free_bytes"] = 11 * gigabyte;
    CHECK(choose_trial_host(v.decoded()) == 0);
}

TEST_CASE("upgrade journal: what is written is read, and nothing else") {
    upgrade_journal journal;
    journal.phase = operation::phase::replacing;
    journal.from = 15;
    journal.to = 17;
    journal.programs = "/usr/lib/postgresql/17/bin";
    journal.named_programs = "/opt/pg";
    journal.home.from = 15;
    journal.home.before = {"/var/lib/postgresql/15/main", "/etc/postgresql/15/main"};
    journal.home.now = {"/var/lib/postgresql/17/main", "/etc/postgresql/17/main"};
    journal.home.values = {17, {{"start", "start 15", "start 17"}}};
    journal.owns_configuration = true;
    journal.staged = "/srv/data.repld-upgrade";
    journal.old = "/srv/data.repld-old-pg15";
    journal.wal = {"pg_wal", "../wal", "/srv/wal", "/srv/wal.repld-old-1",
                   "/srv/wal.repld-upgrade"};
    journal.options = "/usr/lib/postgresql/15/bin/postgres \"-D\" \"/srv/data\"\n";
    journal.timeline = 7;
    journal.system_identifier = 18446744073709551615ULL;
    journal.pause = 18446744073709551615ULL;
    const std::string text = encode(journal);
    REQUIRE(decode_journal(text).has_value());
    CHECK(*decode_journal(text) == journal);

    const auto refuses = [](const std::string& wrong) {
        const auto read = decode_journal(wrong);
        return !read && read.error().code == errc::corrupt;
    };
    CHECK(refuses(""));
    CHECK(refuses("{}"));
    CHECK(refuses(text.substr(0, text.size() / 2)));
    std::string later = text;
    later.replace(later.find("\"format\": 1"), 11, "\"format\": 2");
    CHECK(refuses(later));
    std::string unknown = text;
    unknown.replace(unknown.find("replacing"), 9, "guessing!");
    CHECK(refuses(unknown));
}
