// Files of pg_wal/archive_status, as a promotion and a rewind need them.
#include "postgres/archive/archive_status.hpp"

#include <unistd.h>

#include <fstream>

#include "catch.hpp"
#include "postgres/format/wal_file.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;
constexpr std::uint64_t segment_bytes = 16U * 1024 * 1024;

struct wal_folder {
    fs::path data = fs::temp_directory_path() / ("repld-archive-" + std::to_string(::getpid()));
    wal_folder() { fs::create_directories(data / "pg_wal" / "archive_status"); }
    ~wal_folder() { fs::remove_all(data); }
    wal_folder(const wal_folder&) = delete;
    wal_folder& operator=(const wal_folder&) = delete;
    void put(const std::string& name, archive_state state = archive_state::open) const {
        std::ofstream(data / "pg_wal" / name).flush();
        if (state != archive_state::open) REQUIRE(set_archive_state(data, name, state));
    }
    [[nodiscard]] archive_state of(const std::string& name) const {
        return archive_state_of(data, name);
    }
};

}  // namespace

TEST_CASE("before a promotion: what others archive is done, what nobody may have archived is not") {
    const wal_folder wal;
    wal.put("000000030000000000000004");                        // of a base backup
    wal.put("000000030000000000000005", archive_state::ready);  // of its own time as primary
    wal.put("000000030000000000000006");                        // the last one: not whole
    wal.put("00000002.history", archive_state::open);
    wal.put("00000003.history", archive_state::done);
    wal.put("00000005.history", archive_state::done);  // received; its primary may have died first
    const promotion_archive about{{3, {6 * segment_bytes + 100}}, segment_bytes, 3, 9};
    REQUIRE(prepare_archive(wal.data, about));
    CHECK(wal.of("000000030000000000000004") == archive_state::done);
    CHECK(wal.of("000000030000000000000005") == archive_state::ready);
    CHECK(wal.of("000000030000000000000006") == archive_state::open);
    CHECK(wal.of("00000002.history") == archive_state::done);
    CHECK(wal.of("00000003.history") == archive_state::done);
    CHECK(wal.of("00000005.history") == archive_state::open);
}

TEST_CASE("a rewind keeps what this server has not archived, and forgets the source's") {
    const wal_folder wal;
    const fs::path list = wal.data / "list";
    wal.put("000000030000000000000004", archive_state::ready);
    wal.put("000000030000000000000005", archive_state::ready);
    REQUIRE(remember_unarchived(wal.data, list));
    // As pg_rewind leaves it.
    REQUIRE(set_archive_state(wal.data, "000000030000000000000004", archive_state::open));
    REQUIRE(set_archive_state(wal.data, "000000030000000000000005", archive_state::open));
    fs::remove(wal.data / "pg_wal" / "000000030000000000000005");  // divergent
    wal.put("000000050000000000000006", archive_state::ready);     // the source's
    REQUIRE(recall_unarchived(wal.data, list));
    const auto waiting = waiting_for_archiver(wal.data);
    REQUIRE(waiting);
    CHECK(*waiting == std::vector<std::string>{"000000030000000000000004"});
    CHECK(wal.of("000000050000000000000006") == archive_state::done);
    CHECK_FALSE(fs::exists(list));
}

TEST_CASE("files wait in the archiver's order") {
    const wal_folder wal;
    for (const char* name : {"000000030000000000000004", "00000005.history", "00000003.history",
                             "000000010000000000000009.partial"})
        wal.put(name, archive_state::ready);
    const auto waiting = waiting_for_archiver(wal.data);
    REQUIRE(waiting);
    CHECK(*waiting == std::vector<std::string>{"00000003.history", "00000005.history",
                                               "000000010000000000000009.partial",
                                               "000000030000000000000004"});
    CHECK(history_to_archive(wal.data, 4) ==
          std::vector<archived_file>{{"00000003.history", archive_state::ready}});
}
