// An interrupted rewind is taken back: on files alone.
#include "postgres/rewind/rewind_undo.hpp"

#include <fstream>
#include <iterator>
#include <string>

#include "catch.hpp"

#include "../process/temporary_directory.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind_run.hpp"

using namespace repld;
using namespace repld::postgres;
namespace fs = std::filesystem;

namespace {

constexpr std::uint64_t segment_size = 1024 * 1024;

void put_text(const fs::path& path, const std::string& text) {
    fs::create_directories(path.parent_path());
    std::ofstream(path, std::ios::binary) << text;
}

std::string get(const fs::path& path) {
    std::ifstream file(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
}

std::string segment(timeline_id timeline, std::uint64_t number) {
    return segment_name({timeline, number}, segment_size);
}

// Segments 1 to 5 of timeline 1, which was left in segment 4; the last common checkpoint needs 3.
struct half_rewound {
    testing::temporary_directory root{};
    fs::path data = root.path() / "data";
    fs::path state = root.path() / "state";
    fs::path aside = root.path() / "aside";
    undo_wish wish{data,
                   state,
                   {1, lsn{4 * segment_size + 100}, segment_size},
                   lsn{3 * segment_size + 10},
                   {{1, lsn{3 * segment_size + 50}}, aside}};

    half_rewound() {
        for (std::uint64_t n = 1; n <= 5; ++n)
            put_text(data / "pg_wal" / segment(1, n), "own " + std::to_string(n));
        put_text(data / "pg_wal" / "00000001.history", "own history");
        put_text(data / "global/pg_control", "own control");
        put_text(data / "base/5/100", "12345678");
        put_text(data / "base/5/101", "abcd");
        fs::create_directories(data / "pg_tblspc");
        fs::create_directories(root.path() / "space/PG_15/5");
        fs::create_directory_symlink(root.path() / "space", data / "pg_tblspc/900");
        put_text(root.path() / "space/PG_15/5/102", "xy");
        put_text(aside / segment(1, 4), "own 4");
        put_text(aside / segment(1, 5), "own 5");
        REQUIRE(keep_for_undo(wish));
    }

    // pg_rewind's changes before it is through.
    void break_it() const {
        for (std::uint64_t n = 1; n <= 4; ++n) put_text(data / "pg_wal" / segment(1, n), "");
        fs::remove(data / "pg_wal" / segment(1, 5));
        put_text(data / "pg_wal" / "00000001.history", "");
        put_text(data / "pg_wal" / "00000002.history", "theirs");
        put_text(data / "global/pg_control", "theirs");
        put_text(data / "base/5/100", "1234");          // truncated: the rest is copied again
        put_text(data / "base/5/101", "abcd\0\0\0\0");  // longer
        put_text(data / "base/5/103", "new");
        put_text(root.path() / "space/PG_15/5/102", "xyz");
        put_text(data / "backup_label", "theirs");
    }
};

}  // namespace

TEST_CASE("an interrupted rewind is taken back: WAL, history, control file, lengths") {
    const half_rewound at;
    at.break_it();
    const auto undone = undo_rewind(at.data, at.state);
    REQUIRE(undone);
    REQUIRE(*undone);
    CHECK((*undone)->checkpoint == at.wish.memory.checkpoint);
    CHECK((*undone)->aside == at.aside);
    for (std::uint64_t n = 3; n <= 5; ++n)
        CHECK(get(at.data / "pg_wal" / segment(1, n)) == "own " + std::to_string(n));
    // Not needed, and worth nothing as it is.
    CHECK_FALSE(fs::exists(at.data / "pg_wal" / segment(1, 2)));
    CHECK(get(at.data / "pg_wal/00000001.history") == "own history");
    CHECK_FALSE(fs::exists(at.data / "pg_wal/00000002.history"));
    CHECK(get(at.data / "global/pg_control") == "own control");
    CHECK(get(at.data / "base/5/100") == "1234");
    CHECK(get(at.data / "base/5/101") == "abcd");
    CHECK_FALSE(fs::exists(at.data / "base/5/103"));
    CHECK(get(at.root.path() / "space/PG_15/5/102") == "xy");
    CHECK_FALSE(fs::exists(at.data / "backup_label"));
}

TEST_CASE("taken back once is enough, until the next attempt begins") {
    const half_rewound at;
    at.break_it();
    REQUIRE(undo_rewind(at.data, at.state));
    put_text(at.data / "base/5/101", "abcdef");
    REQUIRE(undo_rewind(at.data, at.state));
    CHECK(get(at.data / "base/5/101") == "abcdef");
    // The next attempt begins with the present files.
    REQUIRE(keep_for_undo(at.wish));
    put_text(at.data / "base/5/101", "abcdefgh");
    REQUIRE(undo_rewind(at.data, at.state));
    CHECK(get(at.data / "base/5/101") == "abcdef");
    // Another boot: restored files may not have reached the disk.
    put_text(at.state / "rewind-undo/undone", "of another boot");
    put_text(at.data / "base/5/101", "abcdefgh");
    REQUIRE(undo_rewind(at.data, at.state));
    CHECK(get(at.data / "base/5/101") == "abcdef");
}

TEST_CASE("where nothing was kept there is no way back; a damaged memory is told") {
    const testing::temporary_directory state;
    const auto none = undo_rewind(state.path(), state.path());
    REQUIRE(none);
    CHECK_FALSE(*none);
    put_text(state.path() / "rewind-undo/memory", "{\"checkpoint\"");
    const auto damaged = undo_rewind(state.path(), state.path());
    REQUIRE_FALSE(damaged);
    CHECK(damaged.error().code == errc::corrupt);
}

TEST_CASE("what was kept goes when it is not needed any more") {
    const half_rewound at;
    const fs::path kept = kept_wal_directory(at.data);
    CHECK(fs::exists(kept / "own"));
    REQUIRE(forget_undo(at.state));
    CHECK_FALSE(fs::exists(kept));
    CHECK_FALSE(fs::exists(at.state / "rewind-undo"));
}

TEST_CASE("pg_rewind says where it begins") {
    const auto found = common_checkpoint(
        "pg_rewind: rewinding from last common checkpoint at 0/3000028 on timeline 12");
    REQUIRE(found);
    CHECK(*found == wal_position{12, lsn{0x3000028}});
    CHECK_FALSE(
        common_checkpoint("pg_rewind: servers diverged at WAL location 0/3000028 on "
                          "timeline 1"));
    CHECK_FALSE(common_checkpoint("rewinding from last common checkpoint at x on timeline 1"));
}
