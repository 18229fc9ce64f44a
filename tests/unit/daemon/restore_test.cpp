#include "catch.hpp"
#include "operations/restore/backups.hpp"
#include "operations/restore/journal.hpp"
#include "operations/restore/staging_server.hpp"
#include "operations/restore/standbys.hpp"

using namespace repld;

namespace {

constexpr wanted_data own_system{7721530900019644649, 15};
constexpr std::int64_t one_second = 1'000'000;

// As pgBackRest 2.45 prints it, after a warning; the first backup is from before an upgrade.
const char* const pgbackrest_info = R"(WARN: option 'repo1-retention-full' is not set
[{"archive":[],"backup":[
{"archive":{"start":"000000010000000000000001","stop":"000000010000000000000001"},
 "database":{"id":1,"repo-key":1},"error":false,"info":{"size":1},"label":"20200101-000000F",
 "lsn":{"start":"0/1000028","stop":"0/1000100"},"timestamp":{"start":100,"stop":110}},
{"archive":{"start":"000000020000000000000002","stop":"000000020000000000000002"},
 "database":{"id":2,"repo-key":1},"error":true,"info":{"size":1},"label":"20261220-232331F",
 "lsn":{"start":"0/2000028","stop":"0/2000100"},
 "timestamp":{"start":1797809011,"stop":1797809012}},
{"archive":{"start":"000000020000000000000002","stop":"000000020000000000000002"},
 "database":{"id":2,"repo-key":1},"error":false,"info":{"size":22992580},
 "label":"20261220-232332F","lsn":{"start":"0/2000028","stop":"0/2000100"},
 "timestamp":{"start":1797809012,"stop":1797809019}}],
"db":[{"id":1,"repo-key":1,"system-id":5,"version":"14"},
{"id":2,"repo-key":1,"system-id":7721530900019644649,"version":"15"}],
"name":"main","status":{"code":0,"message":"ok"}}])";

backup at(const char* label, std::int64_t seconds, std::uint64_t position = 0, timeline_id on = 1) {
    backup b;
    b.label = label;
    b.ended_us = seconds * one_second;
    if (position != 0) b.stop = {on, lsn{position}};
    return b;
}

restore_target moment(std::int64_t seconds) {
    restore_target target;
    target.time_us = seconds * one_second;
    return target;
}

std::vector<std::string> labels(const result<std::vector<backup>>& found) {
    std::vector<std::string> names;
    for (const backup& b : found.value_or(std::vector<backup>{})) names.push_back(b.label);
    return names;
}

using label_list = std::vector<std::string>;

}  // namespace

TEST_CASE("restore: the backups of pgBackRest") {
    const auto found = parse_backups(pgbackrest_info, own_system);
    REQUIRE(found.has_value());
    REQUIRE(found->size() == 2);
    CHECK(found->front().bad_pages);
    const backup& b = found->back();
    CHECK_FALSE(b.bad_pages);
    CHECK(b.label == "20261220-232332F");
    // The tool cuts the second off in which it ended.
    CHECK(b.ended_us == 1797809020 * one_second);
    CHECK(b.seconds == 7);
    CHECK(b.bytes == 22992580);
    CHECK(b.stop == wal_position{2, lsn{0x2000100}});
    // A host that is in no cluster gets those of its version.
    CHECK(*parse_backups(pgbackrest_info, {0, 15}) == *found);
}

TEST_CASE("restore: the backups of Barman, in both forms") {
    const auto listed = parse_backups(
        R"({"main":[{"backup_id":"20261220T232356","end_time_timestamp":"1797809042",
"size_bytes":56693053,"status":"DONE","tablespaces":[{"location":"/srv/slow","name":"slow"}]},
{"backup_id":"20261221T000000","end_time_timestamp":"1797809099","status":"FAILED"}]})",
        own_system);
    REQUIRE(listed.has_value());
    REQUIRE(listed->size() == 1);
    CHECK(listed->front().label == "20261220T232356");
    CHECK(listed->front().ended_us == 1797809043 * one_second);
    CHECK(listed->front().tablespaces == label_list{"slow"});

    const std::string one =
        R"({"main":{"backup_id":"b","status":"DONE",
