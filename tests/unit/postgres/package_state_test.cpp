#include "postgres/server/control/package_state.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <fstream>
#include <string>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"

using namespace repld;
using postgres::package_state;

namespace {

struct packaged_host {
    testing::temporary_directory root{};

    void write(const std::string& name, const std::string& text) const {
        std::filesystem::create_directories((root.path() / name).parent_path());
        std::ofstream(root.path() / name) << text;
    }
    [[nodiscard]] package_state state(const char* bin = "/usr/lib/postgresql/15/bin") const {
        return postgres::server_package_state(bin, root.path());
    }
    // The state while this process holds that lock, as dpkg and rpm do.
    [[nodiscard]] package_state state_with_lock(const std::string& name, const char* bin) const {
        write(name, "");
        const int file = ::open((root.path() / name).c_str(), O_RDWR | O_CLOEXEC);
        REQUIRE(::lockf(file, F_LOCK, 0) == 0);
        const package_state found = state(bin);
        ::close(file);
        return found;
    }
};

std::string dpkg_stanza(const std::string& package, const std::string& state) {
    return "Package: " + package + "\nStatus: install ok " + state + "\nPriority: optional\n\n";
}

}  // namespace

TEST_CASE("package state: dpkg's journal overrides its status file") {
    const packaged_host host;
    CHECK(host.state() == package_state::settled);
    host.write("var/lib/dpkg/status", dpkg_stanza("postgresql-15-repack", "unpacked") +
                                          dpkg_stanza("postgresql-15", "installed"));
    CHECK(host.state_with_lock("var/lib/dpkg/lock", "/usr/lib/postgresql/15/bin") ==
          package_state::settled);

    host.write("var/lib/dpkg/updates/0000", dpkg_stanza("postgresql-15", "half-configured"));
    host.write("var/lib/dpkg/updates/0001", dpkg_stanza("libpq5", "installed"));
    host.write("var/lib/dpkg/updates/tmp.i", dpkg_stanza("postgresql-15", "installed"));
    CHECK(host.state_with_lock("var/lib/dpkg/lock-frontend", "/usr/lib/postgresql/15/bin/") ==
          package_state::being_replaced);
    CHECK(host.state() == package_state::interrupted);
    CHECK(host.state("/usr/lib/postgresql/17/bin") == package_state::settled);
    CHECK(host.state("/opt/postgresql/15/bin") == package_state::settled);

    host.write("var/lib/dpkg/updates/0002", dpkg_stanza("postgresql-15", "triggers-pending"));
    CHECK(host.state() == package_state::settled);
}

TEST_CASE("package state: rpm is unpacking the server") {
    const packaged_host host;
    const char* bin = "/usr/pgsql-15/bin";
    host.write("usr/pgsql-15/bin/postgres", "");
    CHECK(host.state_with_lock("var/lib/rpm/.rpm.lock", bin) == package_state::settled);
    host.write("usr/pgsql-15/bin/postgres;65f3a1c2", "");
    CHECK(host.state_with_lock("var/lib/rpm/.rpm.lock", bin) == package_state::being_replaced);
    CHECK(host.state(bin) == package_state::interrupted);
}
