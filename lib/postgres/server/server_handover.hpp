// The planned stop of a primary (R38), and the end of its remaining processes.
#pragma once

#include "postgres/format/controldata.hpp"
#include "postgres/server/server_shutdown.hpp"
#include "postgres/server/server_watch.hpp"
#include "process/pidfd.hpp"

namespace repld::postgres {

class watched_stop {
public:
    watched_stop(server_base& server, death_watch& death) : server_(server), death_(death) {}

    // local_server::stop_watched() and seal().
    task<result<stop_report>> run(shutdown_deadline& deadline);
    task<result<void>> seal(boot_time deadline);
    // The remaining processes of a sealed server are being ended.
    [[nodiscard]] bool ending() const { return ending_; }

private:
    task<result<stored_control>> await_checkpoint(const process::process_watch& postmaster,
                                                  pid_t pid, shutdown_deadline& deadline);
    task<result<stop_report>> report_stopped(boot_time deadline);
    task<void> end_the_rest(boot_time deadline);

    server_base& server_;
    death_watch& death_;
    process_life postmaster_{};  // told to stop by run()
    bool ending_ = false;
};

}  // namespace repld::postgres