"tablespaces":[],"base_backup_information":{
"end_lsn":"0/5000060","end_time_timestamp":"20","timeline":3,"disk_usage_bytes":7}}})";
    const std::string other = R"({"main":{"backup_id":"a","status":"DONE","base_backup_information":
{"end_lsn":"0/4000060","end_time_timestamp":"10","timeline":1}}})";
    const auto shown = parse_backups(one + "\n" + other + "\n", own_system);
    CHECK(labels(shown) == label_list{"a", "b"});
    CHECK(shown->back().stop == wal_position{3, lsn{0x5000060}});
}

TEST_CASE("restore: the backups of an own command, one a line") {
    const auto found =
        parse_backups("1797809042.75 /mnt/backup/of monday\n1700000000 /mnt/old\n\n", own_system);
    CHECK(labels(found) == label_list{"/mnt/old", "/mnt/backup/of monday"});
    CHECK(found->back().ended_us == 1797809043 * one_second);
    const auto wrong = parse_backups("monday 1797809042\n", own_system);
    REQUIRE(!wrong.has_value());
    CHECK(wrong.error().detail.find("monday 1797809042") != std::string::npos);
    CHECK(!parse_backups("[{\"backup\":", own_system).has_value());
    CHECK(parse_backups("", own_system)->empty());
}

TEST_CASE("restore: the last backup that ended before the moment") {
    const std::vector<backup> known{at("a", 100, 10), at("b", 200, 20), at("c", 300, 30)};
    const postgres::history_check one_branch = [](const wal_position&) { return std::string(); };
    CHECK(labels(choose_backups(known, moment(250), "", one_branch)) == label_list{"b"});
    CHECK(labels(choose_backups(known, moment(200), "", one_branch)) == label_list{"b"});
    // Without the cluster's history only an attempt shows whether "b" is on the right branch.
    CHECK(labels(choose_backups(known, moment(250), "", {})) == label_list{"b", "a"});
    CHECK(choose_backups(known, moment(250), "c", {}).error().code == errc::refused);
    const auto none = choose_backups(known, moment(99), "", {});
    REQUIRE(!none.has_value());
    CHECK(none.error().detail.find("\"a\", ended at 1970-01-01 00:01:40+00") != std::string::npos);
    CHECK(choose_backups({}, moment(99), "", {}).error().code == errc::refused);

    restore_target position;
    position.is = restore_target::kind::position;
    position.position = lsn{20};
    CHECK(labels(choose_backups(known, position, "", one_branch)) == label_list{"b"});
    // Nobody can tell where a name is: the newest first, then those before it.
    restore_target name;
    name.is = restore_target::kind::name;
    name.name = "before";
    CHECK(labels(choose_backups(known, name, "", {})) == label_list{"c", "b", "a"});

    CHECK(labels(choose_backups(known, moment(250), "a", {})) == label_list{"a"});
    CHECK(choose_backups(known, moment(250), "x", {}).error().detail ==
          "Available backups: a, b, c.");
}

TEST_CASE("restore: no backup of a branch that the cluster has left") {
    const std::vector<backup> known{at("a", 100, 10), at("b", 200, 20, 2)};
    const postgres::history_check history = [](const wal_position& end) -> std::string {
        return end.timeline == 2 ? "left" : "";
    };
    CHECK(labels(choose_backups(known, moment(250), "", history)) == label_list{"a"});
    CHECK(choose_backups({known.back()}, moment(250), "", history)
              .error()
              .hint.find("--timeline 2") != std::string::npos);
}

TEST_CASE("restore: where the WAL was, between two known moments") {
    const std::vector<backup> known{at("a", 100, 1000), at("b", 200, 2000)};
    const wal_moment now{300 * one_second, lsn{6000}};
    CHECK(estimate_position(known, moment(150), now) == lsn{1500});
    CHECK(estimate_position(known, moment(250), now) == lsn{4000});
    CHECK(!estimate_position(known, moment(50), now));
    CHECK(!estimate_position({at("a", 100)}, moment(150), now));
}

