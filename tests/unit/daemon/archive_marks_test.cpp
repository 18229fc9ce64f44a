#include "features/archive/archive_marks.hpp"

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/archive/archive_status.hpp"

using namespace repld;
using postgres::archive_state;

namespace {

struct server_with_wal {
    testing::temporary_directory root{};
    std::filesystem::path data = root.path() / "data";
    std::filesystem::path state = root.path() / "state";
    server_with_wal() {
        std::filesystem::create_directories(data / "pg_wal" / "archive_status");
        std::filesystem::create_directory(state);
    }
    void put(const std::string& name) const {
        std::ofstream(data / "pg_wal" / name).flush();
        REQUIRE(postgres::set_archive_state(data, name, archive_state::ready));
    }
    [[nodiscard]] archive_state of(const std::string& name) const {
        return postgres::archive_state_of(data, name);
    }
};

}  // namespace

TEST_CASE("a mark that was taken from the archiver comes back after a crash") {
    const server_with_wal server;
    const std::string taken = "000000070000000000000011";
    const std::string archived = "000000070000000000000012";
    const std::string history = "00000006.history";
    for (const std::string& name : {taken, archived, history}) server.put(name);
    const archive_marks marks(server.data, server.state);
    for (const std::string& name : {taken, archived, history}) {
        REQUIRE(marks.set(name, archive_state::open));
        CHECK(server.of(name) == archive_state::open);
    }
    REQUIRE(marks.set(archived, archive_state::done));

    // The daemon has ended. A promotion counts files without a mark as another server's.
    const bool promoted = GENERATE(false, true);
    if (promoted) REQUIRE(postgres::set_archive_state(server.data, taken, archive_state::done));
    const archive_marks later(server.data, server.state);
    REQUIRE(later.give_back());
    CHECK(server.of(taken) == archive_state::ready);
    CHECK(server.of(archived) == archive_state::done);
    CHECK(server.of(history) == archive_state::open);  // offered in an order of its own

    REQUIRE(later.set(taken, archive_state::done));
    REQUIRE(later.give_back());
    CHECK(server.of(taken) == archive_state::done);
}

TEST_CASE("a file that was removed meanwhile gets no mark") {
    const server_with_wal server;
    const std::string name = "000000070000000000000011";
    server.put(name);
    const archive_marks marks(server.data, server.state);
    REQUIRE(marks.set(name, archive_state::open));
    std::filesystem::remove(server.data / "pg_wal" / name);
    REQUIRE(marks.give_back());
    CHECK(server.of(name) == archive_state::open);
}
