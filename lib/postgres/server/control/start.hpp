// Carries out the plan of a start (start_plan.hpp), and waits until the server is up.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "postgres/format/controldata.hpp"
#include "postgres/server/control/archive.hpp"
#include "postgres/server/control/shutdown.hpp"
#include "postgres/server/control/start_facts.hpp"
#include "postgres/server/control/start_gate.hpp"
#include "postgres/server/control/torn_record.hpp"
#include "postgres/server/observe/mark.hpp"
#include "postgres/server/observe/starting.hpp"
#include "postgres/server/session/link.hpp"

namespace repld::postgres {

class server_starter {
public:
    server_starter(server_base& server, kept_link& link, mark_keeper& mark,
                   const watched_stop& stopping, torn_record_watch& torn, halted_recovery& halts)
        : server_(server),
          link_(link),
          mark_(mark),
          stopping_(stopping),
          torn_(torn),
          halts_(halts) {}

    // As a standby of `upstream`; nothing: as the primary. Errors: those of
    // server_controller::start_as_standby().
    task<result<void>> start(std::optional<upstream_target> upstream, duration limit);
    // The next start is the second half of a restart.
    void start_by_restart() { restarts_ = true; }
    [[nodiscard]] bool started_after_primary_crash() const {
        return recovering_.pid != 0 && recovering_ == server_.last_postmaster;
    }
    task<void> learn_versions();
    [[nodiscard]] start_gate& gate() { return gate_; }

private:
    // One start, with all its attempts.
    struct run {
        std::optional<upstream_target> upstream{};
        duration limit{};
        std::optional<wal_position> torn{};
        control_data control{};     // after the last failure
        rejected_slots rejected{};  // likewise
        // Written on the disk thread, which may outlive the start.
        std::shared_ptr<std::vector<std::filesystem::path>> installed =
            std::make_shared<std::vector<std::filesystem::path>>();
    };

    task<result<start_facts>> gather_facts(run& current);
    task<start_failure> diagnose(run& current, errc code);
    task<result<void>> attempt(run& current, const start_plan& plan);
    [[nodiscard]] std::function<result<void>()> file_edits(const run& current,
                                                           const start_plan& plan) const;
    task<result<void>> launch(run& current, std::function<result<void>()> edit_files);
    task<result<void>> wait_until_up(run& current, progress_deadline& deadline, bool by_pg_ctl);

    // Switches to the programs of the data's version, if this host has them.
    task<void> fit_programs(duration limit);
    task<void> drop_limit_overrides(bool standby, duration limit);

    server_base& server_;
    kept_link& link_;
    mark_keeper& mark_;
    const watched_stop& stopping_;
    torn_record_watch& torn_;
    halted_recovery& halts_;
    start_gate gate_{server_};
    int programs_ = 0;  // their major version; 0: not known yet
    bool restarts_ = false;
    process_life recovering_{};  // the postmaster that was started after the crash of a primary
};

}  // namespace repld::postgres