TEST_CASE("restore: every word of a tool's command line is quoted") {
    config::backup_section tool;
    tool.tool = config::backup_tool::command;
    tool.restore = "cp -a %b/. %d && echo 100%%";
    CHECK(restore_line(tool, at("it's; rm -rf /", 1), "/a b", "/t", 0) ==
          R"(cp -a 'it'\''s; rm -rf /'/. '/a b' && echo 100%)");
    CHECK(!places_tablespaces(tool));

    tool.tool = config::backup_tool::barman;
    backup b = at("x", 1);
    b.tablespaces = {"slow"};
    CHECK(restore_line(tool, b, "/d", "/t", 3) ==
          "barman recover --get-wal --tablespace 'slow:/t/slow' 'main' 'x' '/d'");
    CHECK(wal_line(tool) == "barman get-wal -P 'main' %f > \"%p\"");
    tool.tool = config::backup_tool::pgbackrest;
    tool.options = "--config=/x";
    CHECK(restore_line(tool, b, "/d", "/t", 3) ==
          "pgbackrest --config=/x --stanza='main' --pg1-path='/d' --set='x' "
          "--tablespace-map-all='/t' --target-timeline=3 --log-level-console=detail restore");
    CHECK(places_tablespaces(tool));
    b.bad_pages = true;
    CHECK(restore_line(tool, b, "/d", "/t", 0).starts_with("PGBACKREST_CHECKSUM_PAGE_ERROR=n pg"));
}

TEST_CASE("restore: the archive that a tool reads is known by its name") {
    config::backup_section tool;
    CHECK_FALSE(names_archive("cp %p /mnt/archive/%f", tool));
    tool.tool = config::backup_tool::command;
    tool.wal = "cp /mnt/archive/%f %p";
    CHECK(names_archive("test ! -f /mnt/archive/%f && cp %p /mnt/archive/%f", tool));
    CHECK(names_archive("pg_archivecleanup /mnt/archive %r", tool));
    CHECK_FALSE(names_archive("cp %p /mnt/archive2/%f", tool));
    CHECK_FALSE(names_archive("", tool));
    tool.tool = config::backup_tool::pgbackrest;
    CHECK(names_archive("pgbackrest --stanza=main archive-push %p", tool));
    CHECK_FALSE(names_archive("pgbackrest --stanza=main-2 archive-push %p", tool));
    tool.tool = config::backup_tool::barman;
    CHECK(names_archive("barman-wal-archive backup main %p", tool));
    CHECK_FALSE(names_archive("barman-wal-archive backup second %p", tool));
}

TEST_CASE("restore: a restored server knows no way to the cluster, and nobody else gets in") {
    staging_server s;
    s.port = 7433;
    s.socket_directory = "/run/repld";
    s.target = moment(1797809042);
    auto settings = staging_settings(s, 15);
    for (const char* name :
         {"listen_addresses", "primary_conninfo", "primary_slot_name", "synchronous_standby_names"})
        CHECK(settings[name] == std::string());
    CHECK(settings["archive_mode"] == std::string("off"));
    CHECK(settings["unix_socket_permissions"] == std::string("0700"));
    CHECK(settings["recovery_target_time"] == std::string("2026-12-20 23:24:02+00"));
    CHECK(settings["recovery_target_action"] == std::string("promote"));
    // The lock of the DROP TABLE that is undone would keep everybody from the table.
    CHECK(settings["hot_standby"] == std::string("off"));
    CHECK(settings["max_worker_processes"] == std::string("0"));
    // A server of 15 does not start with it.
    CHECK(!settings.contains("stats_temp_directory"));
    CHECK(staging_settings(s, 14).contains("stats_temp_directory"));
    // PostgreSQL refuses two targets, also where one is empty.
    CHECK_FALSE(settings.at("recovery_target_lsn").has_value());
}

TEST_CASE("restore: the WAL of an old backup does not fill the disk") {
    constexpr std::uint64_t giga = std::uint64_t{1} << 30U;
    CHECK(room_for_wal(giga / 2, giga) == giga / 2);
    CHECK(room_for_wal(500 * giga, giga) == 3 * giga);
    CHECK(room_for_wal(std::nullopt, giga) == 3 * giga);
    CHECK(room_for_wal(500 * giga, std::nullopt) == 500 * giga);
    CHECK_FALSE(room_for_wal(std::nullopt, std::nullopt));
    // The WAL that PostgreSQL keeps fits into that, with any settings of the cluster.
    const auto settings = staging_settings(staging_server(), 15);
    CHECK(settings.at("wal_keep_size") == std::string("1024MB"));
    CHECK(settings.at("max_wal_size") == std::string("2048MB"));
}

