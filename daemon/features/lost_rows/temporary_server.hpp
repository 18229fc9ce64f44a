// PostgreSQL as a hot standby on the diverged data directory, for repld alone. It has no TCP
// port, no upstream, no archive and no preloaded libraries, and keeps all WAL.
#pragma once

#include <memory>
#include <string>

#include "node/host.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/server_controller.hpp"

namespace repld::lost {

class temporary_server {
public:
    temporary_server(postgres::server_controller& server, host_service& host)
        : server_(server), host_(host) {}
    // A daemon that exits in the middle asks it to shut down, and leaves the files to the next one.
    ~temporary_server();
    temporary_server(const temporary_server&) = delete;
    temporary_server& operator=(const temporary_server&) = delete;

    // Stops the ordinary server and starts this one. Returns a superuser's login when the WAL is
    // replayed up to `needed`. Call remove() afterwards, whatever the outcome. Errors: io,
    // timed_out, and those of stopping and starting the ordinary server.
    task<result<postgres::conninfo>> start(wal_position needed, int major_version,
                                           boot_time deadline);

    // Stops it, also if an earlier daemon started it, and removes its traces. Returns at once if
    // there are known to be none. Errors: io, timed_out.
    task<result<void>> remove();

private:
    task<result<void>> stop_ordinary_server();
    task<result<void>> await_replay(std::string login, lsn needed, boot_time deadline);
    task<result<void>> stop();

    postgres::server_controller& server_;
    host_service& host_;
    bool may_exist_ = true;
    std::weak_ptr<bool> removal_;  // held by the call of remove() that is in progress
};

}  // namespace repld::lost
