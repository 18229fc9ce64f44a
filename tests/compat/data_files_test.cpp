// What a release has left of its work on a data directory: rewinds, repairs, restores and upgrades.
#include "operations/restore/staging_dir.hpp"
#include "postgres/clone/repair.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/format/list_note.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/rewind/rewind_undo.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"
#include "released.hpp"
#include "server/rewind_marks.hpp"

using namespace repld;

namespace {

namespace fs = std::filesystem;

// The data directory has another server's configuration, and gets the one in `saved` back.
void check_own_files_return(const testing::released_lab& lab, const std::string& saved) {
    const fs::path data = lab.at("data");
    for (const char* file : {"PG_VERSION", "postgresql.conf", "repld.member", "foreign.conf"})
        testing::put_released(data / file, "# of the source\n");
    lab.put("state/" + saved, lab.at("expected"));
    REQUIRE(restore_own_files(data, lab.at("state")));
    CHECK_FALSE(fs::exists(data / "foreign.conf"));
    CHECK_FALSE(fs::exists(data / ".repld-paths"));
    CHECK(testing::content_of(data / "repld.member") != "# of the source\n");
    for (const auto& file : fs::directory_iterator(lab.at("expected") / saved))
        if (file.path().filename() != ".repld-paths")
            CHECK(testing::content_of(data / file.path().filename()) == testing::content_of(file));
}

}  // namespace

TEST_CASE("compat: after an interrupted rewind the host's configuration returns") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/rewind-under-way"))));
    const fs::path state = lab.at("state");
    for (const std::string file : {"rewind-under-way", "rewind-config", "rewind-undo", "rewound"})
        lab.put("state/" + file, state);
    CHECK(is_half_replaced(state));
    check_own_files_return(lab, "rewind-config");
    REQUIRE(forget_rewind(state));
    CHECK(fs::is_empty(state));
}

TEST_CASE("compat: an interrupted rewind is undone, with the divergent WAL") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/rewind-undo/memory"))));
    const auto memory = nlohmann::json::parse(lab.text("state/rewind-undo/memory"));
    const fs::path aside = memory.at("aside").get<std::string>();
    const fs::path state = aside.parent_path().parent_path(), data = lab.at("data");
    lab.put("state/rewind-undo", state);
    lab.put("state/divergent", state);
    fs::create_directories(memory.at("wal").get<std::string>());
    fs::create_directories(data / "pg_wal");
    fs::create_directories(data / "pg_tblspc");
    const std::string grown = "global/1262";
    const std::size_t length = memory.at("lengths").at(grown);
    testing::put_released(data / grown, std::string(2 * length, 'x'));
    testing::put_released(data / "base/1/999999", "of the source");

    const auto undone = postgres::undo_rewind(data, state);
    REQUIRE(undone);
    REQUIRE(*undone);
    CHECK((*undone)->aside == aside);
    CHECK((*undone)->checkpoint.timeline == memory.at("timeline").get<timeline_id>());
    CHECK(to_string((*undone)->checkpoint.end) == memory.at("checkpoint").get<std::string>());
    CHECK(fs::file_size(data / grown) == length);
    CHECK_FALSE(fs::exists(data / "base/1/999999"));
    CHECK(testing::content_of(data / "global/pg_control") ==
          lab.text("state/rewind-undo/pg_control"));
    REQUIRE_FALSE(fs::is_empty(aside));
    for (const auto& segment : fs::directory_iterator(aside))
        CHECK(fs::exists(data / "pg_wal" / segment.path().filename()));
}

TEST_CASE("compat: divergent WAL is removed when ten newer copies exist") {
    const std::string name = GENERATE(from_range(testing::released_files("state/divergent/")));
    const testing::released_lab lab(name);
    lab.put("state/divergent", lab.at("state"));
    const fs::path folder = lab.at("state/divergent");
    const std::string oldest = fs::path(name).parent_path().filename();
    fs::last_write_time(folder / oldest,
                        fs::last_write_time(folder / oldest) - std::chrono::hours(1));
    for (int i = 0; i < 10; ++i) fs::create_directory(folder / ("timeline-9" + std::to_string(i)));
    CHECK(postgres::prune_divergent_wal(folder / "timeline-99") == std::vector{oldest});
}

TEST_CASE("compat: after an interrupted repair in place, configuration and links return") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("state/repair-links/pg_wal"))));
    const fs::path state = lab.at("state");
    for (const std::string folder : {"repair-config", "repair-links", "repair-command"})
        lab.put("state/" + folder, state);
    CHECK(fs::exists(postgres::command_directory(state)));
    check_own_files_return(lab, "repair-config");
    CHECK(fs::read_symlink(lab.at("data/pg_wal")) == lab.text("state/repair-links/pg_wal.link"));
    REQUIRE(postgres::forget_repair(state));
    CHECK(fs::is_empty(state));
}

TEST_CASE("compat: logs and links that were set aside return") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("data/pgdata.repld-logs/"))));
    lab.put("data/pgdata.repld-logs", lab.at(""));
    lab.put("data/pgdata.repld-links", lab.at(""));
    const fs::path data = lab.at("pgdata");
    REQUIRE(postgres::bring_logs_back(data));
    REQUIRE(postgres::bring_links_back(data));
    CHECK(testing::content_of(data / "log/server") == "line\n");
    CHECK(fs::read_symlink(data / "linked.conf") ==
          lab.text("data/pgdata.repld-links/linked.conf.link"));
}

TEST_CASE("compat: the same clone command continues with its earlier copy") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("data/pgdata.repld-clone-by"))));
    lab.put("data/pgdata.repld-clone-by", lab.at(""));
    const fs::path copied = lab.at("pgdata.repld-clone/PG_VERSION");
    testing::put_released(copied, "15\n");
    const std::string command = "cp -a " + lab.at("archiving/backups/first/. %d").string();
    REQUIRE(postgres::make_clone_place(lab.at("pgdata"), command));
    CHECK(fs::exists(copied));
}

TEST_CASE("compat: discarded data is recognized") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("data/base/repld.discarded"))));
    lab.put("data/base", lab.at("data"));
    CHECK(fs::exists(postgres::discarded_mark(lab.at("data"))));
}

TEST_CASE("compat: the staging directory of a restore may be removed") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("data/repld.restored"))));
    fs::create_directories(lab.at("staging/data"));
    CHECK_FALSE(check_removable(lab.at("staging")));
    lab.put("data/repld.restored", lab.at("staging"));
    CHECK(check_removable(lab.at("staging")));
}

TEST_CASE("compat: the head of an upgrade's seed is read, and written as before") {
    const std::string name = GENERATE(from_range(testing::released_files("data/repld.seed")));
    const testing::released_lab lab(name);
    lab.put("data/repld.seed", lab.at("old"));
    const auto head = postgres::read_seed_head(lab.at("old"));
    REQUIRE(head);
    CHECK_THAT(
        testing::lost(testing::released_json(name), nlohmann::json::parse(postgres::encode(*head))),
        Catch::Equals(""));
}

TEST_CASE("compat: beside repld.rules.conf, a list of standbys without the mark is the user's") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("data/repld.rules.conf"))));
    const char* const list = R"(ANY 1 ("n2"))";
    testing::put_released(lab.at("data/repld.member"), lab.text("marks/primary"));
    CHECK(postgres::is_own_entry(lab.at("data"), list));
    lab.put("data/repld.rules.conf", lab.at("data"));
    CHECK_FALSE(postgres::is_own_entry(lab.at("data"), list));
}
