// A standby's new data after a major upgrade: the primary's seed, and links to its own files.
#include <cstring>
#include <fstream>

#include "../process/run_task.hpp"
#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "platform/boottime.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/upgrade/seeded_copy.hpp"
#include "postgres/upgrade/upgrade_data.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

const stopped_server old_end{41, true, {3, lsn{0x5000}}, lsn{0x5078}, true};
const seed_head head{42, 7, lsn{0xa0000d8}, old_end};

boot_time soon() {
    return platform::boot_now() + std::chrono::seconds(60);
}

void put(const fs::path& file, const std::string& text) {
    fs::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << text;
}

std::string text_of(const fs::path& file) {
    std::ifstream in(file, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

// A data directory of the old version. Both hosts have the same tables, each its own room for them.
void make_old(const fs::path& data, const fs::path& space) {
    put(data / "PG_VERSION", "15\n");
    put(data / "global" / "pg_control", "old control");
    put(data / "base" / "5" / "1259", "old catalogue");
    for (const char* name : {"16385", "16385.1", "16385_fsm", "16390"})
        put(data / "base" / "5" / name, std::string("rows of ") + name);
    put(space / "PG_15_202209061" / "5" / "16400", "rows elsewhere");
    fs::create_directories(data / "pg_tblspc");
    fs::create_directory_symlink(space, data / "pg_tblspc" / "16399");
}

// As pg_upgrade --link leaves it. Relation 16390 is unlogged.
struct upgraded_primary {
    testing::temporary_directory root{};
    fs::path old = root.path() / "old";
    fs::path place = root.path() / "new";
    fs::path space = root.path() / "space";
    std::string wal = std::string(3 * 1024 * 1024, '\0');

    upgraded_primary() {
        make_old(old, space);
        put(place / "PG_VERSION", "17\n");
        put(place / "base" / "5" / "1259", "new catalogue");
        put(place / "base" / "5" / "16390_init", "");
        put(place / "base" / "5" / "pg_internal.init", "a cache");
        put(place / "pg_replslot" / "repld_2" / "state", "a slot");
        put(place / "postmaster.pid", "1");
        wal.replace(0, 5, "begin");
        wal.replace(2 * 1024 * 1024 + 7, 3, "end");
        put(place / "pg_wal" / "00000007000000000000000A", wal);
        for (const char* name : {"16385", "16385.1", "16385_fsm", "16390"})
            fs::create_hard_link(old / "base" / "5" / name, place / "base" / "5" / name);
        fs::create_directories(space / "PG_17_202406281" / "5");
        fs::create_hard_link(space / "PG_15_202209061" / "5" / "16400",
                             space / "PG_17_202406281" / "5" / "16400");
        fs::create_directories(place / "pg_tblspc");
        fs::create_directory_symlink(space, place / "pg_tblspc" / "16399");
        put(old / "global" / "pg_control", "written last");
        const auto stopped = stopped_at(old);
        REQUIRE(stopped.has_value());
        REQUIRE(write_seed(place, old, *stopped, head, soon()).has_value());
    }
};

struct standby {
    testing::temporary_directory root{};
    fs::path data = root.path() / "data";
    fs::path space = root.path() / "space";
    copy_target to{};

    standby() {
        make_old(data, space);
        REQUIRE(make_clone_place(data, "").has_value());
        to.place = clone_place(data);
        to.tablespaces = {{"16399", "/elsewhere", space, true}};
        fs::create_directories(to.tablespaces.front().growing());
    }
    // Hands out few bytes at a time. The second answer is `broken`, if that is an error.
    [[nodiscard]] result<std::shared_ptr<const seeded_copy>> unpack(
        const fs::path& from, std::uint64_t identifier = 42, result<void> broken = {}) const {
        clone_options options;
        options.disk = [](std::function<result<void>()> work, duration) -> task<result<void>> {
            co_return work();
        };
        const auto answers = std::make_shared<int>(0);
        options.seed = [from, broken, answers](std::uint64_t at) -> task<result<std::string>> {
            if (++*answers == 2 && !broken) co_return broken.error();
            auto bytes = read_seed(from, at);
            if (bytes) bytes->resize(std::min<std::size_t>(bytes->size(), 100'003));
            co_return bytes;
        };
        return testing::run_task(unpack_seed(options, to, identifier, std::chrono::seconds(20)));
    }
};

}  // namespace

TEST_CASE("upgrade seed: a standby gets what is new, and links what it has") {
    const upgraded_primary primary;
    const standby here;
    // The new server has started there, and changes the originals of the copy.
    put(primary.place / "base" / "5" / "1259", "changed since");
    const auto copy = here.unpack(primary.old);
    REQUIRE(copy.has_value());
    CHECK((*copy)->head == head);
    REQUIRE(link_all(**copy, here.data).has_value());

    const fs::path base = here.to.place / "base" / "5";
    CHECK(text_of(here.to.place / "PG_VERSION") == "17\n");
    CHECK(text_of(base / "1259") == "new catalogue");
    CHECK(text_of(here.to.place / "pg_wal" / "00000007000000000000000A") == primary.wal);
    for (const char* name : {"16385", "16385.1", "16385_fsm"})
        CHECK(fs::equivalent(base / name, here.data / "base" / "5" / name));
    CHECK(fs::equivalent(here.space / "repld-clone" / "PG_17_202406281" / "5" / "16400",
                         here.space / "PG_15_202209061" / "5" / "16400"));
    // A promotion makes the rows' file of an unlogged table from this one.
    CHECK(fs::exists(base / "16390_init"));
    CHECK_FALSE(fs::exists(base / "16390"));
    CHECK(fs::is_empty(here.to.place / "pg_replslot"));
    CHECK_FALSE(fs::exists(here.to.place / "postmaster.pid"));
    CHECK_FALSE(fs::exists(base / "pg_internal.init"));
}

TEST_CASE("upgrade seed: a link that breaks costs no clone") {
    const upgraded_primary primary;
    const standby here;
    SECTION("it comes back") {
        const auto copy = here.unpack(primary.old, 42, error{errc::unreachable, "it broke"});
        REQUIRE(copy.has_value());
        CHECK(link_all(**copy, here.data).has_value());
    }
    SECTION("the primary refuses") {
        const auto copy = here.unpack(primary.old, 42, error{errc::refused, "another primary"});
        REQUIRE_FALSE(copy.has_value());
        CHECK(copy.error().code == errc::refused);
    }
}

TEST_CASE("upgrade seed: an attempt that ended after the links can be repeated") {
    const upgraded_primary primary;
    const standby here;
    const auto copy = here.unpack(primary.old);
    REQUIRE(copy.has_value());
    REQUIRE(link_all(**copy, here.data).has_value());
    CHECK(link_all(**copy, here.data).has_value());
    const fs::path table = here.to.place / "base" / "5" / "16385";
    fs::remove(table);
    put(table, "other rows");
    CHECK_FALSE(link_all(**copy, here.data).has_value());
    CHECK(text_of(table) == "other rows");
}

TEST_CASE("upgrade seed: files that are not those of the primary are not linked") {
    const upgraded_primary primary;
    const standby here;
    const auto copy = here.unpack(primary.old);
    REQUIRE(copy.has_value());
    const fs::path base = here.data / "base" / "5";
    SECTION("a standby may have no map of free space") {
        fs::remove(base / "16385_fsm");
        CHECK(link_all(**copy, here.data).has_value());
    }
    SECTION("nor the empty pages at the end of a table") {
        fs::resize_file(base / "16385", 1024 * 1024);
        CHECK(link_all(**copy, here.data).has_value());
    }
    SECTION("a table is missing") {
        fs::remove(base / "16385.1");
        CHECK_FALSE(link_all(**copy, here.data).has_value());
    }
    SECTION("a table is much longer") {
        fs::resize_file(base / "16385", 512 * 1024 * 1024);
        const auto refused = link_all(**copy, here.data);
        REQUIRE_FALSE(refused.has_value());
        CHECK(refused.error().code == errc::refused);
    }
}

TEST_CASE("upgrade seed: what is damaged or of other data is refused") {
    const upgraded_primary primary;
    const standby here;
    const fs::path file = primary.old / seed_name;
    std::string text = text_of(file);
    SECTION("other data") {
        CHECK(here.unpack(primary.old, 43).error().code == errc::refused);
    }
    SECTION("cut off") {
        fs::resize_file(file, text.size() - 5);
        CHECK(here.unpack(primary.old).error().code == errc::corrupt);
    }
    SECTION("changed on the disk") {
        text.replace(text.find("new catalogue"), 3, "NEW");
        put(file, text);
        CHECK(here.unpack(primary.old).error().code == errc::corrupt);
    }
    SECTION("a name that leads out of the data directory") {
        put(file, encode(head) + "\n{\"file\":\"../data/PG_VERSION\",\"size\":0}\n");
        CHECK(here.unpack(primary.old).error().code == errc::corrupt);
        CHECK(text_of(here.data / "PG_VERSION") == "15\n");
    }
    SECTION("a later format") {
        put(file, "{\"format\":2}\n");
        CHECK(read_seed_head(primary.old).error().code == errc::corrupt);
    }
}

TEST_CASE(
    "upgrade seed: there is none where a table was written after the old server had stopped") {
    const upgraded_primary primary;
    const auto stopped = stopped_at(primary.old);
    REQUIRE(stopped.has_value());
    const fs::path table = primary.old / "base" / "5" / "16385";
    fs::last_write_time(table, fs::last_write_time(table) + std::chrono::seconds(1));
    const auto refused = write_seed(primary.place, primary.old, *stopped, head, soon());
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().message.find("16385") != std::string::npos);
    CHECK_FALSE(fs::exists(primary.old / seed_name));
}

TEST_CASE("upgrade seed: there is none where it takes too long") {
    const upgraded_primary primary;
    const auto stopped = stopped_at(primary.old);
    REQUIRE(stopped.has_value());
    const auto late = write_seed(primary.place, primary.old, *stopped, head, platform::boot_now());
    REQUIRE_FALSE(late.has_value());
    CHECK(late.error().code == errc::refused);
    CHECK_FALSE(fs::exists(primary.old / seed_name));
}

TEST_CASE("upgrade seed: it goes with an upgrade that is taken back") {
    const upgraded_primary primary;
    REQUIRE(
        return_old_data({primary.root.path() / "data", primary.old, primary.place}).has_value());
    CHECK_FALSE(fs::exists(primary.root.path() / "data" / seed_name));
    CHECK(read_seed_head(primary.old).error().code == errc::refused);
}

TEST_CASE("upgrade seed: nothing takes the place of data that somebody has started meanwhile") {
    const standby here;
    const auto stopped_at = [&](std::uint64_t checkpoint) {
        // See stored_control_of(): identifier, version, state, checkpoint, timeline.
        std::string control(8192, '\0');
        const std::uint64_t identifier = 41;
        const std::uint32_t version = 1300;
        const auto state = static_cast<std::uint32_t>(cluster_state_on_disk::shut_down_in_recovery);
        const timeline_id timeline = 3;
        std::memcpy(control.data(), &identifier, sizeof identifier);
        std::memcpy(control.data() + 8, &version, sizeof version);
        std::memcpy(control.data() + 16, &state, sizeof state);
        std::memcpy(control.data() + 32, &checkpoint, sizeof checkpoint);
        std::memcpy(control.data() + 48, &timeline, sizeof timeline);
        put(here.data / "global" / "pg_control", control);
    };
    const seeded_copy copy{head, {}};
    stopped_at(0x5000);
    CHECK(check_unchanged(copy, here.data).has_value());
    stopped_at(0x6000);
    CHECK(check_unchanged(copy, here.data).error().code == errc::refused);
    REQUIRE(lock_old_data(here.data).has_value());
    CHECK_FALSE(check_unchanged(copy, here.data).has_value());
    CHECK(fs::exists(here.data / "global" / "pg_control.old"));
    stopped_at(0x5000);
    REQUIRE(unlock_old_data(here.data).has_value());
    CHECK(check_unchanged(copy, here.data).has_value());
    fs::remove(here.data / "global" / "pg_control");
    REQUIRE(unlock_old_data(here.data).has_value());
    CHECK(check_unchanged(copy, here.data).error().code == errc::refused);
}
