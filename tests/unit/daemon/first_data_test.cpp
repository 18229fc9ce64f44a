// Restored data as the first ones of a new cluster, on real folders and without a server.
#include "operations/restore/first_data.hpp"

#include "catch.hpp"
#include "postgres/format/member_mark.hpp"
#include "restored_pair.hpp"

using namespace repld;
using namespace repld::testing;

namespace fs = std::filesystem;

namespace {

constexpr const char* own_archive = "cp %p /mnt/second/%f";

// The restored data of a primary that archived, and had standbys.
void configure_restored(const fs::path& data) {
    lay_down(data / "PG_VERSION", "15\n");
    lay_down(data / "postgresql.conf", "port = 2\n");
    lay_down(data / "postgresql.auto.conf",
             "archive_command = 'cp %p /mnt/first/%f'\n"
             "synchronous_standby_names = 'n2'\nrecovery_target_name = 'x'\n");
    lay_down(data / "postmaster.opts", "/other/postgres \"-D\" \"/other\"\n");
    lay_down(data / postgres::mark_name, "another cluster's");
}

std::string set_to(const fs::path& data, const char* name) {
    const auto value = postgres::read_auto_setting(data, name);
    REQUIRE(value.has_value());
    return value->value_or("(not set)");
}

}  // namespace

TEST_CASE("new cluster: nothing in its first data leads to the other one") {
    const restored_pair pair(false, false);
    const datadir_swap& x = pair.x;
    configure_restored(x.staged);
    REQUIRE(keep_configuration({x.staged.parent_path()}));
    const bool vacant = GENERATE(false, true);
    CAPTURE(vacant);
    lay_down(x.live / "postgresql.conf", "port = 1\n");
    if (vacant) {
        fs::remove_all(x.live);
        fs::create_directory(x.live);
    }
    // Twice: the first attempt may have been interrupted.
    REQUIRE(make_first(x, own_archive));
    REQUIRE(make_first(x, own_archive));
    CHECK(said_in(x.staged / "postgresql.conf") == (vacant ? "port = 2\n" : "port = 1\n"));
    CHECK(set_to(x.staged, "archive_mode") == "on");
    CHECK(set_to(x.staged, "archive_command") == own_archive);
    for (const char* name : {"restore_command", "archive_cleanup_command", "primary_conninfo"})
        CHECK(set_to(x.staged, name).empty());
    CHECK(set_to(x.staged, "recovery_target_name") == "(not set)");
    // No commit waits for a standby of the other cluster.
    CHECK(set_to(x.staged, "synchronous_standby_names") == (vacant ? "" : "(not set)"));
    CHECK_FALSE(fs::exists(x.staged / postgres::mark_name));
    CHECK_FALSE(fs::exists(x.staged / "postmaster.opts"));
    CHECK(fs::exists(x.staged / "standby.signal"));
}

TEST_CASE("new cluster: it does not archive before it has an archive") {
    const auto settings = first_data_settings("", 14);
    CHECK(settings.at("archive_mode") == std::string("off"));
    CHECK(settings.at("archive_command") == std::string());
    // A server of 14 does not start with it.
    CHECK_FALSE(settings.contains("archive_library"));
    CHECK(first_data_settings("", 15).contains("archive_library"));
}

TEST_CASE("new cluster: its tablespaces do not go with the files of the restore") {
    const restored_pair pair(false, false);
    const fs::path own = pair.x.live;
    const staging_dir place{pair.x.staged.parent_path()};
    lay_down(place.tablespaces() / "slow/PG_15_202209061/5/1", "row");
    fs::create_directory(own / "pg_tblspc");
    fs::create_directory_symlink(place.tablespaces() / "slow", own / "pg_tblspc/16384");
    const fs::path settled = home_of_tablespaces(own) / "slow";
    REQUIRE(relocate_tablespaces(own, place));
    CHECK(fs::read_symlink(own / "pg_tblspc/16384") == settled);
    CHECK(said_in(own / "pg_tblspc/16384/PG_15_202209061/5/1") == "row");
    // The host died before the link was changed.
    fs::remove(own / "pg_tblspc/16384");
    fs::create_directory_symlink(place.tablespaces() / "slow", own / "pg_tblspc/16384");
    REQUIRE(relocate_tablespaces(own, place));
    CHECK(said_in(own / "pg_tblspc/16384/PG_15_202209061/5/1") == "row");
}

TEST_CASE("new cluster: tablespaces are found however the backup tool has written their path") {
    const restored_pair pair(false, false);
    const fs::path own = pair.x.live;
    const staging_dir place{pair.x.staged.parent_path()};
    lay_down(place.tablespaces() / "slow/deep/PG_15_202209061/5/1", "row");
    fs::create_directory(own / "pg_tblspc");
    const fs::path another_way = pair.root.path() / "way";
    fs::create_directory_symlink(pair.root.path(), another_way);
    const fs::path by_link = another_way / fs::relative(place.tablespaces(), pair.root.path());
    const std::vector<std::string> paths{by_link.string() + "/slow/deep",
                                         place.tablespaces().string() + "/slow/deep/",
                                         "../../tablespaces/slow/deep"};
    const std::size_t written = GENERATE(0U, 1U, 2U);
    CAPTURE(paths.at(written));
    fs::create_directory_symlink(paths.at(written), own / "pg_tblspc/16384");
    REQUIRE(relocate_tablespaces(own, place));
    fs::remove_all(place.root);
    CHECK(said_in(own / "pg_tblspc/16384/PG_15_202209061/5/1") == "row");
}

TEST_CASE("new cluster: a tablespace that would go with the files of the restore is refused") {
    const restored_pair pair(false, false);
    const staging_dir place{pair.x.staged.parent_path()};
    lay_down(place.tablespaces() / "slow/PG_15_202209061/5/1", "row");
    lay_down(place.root / "beside/PG_15_202209061/5/1", "row");
    const fs::path link = pair.x.staged / "pg_tblspc/16384";
    fs::create_directory(link.parent_path());
    fs::create_directory_symlink(place.tablespaces() / "slow", link);
    CHECK(plan_first(pair.x.live, pair.x.staged).has_value());
    for (const fs::path& wrong : {place.tablespaces(), place.root / "beside"}) {
        fs::remove(link);
        fs::create_directory_symlink(wrong, link);
        const auto planned = plan_first(pair.x.live, pair.x.staged);
        REQUIRE_FALSE(planned.has_value());
        CHECK(planned.error().message.find("16384") != std::string::npos);
    }
}

TEST_CASE("new cluster: a missing data directory is made") {
    const restored_pair pair(false, false);
    fs::remove_all(pair.x.live);
    const auto planned = plan_first(pair.x.live, pair.x.staged);
    REQUIRE(planned.has_value());
    CHECK(fs::is_empty(pair.x.live));
    REQUIRE(install(*planned));
    CHECK(pair.has_new(pair.x.live));
}
