// The folders of two major versions on one host, without a server.
#include "postgres/upgrade/upgrade_home.hpp"

#include <sys/stat.h>

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/upgrade/old_data.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

namespace fs = std::filesystem;

void put_file(const fs::path& file, const std::string& text) {
    fs::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << text;
}

std::string text_in(const fs::path& file) {
    std::ifstream in(file, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

// Debian's folders below a temporary one.
struct debian_homes {
    testing::temporary_directory root{};
    server_home before{root.path() / "lib/postgresql/15/main",
                       root.path() / "etc/postgresql/15/main"};
    server_home now{root.path() / "lib/postgresql/17/main", root.path() / "etc/postgresql/17/main"};
    renamed_texts names = texts_of_move(before, now, 15, 17);

    debian_homes() {
        put_file(before.data / "PG_VERSION", "15");
        put_file(before.data / "postgresql.auto.conf", "");
        put_file(before.configuration / "postgresql.conf",
                 "data_directory = '" + before.data.string() +
                     "'  # use data in another directory\n" + "hba_file = '" +
                     before.configuration.string() + "/pg_hba.conf'\n" +
                     "external_pid_file = '/var/run/postgresql/15-main.pid'\n"
                     "cluster_name = '15/main'\nport = 5433\ninclude_dir = 'conf.d'\n");
        put_file(before.configuration / "conf.d" / "own.conf", "work_mem = '15MB'\n");
        put_file(before.configuration / "start.conf", "auto\n");
        fs::permissions(before.configuration / "start.conf", fs::perms(0640));
    }
};

}  // namespace

TEST_CASE("upgrade home: the configuration is copied, with the new version's paths") {
    const debian_homes h;
    REQUIRE(check_home(h.before, h.now).has_value());
    REQUIRE(copy_configuration(h.before, h.now, h.names).has_value());
    const std::string text = text_in(h.now.configuration / "postgresql.conf");
    CHECK(text.find("data_directory = '" + h.now.data.string() + "'") != std::string::npos);
    CHECK(text.find(h.now.configuration.string() + "/pg_hba.conf") != std::string::npos);
    CHECK(text.find("/var/run/postgresql/17-main.pid") != std::string::npos);
    CHECK(text.find("cluster_name = '17/main'") != std::string::npos);
    CHECK(text_in(h.now.configuration / "conf.d" / "own.conf") == "work_mem = '15MB'\n");
    struct stat seen {};
    REQUIRE(::stat((h.now.configuration / "start.conf").c_str(), &seen) == 0);
    CHECK((seen.st_mode & 07777) == 0640);
    // That of before is whole.
    CHECK(text_in(h.before.configuration / "postgresql.conf").find("15-main") != std::string::npos);

    SECTION("what is there already is not touched") {
        put_file(h.now.configuration / "postgresql.conf", "mine");
        REQUIRE(copy_configuration(h.before, h.now, h.names).has_value());
        CHECK(text_in(h.now.configuration / "postgresql.conf") == "mine");
    }
    SECTION("and it fits, since it was made for this") {
        CHECK(check_home(h.before, h.now).has_value());
    }
    SECTION("nothing is left of it after a failure") {
        put_file(h.now.configuration.string() + ".repld-new/postgresql.conf", "half");
        REQUIRE(drop_configuration(h.now).has_value());
        CHECK(fs::is_empty(h.now.configuration.parent_path()));
    }
}

TEST_CASE("upgrade home: the copy goes without settings that the new version does not know") {
    const debian_homes h;
    const fs::path own = h.before.configuration / "conf.d" / "own.conf";
    put_file(own, "work_mem = '15MB'\nold_snapshot_threshold = 1h\n");
    // In the data directory, which is not copied here.
    const fs::path automatic = h.before.data / "postgresql.auto.conf";
    const std::vector<unknown_setting> unknown{{"old_snapshot_threshold", own, 2},
                                               {"old_snapshot_threshold", automatic, 1}};
    REQUIRE(copy_configuration(h.before, h.now, h.names, unknown).has_value());
    const std::string copy = text_in(h.now.configuration / "conf.d" / "own.conf");
    CHECK(copy.starts_with("work_mem = '15MB'\n# "));
    CHECK(copy.find("\nold_snapshot") == std::string::npos);
    CHECK(text_in(own).find("\nold_snapshot_threshold = 1h") != std::string::npos);
}

TEST_CASE("upgrade home: a server that the package has made is not taken for the owner's wish") {
    const debian_homes h;
    put_file(h.now.configuration / "postgresql.conf",
             "data_directory = '" + h.now.data.string() + "'\nport = 5434\n");
    const auto port = check_home(h.before, h.now);
    REQUIRE_FALSE(port.has_value());
    CHECK(port.error().message.find("port = 5434") != std::string::npos);
    put_file(h.now.configuration / "postgresql.conf",
             "data_directory = '" + h.now.data.string() + "'\nport = 5433\n");
    CHECK(check_home(h.before, h.now).has_value());
    put_file(h.now.data / "PG_VERSION", "17");
    CHECK_FALSE(check_home(h.before, h.now).has_value());
}

TEST_CASE("upgrade home: nobody is told to drop a configuration that names the present data") {
    const debian_homes h;
    fs::create_directories(h.now.configuration);
    for (const char* port : {"5433", "5434"}) {
        put_file(h.now.configuration / "postgresql.conf",
                 "data_directory = '" + h.before.data.string() + "'\nport = " + port + "\n");
        const auto fits = check_home(h.before, h.now);
        REQUIRE_FALSE(fits.has_value());
        CHECK(fits.error().hint.find("Do not run pg_dropcluster") != std::string::npos);
        CHECK(fits.error().hint.find(h.now.data.string()) != std::string::npos);
    }
}

TEST_CASE("upgrade home: a standby's data go there, with the clone that has grown beside them") {
    const debian_homes h;
    put_file(h.before.data.string() + ".repld-clone/PG_VERSION", "17");
    put_file(h.now.data.string() + ".repld-clone/half", "");  // of an earlier attempt
    for (int twice = 0; twice < 2; ++twice) {
        REQUIRE(move_home(h.before, h.now).has_value());
        CHECK(text_in(h.now.data / "PG_VERSION") == "15");
        CHECK(text_in(h.now.data.string() + ".repld-clone/PG_VERSION") == "17");
        CHECK_FALSE(fs::exists(h.before.data));
        CHECK_FALSE(fs::exists(h.now.data.string() + ".repld-clone/half"));
    }
}

TEST_CASE("upgrade home: only whole names are renamed") {
    const renamed_texts names{{"/srv/15/main", "/srv/17/main"}, {"/srv/15", "/srv/none"}};
    CHECK(rename_texts("'/srv/15/main' /srv/15/main/x", names) == "'/srv/17/main' /srv/17/main/x");
    CHECK(rename_texts("/srv/15/main2 /srv/15/main-old", names) ==
          "/srv/none/main2 /srv/none/main-old");
    CHECK(rename_texts("/srv/150", names) == "/srv/150");
}

TEST_CASE("old data: only this node's own, of an earlier version, are removed") {
    const testing::temporary_directory root;
    const fs::path data = root.path() / "main";
    const fs::path space = root.path() / "space";
    const mark_owner owner{"shop", 42, 1, 7};
    const auto make = [&](const std::string& name, const char* version, nonce identity) {
        put_file(root.path() / name / "PG_VERSION", version);
        put_file(root.path() / name / "base" / "1", "");
        member_mark mark;
        mark.owner = {"shop", 41, 1, identity};
        REQUIRE(write_mark(root.path() / name, mark).has_value());
        return root.path() / name;
    };
    make("main", "17", 7);
    const fs::path old = make("main.repld-old-pg15", "15", 7);
    const fs::path clone = make("main.repld-old-1", "17", 7);
    const fs::path other = make("main.repld-old-2", "15", 8);
    const fs::path beside = make("second.repld-old-pg15", "15", 7);
    put_file(space / "PG_15_202209061" / "1", "");
    put_file(space / "PG_17_202406281" / "1", "");
    fs::create_directories(old / "pg_tblspc");
    fs::create_directory_symlink(space, old / "pg_tblspc" / "16400");

    const auto found = find_old_data({data, root.path() / "gone" / "main"}, 17, owner);
    REQUIRE(found.has_value());
    REQUIRE(found->size() == 1);
    CHECK(found->front() == old_data{old, 15});
    REQUIRE(remove_old_data(found->front()).has_value());
    CHECK_FALSE(fs::exists(old));
    CHECK_FALSE(fs::exists(space / "PG_15_202209061"));
    CHECK(fs::exists(space / "PG_17_202406281"));
    for (const fs::path& kept : {data, clone, other, beside})
        CHECK(fs::exists(kept / "base" / "1"));
}
