#include "server/inspect/server_disks.hpp"

#include <unistd.h>

#include <atomic>
#include <fstream>
#include <future>
#include <memory>

#include "../process/run_task.hpp"
#include "api/codec.hpp"

using namespace repld;
using namespace std::chrono_literals;
namespace fs = std::filesystem;

namespace {

constexpr std::uint64_t plenty = server_disk_bytes_least;

// A data directory with the folders that matter here.
class small_data {
public:
    small_data() {
        char name[] = "/tmp/server_disksXXXXXX";
        path = mkdtemp(name);
        fs::create_directories(path / "pg_wal");
        fs::create_directories(path / "pg_tblspc");
    }
    ~small_data() {
        std::error_code ec;
        fs::remove_all(path, ec);
    }
    small_data(const small_data&) = delete;
    small_data& operator=(const small_data&) = delete;
    fs::path path;
};

// While the thread of `looking` hangs until `end`.
task<result<std::vector<server_disk>>> ask_while_it_hangs(async::disk_worker& looking,
                                                          std::shared_future<void> end) {
    const auto hangs = std::make_shared<std::atomic<bool>>(false);
    // Work whose caller has gone before its turn is skipped.
    while (!*hangs) {
        std::function<result<void>()> hang = [hangs, end] {
            *hangs = true;
            end.wait();
            return result<void>();
        };
        static_cast<void>(co_await looking.run(std::move(hang), 10ms));
    }
    fs::path root = "/";
    co_return co_await ask_for_server_disks(looking, std::move(root), 10ms);
}

}  // namespace

TEST_CASE("each disk of a server is looked at once, those of tablespaces too") {
    const small_data data;
    const auto alone = measure_server_disks(data.path);
    REQUIRE(alone.size() == 1);
    CHECK(alone[0].has_wal);
    CHECK(alone[0].free > 0);

    fs::create_directories(data.path / "pg_tblspc/16384");
    CHECK(measure_server_disks(data.path).size() == 1);  // on the same disk
    fs::create_directory_symlink("/nowhere", data.path / "pg_tblspc/16385");
    CHECK(measure_server_disks(data.path).size() == 1);
    // Another file system on every machine, and never with room.
    fs::create_directory_symlink("/proc", data.path / "pg_tblspc/16386");
    const auto both = measure_server_disks(data.path);
    REQUIRE(both.size() == 2);
    CHECK(both[1].tablespace == "/proc");
    CHECK_FALSE(both[1].has_wal);
    CHECK(api::encode(tablespaces_of(both)) == json{{"free", {{"/proc", 0}}}});
}

TEST_CASE("pg_wal on a disk of its own is told from the data directory") {
    const small_data data;
    fs::remove(data.path / "pg_wal");
    fs::create_directory_symlink("/proc", data.path / "pg_wal");
    const auto disks = measure_server_disks(data.path);
    REQUIRE(disks.size() == 2);
    CHECK_FALSE(disks[0].has_wal);
    CHECK(disks[1].has_wal);
    CHECK(api::encode(tablespaces_of(disks)) == json{{"free", json::object()}});
}

TEST_CASE("explain says why a primary with a full disk is kept") {
    const std::vector<server_disk> disks = {{"the data directory", "", false, 3 << 20},
                                            {"pg_wal", "", true, plenty}};
    const auto primary = explain_full_disks(disks, true);
    REQUIRE(primary.size() == 1);
    CHECK(primary[0] ==
          "The disk of the data directory has only 3 MB free. When it is full, PostgreSQL rejects "
          "writes to it but keeps running, so there is no failover.");
    // A standby cannot replay without room.
    const auto standby = explain_full_disks(disks, false);
    REQUIRE(standby.size() == 1);
    CHECK(standby[0].ends_with("When it is full, PostgreSQL stops."));
}

TEST_CASE("without room for WAL a primary does not go on") {
    const std::vector<server_disk> disks = {{"the data directory", "", true, 0}};
    const auto told = explain_full_disks(disks, true);
    REQUIRE(told.size() == 1);
    CHECK(told[0].ends_with("When it is full, PostgreSQL stops."));
}

TEST_CASE("a disk that hangs is told, and holds up nobody") {
    async::disk_worker looking;
    std::promise<void> end;  // its destructor ends the wait, too
    const auto hangs = testing::run_task(ask_while_it_hangs(looking, end.get_future().share()));
    end.set_value();
    REQUIRE_FALSE(hangs);
    CHECK(hangs.error().code == errc::timed_out);
    const std::string why = hangs.error().message;
    CHECK(explain_full_disks(hangs, true) ==
          std::vector<std::string>{"Could not determine free disk space: " + why + "."});
    CHECK(api::encode(tablespaces_of(hangs)) == json{{"failure", why}});
}
