#include "postgres/server/observe/watch.hpp"

#include <algorithm>
#include <chrono>
#include <fstream>
#include <vector>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// A directory that is watched, and the events of it.
struct watched {
    explicit watched(const fs::path& directory) {
        auto fd = open_directory_watch(directory);
        REQUIRE(fd);
        directory_watch::reports tell;
        tell.changed = [this](const std::string& name) { names.push_back(name); };
        tell.gone = [this] {
            gone = true;
            watch.reset();
        };
        watch =
            std::make_unique<directory_watch>(loop.get_executor(), std::move(*fd), std::move(tell));
    }
    bool hears(const std::string& name) {
        const auto end = std::chrono::steady_clock::now() + 10s;
        const auto there = [&] {
            return std::find(names.begin(), names.end(), name) != names.end();
        };
        while (!there() && std::chrono::steady_clock::now() < end) {
            loop.restart();
            loop.run_one_for(50ms);
        }
        const bool heard = there();
        names.clear();
        return heard;
    }
    asio::io_context loop;
    std::unique_ptr<directory_watch> watch;
    std::vector<std::string> names;
    bool gone = false;
};

}  // namespace

TEST_CASE("files that appear, are written, renamed and removed are told by name") {
    const testing::temporary_directory place;
    watched w(place.path());
    std::ofstream(place.path() / "promote").close();
    CHECK(w.hears("promote"));
    std::ofstream(place.path() / "postmaster.pid") << "1";
    CHECK(w.hears("postmaster.pid"));
    std::ofstream(place.path() / "postmaster.pid", std::ios::app) << "ready";
    CHECK(w.hears("postmaster.pid"));
    fs::rename(place.path() / "promote", place.path() / "standby.signal");
    CHECK(w.hears("standby.signal"));
    fs::remove(place.path() / "standby.signal");
    CHECK(w.hears("standby.signal"));
    CHECK_FALSE(w.gone);
}

TEST_CASE("a watched directory that is renamed away is told, and ends the watch") {
    const testing::temporary_directory place;
    fs::create_directory(place.path() / "data");
    watched w(place.path() / "data");
    fs::rename(place.path() / "data", place.path() / "old");
    const auto end = std::chrono::steady_clock::now() + 10s;
    while (!w.gone && std::chrono::steady_clock::now() < end) {
        w.loop.restart();
        w.loop.run_one_for(50ms);
    }
    CHECK(w.gone);
    CHECK(w.watch == nullptr);
}

TEST_CASE("a watch ends at any moment, also with events unread") {
    const testing::temporary_directory place;
    watched w(place.path());
    for (int i = 0; i < 100; ++i)
        std::ofstream(place.path() / ("file" + std::to_string(i))).close();
    w.watch.reset();
    w.loop.restart();
    w.loop.run_for(50ms);
    CHECK(w.names.empty());
}

TEST_CASE("what is no directory cannot be watched") {
    const testing::temporary_directory place;
    const auto gone = open_directory_watch(place.path() / "gone");
    REQUIRE_FALSE(gone);
    CHECK(gone.error().code == errc::refused);
    std::ofstream(place.path() / "file").close();
    CHECK_FALSE(open_directory_watch(place.path() / "file"));
}
