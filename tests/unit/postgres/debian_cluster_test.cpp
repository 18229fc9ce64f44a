#include "postgres/format/debian_cluster.hpp"

#include <cstring>
#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "platform/files.hpp"
#include "postgres/format/controldata.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

void write_file(const fs::path& file, const std::string& text) {
    fs::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << text;
}

std::string found(const testing::temporary_directory& root, const char* instance) {
    const auto where = debian_data_directory(instance, root.path());
    if (!where) return std::string(to_string(where.error().code));
    return where->string();
}

}  // namespace

TEST_CASE("the data directory of a Debian cluster is what its postgresql.conf says last") {
    const testing::temporary_directory root;
    const fs::path folder = root.path() / "etc/postgresql/15/main";
    write_file(folder / "postgresql.conf",
               "#data_directory = '/wrong'\n"
               "data_directory = '/var/lib/postgresql/15/main'\t\t# use data in another directory\n"
               "include_dir = 'conf.d'\ninclude_if_exists = 'not_there.conf'\n");
    CHECK(found(root, "15-main") == "/var/lib/postgresql/15/main");
    write_file(folder / "conf.d/20-data.conf", "data_directory '/srv/it''s here'\n");
    write_file(folder / "conf.d/10-data.conf", "data_directory = /srv/other\n");
    write_file(folder / "conf.d/.hidden.conf", "data_directory = '/wrong'\n");
    write_file(folder / "conf.d/30-data.conf.dpkg-old", "data_directory = '/wrong'\n");
    CHECK(found(root, "15-main") == "/srv/it's here");
    write_file(folder / "more.conf", "data_directory = '/srv/more'\n");
    write_file(folder / "conf.d/20-data.conf", "include '../more.conf'\n");
    CHECK(found(root, "15-main") == "/srv/more");
}

TEST_CASE("a Debian cluster without data_directory, and names with dashes") {
    const testing::temporary_directory root;
    const fs::path folder = root.path() / "etc/postgresql/15/my-own-db";
    write_file(folder / "postgresql.conf", "port = 5433\n");
    CHECK(found(root, "15-my-own-db") == "corrupt");
    write_file(folder / "PG_VERSION", "15\n");
    CHECK(found(root, "15-my-own-db") == folder.string());
    fs::create_symlink("/srv/data", folder / "pgdata");
    CHECK(found(root, "15-my-own-db") == (folder / "pgdata").string());
    write_file(folder / "postgresql.conf", "data_directory = 'relative/path'\n");
    CHECK(found(root, "15-my-own-db") == "corrupt");
}

TEST_CASE("what is no Debian cluster is refused") {
    const testing::temporary_directory root;
    const fs::path folder = root.path() / "etc/postgresql/15/main";
    for (const char* name : {"", "15", "-main", "15-", "15-../main", "main/15-x"})
        CHECK(found(root, name) == "usage");
    CHECK(found(root, "15-main") == "refused");
    fs::create_directories(folder);
    CHECK(found(root, "15-main") == "io");
    write_file(folder / "postgresql.conf", "data_directory = '/data'\ninclude 'postgresql.conf'\n");
    CHECK(found(root, "15-main") == "corrupt");
    write_file(folder / "postgresql.conf", "data_directory = '/data'\ninclude 'gone.conf'\n");
    CHECK(found(root, "15-main") == "io");
}

TEST_CASE("the system identifier is read from the control file") {
    const testing::temporary_directory data;
    const fs::path file = data.path() / "global/pg_control";
    const auto code = [&] { return stored_system_identifier(data.path()).error().code; };
    CHECK(code() == errc::io);
    const std::uint64_t identifier = 7300000000000000123ULL;
    const std::uint32_t version = 1300;
    std::string bytes(12, '\0');
    std::memcpy(bytes.data(), &identifier, sizeof identifier);
    write_file(file, bytes);
    CHECK(code() == errc::corrupt);
    std::memcpy(bytes.data() + 8, &version, sizeof version);
    write_file(file, bytes.substr(0, 11));
    CHECK(code() == errc::corrupt);
    write_file(file, bytes + std::string(8180, '\0'));
    REQUIRE(stored_system_identifier(data.path()).has_value());
    CHECK(*stored_system_identifier(data.path()) == identifier);
}

TEST_CASE("only a start.conf that repld has disabled is enabled again") {
    const testing::temporary_directory root;
    const fs::path file = root.path() / "start.conf";
    const auto text = [&file] { return platform::read_file(file, 1024).value_or("unreadable"); };
    CHECK(disable_debian_autostart(root.path()).has_value());
    CHECK_FALSE(fs::exists(file));

    write_file(file, "# auto: at boot\n\nauto\n");
    REQUIRE(disable_debian_autostart(root.path()).has_value());
    CHECK(text().starts_with("# auto: at boot\n\nmanual #"));
    REQUIRE(restore_debian_autostart(root.path()).has_value());
    CHECK(text() == "# auto: at boot\n\nauto\n");

    write_file(file, "manual\n");
    REQUIRE(disable_debian_autostart(root.path()).has_value());
    REQUIRE(restore_debian_autostart(root.path()).has_value());
    CHECK(text() == "manual\n");
}
