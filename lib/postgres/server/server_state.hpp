// The inside of local_server, only for its server_*.cpp files: the parts that own something, and
// the steps that need several of them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "postgres/format/settings_file.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/control/archive.hpp"
#include "postgres/server/control/commit_rule.hpp"
#include "postgres/server/control/shutdown.hpp"
#include "postgres/server/control/slots.hpp"
#include "postgres/server/control/start.hpp"
#include "postgres/server/observe/inside.hpp"
#include "postgres/server/observe/mark.hpp"
#include "postgres/server/observe/outside.hpp"
#include "postgres/server/observe/starting.hpp"
#include "postgres/server/observe/sync_waits.hpp"
#include "postgres/server/observe/watch.hpp"
#include "postgres/server/observe/work_watch.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_controller.hpp"
#include "postgres/server/session/link.hpp"
#include "postgres/server/session/settings.hpp"
#include "process/pidfd.hpp"

namespace repld::postgres {

struct signal_files {
    bool promotes = false;  // told to leave recovery
    bool restores = false;  // recovery.signal alone: ends as a primary at its target
};

// The data directory beside the server's answer.
struct datadir_view {
    std::optional<postmaster_process> postmaster{};
    signal_files signals{};
    result<std::optional<member_mark>> mark;
};

// Frequent polls would slow a long replay down.
[[nodiscard]] inline duration replay_poll_interval(boot_time begun) {
    return std::chrono::milliseconds(passed(begun + std::chrono::seconds(1)) ? 20 : 2);
}

struct local_server::state : server_base {
    using server_base::server_base;

    [[nodiscard]] std::shared_ptr<state> self() {
        return std::static_pointer_cast<state>(shared_from_this());
    }

    // Each part knows only parts above it.
    kept_link link{*this};                 // the failover's: only server_controller uses it
    kept_link feature_link{*this, &link};  // for the members of local_server
    config_repair repair{};
    mark_keeper mark{*this};
    death_watch death{*this};
    death_watch stream_end{*this};  // of a walreceiver that streams
    files_watch file_events{*this};
    running_settings running{*this, link, repair};
    running_settings feature_settings{*this, feature_link, repair};
    cancelled_waits waits{link};
    rewind_slot_keeper own_slot{*this, feature_link};
    outside_view outside{*this, link};
    inside_view inside{*this, link, outside};
    halted_recovery halts{*this, link, outside};
    rule_keeper rule{*this, link, running};
    watched_stop stopping{*this, death};
    torn_record_watch torn{*this};
    server_starter starter{*this, link, mark, stopping, torn, halts};

    bool orphans_exit = false;  // the last fence has not waited until they were gone
    process_life frozen{};      // frozen by us in this life, and given no upstream since
    // The look at the end of that freeze, unless WAL was salvaged since, and its moment. From there
    // to the promotion it takes some milliseconds.
    std::optional<std::pair<observation, boot_time>> frozen_look{};
    static constexpr duration frozen_look_counts = std::chrono::seconds(1);
    // The server and the moment of the last look, if that showed a standby with an upstream.
    std::pair<process_life, boot_time> seen_following{};
    bool lacks_space = false;    // the last freeze could not rewrite postgresql.auto.conf
    bool may_summarize = false;  // the server that is being promoted has a version that can
    process_life spare_ready{};  // spare file of standby.signal checked in this life
    std::pair<pid_t, timeline_id> woken{};  // recovery whose rest at that timeline's end was ended
    member_names members{};
    conninfo_memory upstreams{};
    std::vector<sender_facts> last_senders{};  // at the last answer
    lsn last_wal_end{};                        // likewise
    std::optional<boot_time> flush_stalled_since{};
    replay_estimator replay_pace{};
    work_meter unanswered_work{};  // between two looks at a server that recovers or shuts down
    boot_time unanswered_sample_due{};
    work_watch work_pace{};

    task<result<row_set>> statement_until(std::string sql, boot_time deadline) {
        return link.statement_until(std::move(sql), deadline);
    }

    // Looking (server_observe.cpp).
    task<observation> look(duration limit);
    // `mark_is_read`: set if the mark was read, after the server's answer.
    task<observation> observe_server(boot_time deadline, bool& mark_is_read);
    // No answer to the statement, though the postmaster lives.
    task<observation> without_answer(postmaster_process alive, error failure, boot_time deadline);
    task<observation> without_postmaster(duration limit);
    task<bool> has_advanced(server_work work);
    // Whether a start or a shutdown hangs. Precondition: `seen` is one of these.
    task<void> judge_transition(observation& seen, postmaster_process alive, error failure);
    task<result<datadir_view>> read_datadir(duration limit);
    task<void> judge_standby(observation& seen, signal_files files, boot_time deadline);
    // Judges the server by the way in which it does not answer. False: that says nothing.
    bool classify_connect_error(const error& failure, const postmaster_process& alive,
                                observation& seen);

    // The upstream that the server uses, which may differ from its file (server_upstream.cpp).
    // Errors: refused (no standby), those of a statement.
    task<result<upstream_target>> upstream_now(boot_time deadline);

    // The position of a server that was frozen a moment ago and still is (server_upstream.cpp).
    task<std::optional<wal_position>> still_frozen(boot_time deadline);
    task<void> count_restored_wal(observation& seen, boot_time deadline);
    task<result<wal_position>> frozen_position(boot_time deadline);

    // Salvage (server_salvage.cpp).
    task<std::string> fetch_wal(wal_position& at, wal_position target,
                                const std::vector<timeline_switch>& history, const wal_giver& give,
                                duration stall_limit);
    task<result<void>> take_up(lsn before, lsn fork, boot_time deadline);

    // Removes everything that ALTER SYSTEM has set for repld (server_let_go.cpp). Does all of it,
    // then returns the first error.
    task<result<void>> take_settings_back(boot_time deadline);
    // Restores wal_keep_size, which earlier versions raised.
    task<result<void>> return_kept_wal(kept_link& session, boot_time deadline);

    // Steps of promote() (server_promote.cpp).
    task<observation> look_before_promotion(boot_time deadline);
    task<result<void>> trigger_promotion(const observation& seen, timeline_id wanted,
                                         boot_time deadline);
    task<result<void>> signal_promotion(boot_time deadline);
    task<process_life> find_summarizer();
    // `look`: called whenever the server is not writable yet. Its error ends the wait.
    task<result<void>> wait_until_writable(progress_deadline& deadline,
                                           std::function<task<result<void>>()> look);
    task<result<void>> promote_by_service(progress_deadline& deadline);
    // server_replay.cpp
    task<result<void>> await_replay(wal_position replayed, lsn target, progress_deadline& deadline);
    task<std::string> lift_replay_obstacle(boot_time deadline);
    task<result<lsn>> verify_unreplayed(wal_position from, lsn target, boot_time deadline);
    // server_stop.cpp
    [[nodiscard]] known_senders describe_senders() const;
    // Ends one of the sessions that hold up replay. False: there is none.
    task<bool> end_conflict(boot_time deadline);
};

}  // namespace repld::postgres
