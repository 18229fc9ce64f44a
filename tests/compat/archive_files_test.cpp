// A release's records of archiving, and the files of its archive gate.
#include "features/archive/archive_marks.hpp"
#include "features/archive/archive_round.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/gate/gate_state.hpp"
#include "released.hpp"

using namespace repld;

namespace {

namespace fs = std::filesystem;

// Returns the data directory.
fs::path with_unmarked_wal(const testing::released_lab& lab,
                           const std::vector<std::string>& names) {
    fs::create_directories(lab.at("data/pg_wal/archive_status"));
    for (const std::string& name : names)
        testing::put_released(lab.at("data/pg_wal") / name, "WAL");
    return lab.at("data");
}

}  // namespace

TEST_CASE("compat: WAL that was not archived before a rewind waits for the archiver again") {
    const std::string name =
        GENERATE(from_range(testing::released_files("state/rewind-unarchived")));
    const testing::released_lab lab(name);
    const auto segments = testing::lines_of(name);
    REQUIRE_FALSE(segments.empty());
    const fs::path data = with_unmarked_wal(lab, segments);
    lab.put("state/rewind-unarchived", lab.at("state"));
    REQUIRE(postgres::recall_unarchived(data, lab.at("state/rewind-unarchived")));
    CHECK(postgres::waiting_for_archiver(data).value() == segments);
}

TEST_CASE("compat: a file that was taken from the archiver is given back") {
    const std::string name =
        GENERATE(from_range(testing::released_files("state/taken-from-archiver/")));
    const testing::released_lab lab(name);
    const std::vector<std::string> files{fs::path(name).filename()};
    const fs::path data = with_unmarked_wal(lab, files);
    lab.put("state/taken-from-archiver", lab.at("state"));
    REQUIRE(archive_marks(data, lab.at("state")).give_back());
    CHECK(postgres::waiting_for_archiver(data).value() == files);
    CHECK(fs::is_empty(lab.at("state/taken-from-archiver")));
}

TEST_CASE("compat: a file whose archive_command was killed is remembered, with its copy") {
    const std::string name = GENERATE(from_range(testing::released_files("state/unarchived/")));
    const testing::released_lab lab(name);
    const std::string segment = fs::path(name).filename();
    lab.put("state/archiving", lab.at("state"));
    lab.put("state/unarchived", lab.at("state"));
    const archive_attempts attempts(lab.at("state"));
    CHECK(attempts.was_cut_off(segment));
    CHECK(attempts.keep(lab.at("recycled") / segment).value() ==
          lab.at("state/unarchived") / segment);
}

TEST_CASE("compat: the gate's state and record are read, byte for byte") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/archive-gate"))));
    lab.put("state/archive-gate", lab.at("state"));
    const auto state = postgres::read_gate_state(lab.at("state"));
    REQUIRE(state);
    CHECK(state->timeline == 2);
    CHECK(state->forks.size() == 1);
    REQUIRE(postgres::write_gate_state(lab.at(""), state));
    CHECK(testing::content_of(lab.at("archive-gate")) == lab.text("state/archive-gate"));

    const auto kind = postgres::fetch_kind::segment;
    const fs::path spool = lab.at("data/base/pgsql_tmp/pgsql_tmp.repld/segment");
    lab.put("gate/record", spool);
    const auto record = postgres::read_fetch_record(lab.at("data"), kind);
    CHECK(record.outcome == postgres::fetch_outcome::absent);
    fs::remove(spool / "record");
    REQUIRE(postgres::write_fetch_record(lab.at("data"), kind, record));
    CHECK(testing::content_of(spool / "record") == lab.text("gate/record"));
}

TEST_CASE("compat: the gate's prefix is taken out of restore_command") {
    const std::string name = GENERATE(from_range(testing::released_files("gate/auto.conf")));
    INFO(name);
    const std::string command = "cp ../../archive/%f %p";
    const testing::temporary_directory data;
    testing::put_released(data.path() / "postgresql.auto.conf", testing::released(name));
    const auto stored = [&data] {
        return postgres::read_auto_setting(data.path(), postgres::restore_parameter).value();
    };
    CHECK(postgres::is_gated(stored().value()));
    CHECK(postgres::users_command(stored().value()) == command);
    REQUIRE(postgres::set_gate(data.path(), std::nullopt));
    // A copy of postgresql.conf's command goes with the prefix.
    CHECK(stored() == (name.ends_with("own") ? std::optional(command) : std::nullopt));
}