TEST_CASE("restore: why the recovery ended") {
    const recovery_failure early = explain_recovery_failure(
        "LOG:  last completed transaction was at log time 2026-12-20 23:00:00+00\n"
        "FATAL:  recovery ended before configured recovery target was reached\n");
    CHECK(early.is == recovery_failure::reason::target_not_reached);
    CHECK(early.text.find("2026-12-20 23:00:00+00") != std::string::npos);
    CHECK(explain_recovery_failure(
              "FATAL:  requested recovery stop point is before consistent recovery point")
              .is == recovery_failure::reason::target_before_backup);
    CHECK(explain_recovery_failure("FATAL:  no room\n").text == "PostgreSQL reported: no room.");
    CHECK(explain_recovery_failure("FATAL:  could not locate required checkpoint record\n"
                                   "FATAL:  the database system is starting up\n")
              .is == recovery_failure::reason::other_branch);
    restore_target point;
    point.is = restore_target::kind::name;
    point.name = "release 7";
    CHECK(explain_recovery_failure(
              "FATAL:  recovery ended before configured recovery target was reached\n", point)
              .text == "The archive has no restore point \"release 7\" after this backup.");
}

TEST_CASE("restore: a target and a note come back as they were written") {
    restore_journal note;
    note.place = "/a";
    note.port = 1;
    note.backup = "b";
    note.by = "ann@n1";
    note.target = moment(5);
    note.target.time_us += 250'000;
    note.target.typed = "then";
    note.target.exclusive = true;
    note.at = operation::phase::serving;
    note.old_data = "/a.old";
    note.newest = 3;
    note.timeline = 5;
    note.cluster = "second";
    note.pause = "restore to then";
    note.work = 18446744073709551615ULL;
    note.inspected = true;
    note.reached_timeline = 1;
    note.last_commit = "then";
    CHECK(*decode_restore_journal(encode(note)) == note);
    note.linked = {{"pg_wal", "../wal", "/wal", "/wal.old", "/wal.new"},
                   {"pg_tblspc/1", "/s", "/s", "/s/old", "/s/new", {"PG_15"}, {"PG_15"}, "slow"}};
    CHECK(*decode_restore_journal(encode(note)) == note);
    CHECK(decode_restore_journal("{}").error().code == errc::corrupt);
    CHECK(describe(note.target) == "just before 1970-01-01 00:00:05.25+00");
    CHECK(decode_target({{"typed", "x"}, {"lsn", "0"}}).error().code == errc::usage);
    CHECK(decode_target({{"name", std::string(64, 'a')}}).error().code == errc::usage);
}

TEST_CASE("restore: only the node that still leads finishes an interrupted one") {
    for (const operation::phase at : {operation::phase::replacing, operation::phase::serving}) {
        CHECK(right_to_finish({at, true, true, false}) == finish_right::granted);
        // Its disk says that the cluster is paused for it, and the others were resumed by force.
        CHECK(right_to_finish({at, true, false, true}) == finish_right::another_leads);
        CHECK(right_to_finish({at, true, false, false}) == finish_right::nobody_leads);
        CHECK(right_to_finish({at, false, false, true}) == finish_right::another_leads);
    }
    CHECK(right_to_finish({operation::phase::finishing, false, false, true}) ==
          finish_right::granted);
}

TEST_CASE("restore: an interrupted one changes nothing after an election") {
    restore_journal note;
    note.newest = 3;
    note.timeline = 5;
    cluster_state known;
    CHECK_FALSE(is_overtaken(note, known));
    known.timelines.push_back({3, 1, lsn{0x1000000}, {}, false});
    CHECK_FALSE(is_overtaken(note, known));
    known.timelines.push_back({5, 3, lsn{0x2000000}, {}, true});
    CHECK_FALSE(is_overtaken(note, known));
    // The number of the restored data, given to another node that was elected meanwhile.
    known.timelines.back().restored = false;
    CHECK(is_overtaken(note, known));
    known.timelines.back().restored = true;
    // The restored data have served: there is nothing to take back.
    known.timelines.push_back({7, 5, lsn{0x3000000}, {}, false});
    CHECK_FALSE(is_overtaken(note, known));
}

