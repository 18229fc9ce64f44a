#include "operations/restore/timeline.hpp"

#include "catch.hpp"
#include "operations/restore/backups.hpp"
#include "postgres/format/wal_file.hpp"

using namespace repld;

namespace {

// The fields of `pgbackrest info` that matter, for a second repository added after an upgrade.
const char* const two_repositories = R"([{"name":"main","backup":[
{"database":{"id":1,"repo-key":1},"label":"old","timestamp":{"start":1,"stop":2}},
{"database":{"id":1,"repo-key":2},"label":"new","timestamp":{"start":3,"stop":4}}],
"db":[{"id":1,"repo-key":1,"system-id":5,"version":"15"},
{"id":2,"repo-key":1,"system-id":6,"version":"17"},
{"id":1,"repo-key":2,"system-id":6,"version":"17"}],
"status":{"code":0,"message":"ok"}}])";

std::string only_label(const result<std::vector<backup>>& found) {
    REQUIRE(found);
    REQUIRE(found->size() == 1);
    return found->front().label;
}

}  // namespace

TEST_CASE("restore: a takeover is recorded in the last line of a history file") {
    const std::string written =
        "1\t0/3000000\tno recovery target specified\n\n3\t0/5000148\tbefore 2026-03-01 "
        "14:05:01+00\n\n";
    const takeover what{5, 1772375400'250'000};
    const std::string text = with_takeover(written, what);
    CHECK(text.ends_with("14:05:01+00; replaced timeline 5 at 2026-03-01 14:30:00.25+00\n\n"));
    const auto lines = postgres::parse_history(text, 7);
    REQUIRE(lines);
    CHECK_FALSE(parse_takeover(lines->front().reason));
    CHECK(parse_takeover(lines->back().reason) == what);
    CHECK(with_takeover(with_takeover(written, {3, 1'000'000}), what) == text);
    CHECK_FALSE(parse_takeover("at restore point \"; replaced timeline x\""));
}

TEST_CASE("restore: the timeline that was current at a time") {
    const std::vector<takeover> all{{7, 200}, {3, 100}};
    CHECK(timeline_at(all, 99) == 3);
    CHECK(timeline_at(all, 100) == 7);
    CHECK(timeline_at(all, 200) == 0);
}

TEST_CASE("restore: pgBackRest numbers databases per repository") {
    CHECK(only_label(parse_backups(two_repositories, {6, 17})) == "new");
    // A host in no cluster restores what its programs can start.
    CHECK(only_label(parse_backups(two_repositories, {0, 15})) == "old");
    CHECK(parse_backups(two_repositories, {7, 18}).error().detail.find("PostgreSQL 17") !=
          std::string::npos);
}

TEST_CASE("restore: an unreadable repository is not an empty one") {
    const auto with_status = [](const std::string& status) {
        return parse_backups(
            R"([{"name":"main","backup":[],"db":[],"repo":[{"key":1,"status":)" + status + "}]}]",
            {});
    };
    const auto missing = with_status(R"({"code":1,"message":"missing stanza path"})");
    REQUIRE_FALSE(missing);
    CHECK(missing.error().detail.find("repo1: missing stanza path") != std::string::npos);
    CHECK(with_status(R"({"code":2,"message":"no valid backups"})")->empty());
}

TEST_CASE("restore: the size and the system identifier of a Barman 3.17 backup") {
    const char* const shown = R"({"main":{"backup_id":"b","status":"DONE","system_id":"6",
"postgresql_version":170002,"cluster_size_bytes":900,
"base_backup_information":{"backup_size_bytes":30,"end_time_timestamp":"20"}}})";
    CHECK(parse_backups(shown, {6, 17})->front().bytes == 900);
    CHECK_FALSE(parse_backups(shown, {5, 17}));
}
