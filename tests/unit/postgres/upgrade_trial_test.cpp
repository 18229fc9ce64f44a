// An upgrade is tried on a copy, and the disk fills up meanwhile. This program's own statvfs()
// takes the place of libc's, which std::filesystem::space() calls.
#include "postgres/upgrade/upgrade_trial.hpp"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "../process/run_task.hpp"
#include "../process/temporary_directory.hpp"
#include "async/spawn.hpp"
#include "catch.hpp"
#include "process/runner.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;
using server_socket = asio::local::stream_protocol;

bool disk_is_full = false;

// The server that is copied accepts a connection and says nothing. It is gone when the program of
// the copy has ended.
task<void> serve_while_copied(server_socket::acceptor port, trial_place place) {
    const auto client = co_await port.async_accept(as_result);
    fs::create_directories(place.old());
    process::command copying({"/bin/sleep", "30"});
    copying.working_dir = place.old();
    disk_is_full = true;
    static_cast<void>(co_await process::run_command(std::move(copying), std::chrono::seconds(20)));
    disk_is_full = false;
}

task<result<trial_outcome>> try_on_full_disk(trial_place place) {
    const auto executor = co_await asio::this_coro::executor;
    const server_socket::endpoint at((place.sockets / ".s.PGSQL.5432").string());
    async::spawn(executor, serve_while_copied(server_socket::acceptor(executor, at), place));
    trial_request request;
    request.place = place;
    request.session = "host=" + place.sockets.string() + " port=5432 user=postgres dbname=postgres";
    request.disk = [](std::function<result<void>()> work, duration) -> task<result<void>> {
        co_return work();
    };
    request.limit = std::chrono::minutes(1);
    co_return co_await try_upgrade(std::move(request));
}

}  // namespace

extern "C" int statvfs(const char* path, struct statvfs* found) noexcept {
    const int place = ::open(path, O_PATH | O_CLOEXEC);
    if (place < 0) return -1;
    const int outcome = ::fstatvfs(place, found);
    ::close(place);
    if (disk_is_full) found->f_bavail = 0;
    return outcome;
}

TEST_CASE("trial: it ends, and its copy goes, before the disk of the copied server is full") {
    const testing::temporary_directory root;
    fs::create_directory(root.path() / "data");
    fs::create_directory(root.path() / "run");
    const trial_place place = trial_place_of(root.path() / "data", root.path() / "run");
    const auto tried = testing::run_task(try_on_full_disk(place));
    REQUIRE_FALSE(tried.has_value());
    CHECK(tried.error().message == "removed the copy because the disk was nearly full");
    CHECK_FALSE(fs::exists(place.root));
}
