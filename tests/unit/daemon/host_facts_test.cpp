#include "server/inspect/host_facts.hpp"

#include <unistd.h>

#include <fstream>

#include "api/codec.hpp"
#include "catch.hpp"

using namespace repld;
namespace fs = std::filesystem;

namespace {

// A host in a folder: files are written below it.
class small_host {
public:
    small_host() {
        char name[] = "/tmp/host_factsXXXXXX";
        root_ = mkdtemp(name);
        q.root = root_;
        q.data_directory = root_ / "data";
        q.bin_directory = root_ / "bin";
        q.state_directory = root_;
        write("data/PG_VERSION", "15\n");
        fs::create_directories(root_ / "run/systemd/system");
    }
    ~small_host() {
        std::error_code ec;
        fs::remove_all(root_, ec);
    }
    small_host(const small_host&) = delete;
    small_host& operator=(const small_host&) = delete;
    void write(const std::string& path, const std::string& text) const {
        fs::create_directories((root_ / path).parent_path());
        std::ofstream(root_ / path) << text;
    }
    [[nodiscard]] json facts() const { return api::encode(inspect_host(q)); }
    [[nodiscard]] json units() const { return facts()["units"]; }
    [[nodiscard]] fs::path root() const { return root_; }
    host_question q;

private:
    fs::path root_;
};

}  // namespace

TEST_CASE("a host without units of PostgreSQL has none") {
    small_host h;
    const json units = h.units();
    CHECK(units["systemd"] == true);
    CHECK(units["server"] == "");
    CHECK(units["start_check"] == false);
    CHECK(units["repld"] == false);
    h.write("lib/systemd/system/repld.service", "[Service]\n");
    CHECK(h.units()["repld"] == true);
}

TEST_CASE("Debian's unit is found by its cluster, and the drop-in in either of its folders") {
    for (const char* folder : {"postgresql@.service.d", "postgresql@15-main.service.d"}) {
        small_host h;
        h.write("etc/postgresql/15/main/postgresql.conf",
                "data_directory = '" + h.q.data_directory.string() + "'\n");
        CHECK(h.units()["server"] == "");  // there is a cluster, and no unit
        h.write("lib/systemd/system/postgresql@.service", "[Service]\n");
        CHECK(h.units()["server"] == "postgresql@15-main.service");
        CHECK(h.units()["start_check"] == false);
        h.write(std::string("etc/systemd/system/") + folder + "/repld.conf",
                "[Service]\nExecStartPre=+/usr/bin/replctl node start-check\n");
        CHECK(h.units()["start_check"] == true);
        h.q.data_directory = h.root() / "another";
        CHECK(h.units()["server"] == "");
    }
}

TEST_CASE("PGDG's unit is this server's when it names the data directory") {
    small_host h;
    h.write("usr/lib/systemd/system/postgresql-15.service", "Environment=PGDATA=/elsewhere\n");
    CHECK(h.units()["server"] == "");
    h.write("etc/systemd/system/postgresql-15.service.d/data.conf",
            "Environment=PGDATA=" + h.q.data_directory.string() + "\n");
    CHECK(h.units()["server"] == "postgresql-15.service");
}

TEST_CASE("Red Hat's own unit has no number") {
    small_host h;
    h.write("usr/lib/systemd/system/postgresql.service",
            "Environment=PGDATA=" + h.q.data_directory.string() + "\n");
    CHECK(h.units()["server"] == "postgresql.service");
}

TEST_CASE("the unit that the start command names counts") {
    small_host h;
    h.q.service = {{"start", "sudo systemctl start pg@a"}};
    h.write("etc/systemd/system/pg@.service", "ExecStartPre=replctl node start-check\n");
    CHECK(h.units()["server"] == "pg@a.service");
    CHECK(h.units()["start_check"] == true);
}

TEST_CASE("missing programs are named") {
    small_host h;
    CHECK(h.facts()["missing_programs"].size() == 6);
    h.write("bin/pg_ctl", "#!/bin/sh\n");
    CHECK(h.facts()["missing_programs"].size() == 6);  // not executable
    fs::permissions(h.root() / "bin/pg_ctl", fs::perms::owner_all);
    CHECK(h.facts()["missing_programs"].size() == 5);
    CHECK(h.facts()["free"]["data"].is_number());
    CHECK(h.facts()["mount_point"] == false);
}

TEST_CASE("service commands: sudo is asked and nothing is run") {
    small_host h;
    const fs::path sudo = h.root() / "bin/sudo";
    const fs::path ran = h.root() / "ran";
    // As sudo -n -l does: the command is judged, never run.
    h.write("bin/sudo", "#!/bin/sh\nprintf '%s\\n' \"$*\" >> " + ran.string() +
                            "\n[ \"$1 $2\" = \"-n -l\" ] && [ \"$4\" = start ]\n");
    fs::permissions(sudo, fs::perms::owner_all);
    h.q.service = {{"start", sudo.string() + " systemctl start pg"},
                   {"stop", sudo.string() + " -n systemctl stop pg"},
                   {"reload", "kill -HUP $(cat pid)"},
                   {"restart", "/no/such/program now"},
                   {"promote", "true"}};
    asio::io_context loop;
    json found;
    asio::co_spawn(
        loop,
        [](json& into, host_question q) -> task<void> {
            const auto all = co_await test_service_commands(std::move(q), std::chrono::seconds(10));
            into = api::encode(all);
        }(found, h.q),
        asio::detached);
    loop.run();
    REQUIRE(found.size() == 5);
    CHECK(found[0]["ok"] == true);
    CHECK(found[1]["ok"] == false);
    CHECK(found[2]["finding"] == "shell command, not tested");
    CHECK(found[3]["ok"] == false);
    CHECK(found[4]["ok"] == true);
    std::ifstream lines(ran);
    for (std::string line; std::getline(lines, line);) CHECK(line.rfind("-n -l systemctl", 0) == 0);
}

TEST_CASE("programs that manage servers too are found by their processes") {
    small_host h;
    CHECK(h.facts()["managers"].empty());
    h.write("proc/12/comm", "repmgrd\n");
    h.write("proc/13/comm", "repmgrd\n");
    h.write("proc/14/comm", "postgres\n");
    CHECK(h.facts()["managers"] == json::array({"repmgrd"}));
}
