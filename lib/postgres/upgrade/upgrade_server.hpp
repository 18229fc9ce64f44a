// Servers that run only for a major upgrade: those that pg_upgrade starts, and repld's own around
// it. They listen on a socket that only this user can reach, and start no background worker.
#pragma once

#include <filesystem>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/upgrade_home.hpp"

namespace repld::postgres {

// Server options under which nothing writes by itself, archives or waits for a standby. Pure.
[[nodiscard]] std::string isolation_options(const server_home& home);
// PGOPTIONS that override the settings of roles and databases that would break a dump or its
// restore. `old_version`: the major version of the data that has those settings. Pure.
[[nodiscard]] std::string upgrade_session_options(int old_version);

struct private_server {
    std::filesystem::path programs{};
    server_home home{};
    std::filesystem::path sockets{};
    std::string owner{};
    // Holds the server's log and the pg_hba.conf that lets the owner in (upgrade_hba). Also the
    // working directory of pg_ctl, by which a later daemon finds it.
    std::filesystem::path new_data{};
    disk_runner disk{};
    int old_version = 0;

    [[nodiscard]] std::string conninfo(const std::string& database) const;
};

// Starts it as pg_upgrade would: in binary upgrade mode, without autovacuum, TLS or authentication.
// Errors of these three: io (the detail has the server's last messages), timed_out.
[[nodiscard]] task<result<void>> start_for_upgrade(private_server server, std::string more_options);
// Starts it with its own pg_hba.conf and TLS files. `arguments` are quoted for a shell.
[[nodiscard]] task<result<void>> start_as_configured(private_server server, std::string arguments);
// A clean shutdown.
[[nodiscard]] task<result<void>> stop_private(private_server server);

}  // namespace repld::postgres
