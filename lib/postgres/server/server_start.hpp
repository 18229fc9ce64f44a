// Starts the server and waits until it answers. For a standby it also removes some obstacles to a
// start.
#pragma once

#include <functional>
#include <string>

#include "postgres/format/controldata.hpp"
#include "postgres/server/server_archive.hpp"
#include "postgres/server/server_link.hpp"
#include "postgres/server/server_mark.hpp"
#include "postgres/server/server_shutdown.hpp"
#include "postgres/server/start_gate.hpp"
#include "postgres/server/torn_record.hpp"

namespace repld::postgres {

class server_starter {
public:
    server_starter(server_base& server, kept_link& link, mark_keeper& mark,
                   const watched_stop& stopping, archive_bypass& archive, torn_record_watch& torn)
        : server_(server),
          link_(link),
          mark_(mark),
          stopping_(stopping),
          archive_(archive),
          torn_(torn) {}

    // `prepare_files` makes the files say which role the server gets. Errors: those of
    // local_server::start_as_standby(); configuration (data of another major version).
    task<result<void>> start(std::function<result<void>()> prepare_files, duration limit);
    // If the start fails, tries again with higher limits or without restore_command.
    task<result<void>> start_standby(std::function<result<void>()> prepare_files, duration limit);
    // The next start is the second half of a restart.
    void start_by_restart() { restarts_ = true; }
    // The last record is read once more at the end of recovery, from the archive if that has its
    // segment. Half a file there, of a primary that died while it archived, is fatal only then.
    void promotion_ended() { promotion_ended_ = true; }
    task<void> learn_versions();
    [[nodiscard]] start_gate& gate() { return gate_; }
    // Before a start : see local_server::drop_limit_overrides().
    task<void> drop_limit_overrides(bool standby, duration limit);

private:
    // The reason for a start without the archive.
    struct bypass_reason {
        std::string why{};
        timeline_id timeline = 0;  // recovery would take it for the newest, and wait for it
    };

    task<result<void>> wait_until_up(progress_deadline& deadline);
    // Errors: configuration (another major version), refused (another cluster's
    // data).
    task<result<void>> check_fits(duration limit);
    // Switches to the programs of the data's version, if this host has them.
    task<void> fit_programs(duration limit);
    // One start; two if restore_command hangs.
    task<result<void>> try_standby(std::function<result<void>()> prepare_files,
                                   std::optional<bypass_reason> bypass, duration limit);
    // True: some were raised.
    task<result<bool>> raise_limits_after_failure(duration limit);
    // Precondition of the second: nothing of the server runs.
    task<result<void>> end_failed_start();
    task<result<void>> start_without_archive(std::function<result<void>()> prepare_files,
                                             duration limit, std::string why);

    task<std::optional<bypass_reason>> why_without_archive(bool torn, duration limit);
    // The archive has led the server to a timeline of another history, which keeps it from
    // starting.
    task<bool> targets_wrong_timeline(control_data control, duration limit);

    server_base& server_;
    kept_link& link_;
    mark_keeper& mark_;
    const watched_stop& stopping_;
    archive_bypass& archive_;
    torn_record_watch& torn_;
    start_gate gate_{server_};
    int programs_ = 0;            // their major version; 0: not known yet
    bool archive_hangs_ = false;  // at the last start
    bool restarts_ = false;
    bool promotion_ended_ = false;
};

}  // namespace repld::postgres