TEST_CASE("restore: it needs its pause only in the middle of its work") {
    restore_journal note;
    note.work = 7;
    CHECK_FALSE(needs_its_pause(note, 7));
    for (const auto at : {operation::phase::replacing, operation::phase::serving}) {
        note.at = at;
        CHECK(needs_its_pause(note, 7));
        CHECK_FALSE(needs_its_pause(note, 8));
    }
    note.at = operation::phase::finishing;
    CHECK_FALSE(needs_its_pause(note, 7));
}

TEST_CASE("restore: a pause of the owner is not taken for its own") {
    restore_journal note;
    note.pause = "restore to then";
    cluster_state known;
    CHECK_FALSE(is_paused_for(note, known));
    known.paused = pause_note{"ann", "a new disk", {}};
    CHECK_FALSE(is_paused_for(note, known));
    known.paused->reason = note.pause;
    CHECK(is_paused_for(note, known));
    // Its number tells more than its words, which a person may have typed or a version changed.
    note.work = 7;
    known.paused->work = 8;
    CHECK_FALSE(is_paused_for(note, known));
    known.paused->work = 7;
    known.paused->reason = "the same in other words";
    CHECK(is_paused_for(note, known));
    // A note of an earlier version does not say which pause it is.
    known.paused->reason = "a new disk";
    note.pause.clear();
    CHECK(is_paused_for(note, known));
}

TEST_CASE("restore: nobody removes data that are needed") {
    for (const operation::phase at : {operation::phase::preparing, operation::phase::replacing,
                                      operation::phase::serving, operation::phase::finishing}) {
        CHECK_FALSE(check_may_remove(at, true, false));
        CHECK(check_may_remove(at, false, true));
        const bool settled = at == operation::phase::preparing || at == operation::phase::finishing;
        CHECK(check_may_remove(at, false, false).has_value() == settled);
    }
}

TEST_CASE("restore: a standby is cloned for what the restore has left, and for nothing else") {
    cluster_state known;
    known.timelines = {{1, 0, {}, {}, false}, {3, 1, lsn{0x2000000}, {}, true}};
    node_status seen;
    seen.timeline = 1;
    seen.receive = lsn{0x3000000};
    CHECK(may_clone(known, &seen));
    known.settings.rejoin = rejoin_policy::follow;
    CHECK_FALSE(may_clone(known, &seen));
    known.settings.rejoin = rejoin_policy::rewind;
    // It has nothing from after the moment. Its own daemon goes as far as `rejoin` allows.
    seen.receive = lsn{0x1000000};
    CHECK_FALSE(may_clone(known, &seen));
    // A failover has left its WAL behind, not the restore.
    seen.receive = lsn{0x3000000};
    known.timelines.back().restored = false;
    CHECK_FALSE(may_clone(known, &seen));
    known.timelines.back().restored = true;
    // Its server does not run, or nobody has heard of it.
    seen.receive = lsn{};
    CHECK_FALSE(may_clone(known, &seen));
    CHECK_FALSE(may_clone(known, nullptr));
}

TEST_CASE("restore: what will happen to a standby is told beforehand") {
    restore_target target;
    node_status seen;
    seen.receive = lsn{0x3000000};
    seen.streaming = true;
    CHECK(fate_of(rejoin_policy::rewind, target, &seen) == standby_fate::cloned);
    CHECK(fate_of(rejoin_policy::follow, target, &seen) == standby_fate::left_to_operator);
    seen.streaming = false;
    CHECK(fate_of(rejoin_policy::clone, target, &seen) == standby_fate::perhaps);
    CHECK(fate_of(rejoin_policy::clone, target, nullptr) == standby_fate::perhaps);
    target.is = restore_target::kind::position;
    target.position = lsn{0x2000000};
    CHECK(fate_of(rejoin_policy::rewind, target, &seen) == standby_fate::cloned);
    target.position = lsn{0x3000000};
    CHECK(fate_of(rejoin_policy::rewind, target, &seen) == standby_fate::stays);
    CHECK(fate_of(rejoin_policy::follow, target, &seen) == standby_fate::stays);
}

TEST_CASE("restore: a leader that waits for its lease goes on leading standbys back") {
    CHECK_FALSE(standbys_are_done({1, 1, false, true}));
    CHECK_FALSE(standbys_are_done({1, 0, false, false}));
    CHECK_FALSE(standbys_are_done({1, 1, true, false}));
    CHECK(standbys_are_done({1, 1, true, true}));
    CHECK(standbys_are_done({1, 2, false, false}));
}
