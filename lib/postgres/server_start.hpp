// Starts the server and waits until it answers. For a standby it also removes some obstacles to a
// start.
#pragma once

#include <functional>
#include <string>

#include "postgres/controldata.hpp"
#include "postgres/server_archive.hpp"
#include "postgres/server_handover.hpp"
#include "postgres/server_link.hpp"
#include "postgres/server_mark.hpp"

namespace repld::postgres {

class server_starter {
public:
    server_starter(server_base& server, kept_link& link, mark_keeper& mark,
                   const watched_stop& stopping, archive_rest& archive)
        : server_(server), link_(link), mark_(mark), stopping_(stopping), archive_(archive) {}

    // `prepare_files` makes the files say which role the server gets. Errors: those of
    // local_server::start_as_standby(); configuration (data of another major version).
    task<result<void>> start(std::function<result<void>()> prepare_files, duration limit);
    // If the start fails, tries again with higher limits or without restore_command.
    task<result<void>> start_standby(std::function<result<void>()> prepare_files, duration limit);
    // The next start is the second half of a restart.
    void start_by_restart() { restarts_ = true; }
    task<void> learn_versions();

private:
    task<result<void>> wait_until_up(duration limit);
    // server_fits.cpp. Errors: configuration (another major version), refused (another cluster's
    // data).
    task<result<void>> check_fits(duration limit);
    // Switches to the programs of the data's version, if this host has them.
    task<void> fit_programs(duration limit);
    // One start; two if restore_command hangs. `foreign`: see foreign_timeline().
    task<result<void>> try_standby(std::function<result<void>()> prepare_files, timeline_id foreign,
                                   duration limit);
    // server_limits.cpp. True: some were raised.
    task<result<bool>> raise_limits_after_failure(duration limit);
    // server_archive.cpp. Precondition of the second: nothing of the server runs.
    task<result<void>> end_failed_start();
    task<result<void>> start_without_archive(std::function<result<void>()> prepare_files,
                                             duration limit, std::string why);
    // One that recovery would take for the newest; 0: none. Otherwise the server would replay the
    // archive's WAL of that timeline, or wait for an upstream that has it.
    task<timeline_id> foreign_timeline(duration limit);
    // The archive has led the server to a timeline of another history, which keeps it from
    // starting.
    task<bool> led_astray(control_data control, duration limit);

    server_base& server_;
    kept_link& link_;
    mark_keeper& mark_;
    const watched_stop& stopping_;
    archive_rest& archive_;
    int programs_ = 0;            // their major version; 0: not known yet
    bool archive_hangs_ = false;  // at the last start
    bool restarts_ = false;
};

}  // namespace repld::postgres
