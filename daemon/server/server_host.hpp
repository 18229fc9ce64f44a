// The owner of this host's PostgreSQL: observes it for the core, and carries out the core's tasks,
// one at a time. Nothing else changes the server's role.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "core/action.hpp"
#include "core/event.hpp"
#include "node/scheduler.hpp"
#include "node/server.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/server/server_controller.hpp"
#include "server/archive_gate.hpp"
#include "server/gap_watch.hpp"
#include "server/left_archive.hpp"
#include "server/left_wal.hpp"
#include "server/login_probe.hpp"
#include "server/origin_check.hpp"
#include "server/paused_upstream.hpp"
#include "server/paused_wal.hpp"
#include "server/polling.hpp"
#include "server/rewind_marks.hpp"
#include "server/server_context.hpp"
#include "server/server_copies.hpp"
#include "server/server_rejoin.hpp"
#include "server/server_sessions.hpp"
#include "server/task_lane.hpp"
#include "server/timeline_checkpoint.hpp"
#include "server/unlogged_rows.hpp"

namespace repld {

class server_host {
public:
    server_host(postgres::server_settings settings, server_host_context context);

    // To be called before start().
    task<void> end_earlier_sessions() { return sessions_.end_earlier(); }
    void add_jobs(scheduler& jobs);
    void start();
    void stop();
    void observe_soon();
    // See server_service.
    task<result<void>> change(change_server what);
    task<result<void>> borrow(borrowed_step step);
    [[nodiscard]] bool busy() const { return tasks_.has_effects(); }
    // To be used only within save_lost_rows() and clean_up_lost_rows(), which are parts of tasks.
    [[nodiscard]] postgres::server_controller& lend_for_lost_rows() { return server_; }
    // After a major upgrade. Precondition: the server does not run.
    void move_to(std::filesystem::path data, postgres::server_settings::service_commands service) {
        server_.move_to(std::move(data), std::move(service));
    }
    // The upstream that no longer has the WAL which this standby needs next; 0: none.
    void needs_lost_wal(node_id upstream) { wal_gone_at_ = upstream; }
    // Ends the task before it, and feeds server_task_done when this one has an outcome.
    void run(std::uint64_t id, const server_task& what);

    // Its `core` is what the core was given last.
    [[nodiscard]] const postgres::observation& last() const { return last_; }
    // Why a new session of repld would be refused now.
    [[nodiscard]] const diagnostic& login() const { return login_.trouble(); }
    [[nodiscard]] const std::string& doing() const { return to_string(tasks_.progress().doing); }
    [[nodiscard]] bool holds_clients() const {
        return tasks_.progress().doing == server_activity::holding_clients;
    }
    // The thing that the task waits for, if any.
    [[nodiscard]] const std::string& waits_for() const { return tasks_.progress().waits_for; }
    // Writes a checkpoint on a new primary. Other nodes need one on its timeline for pg_rewind.
    // After a promotion by hand the server makes one only after minutes.
    task<void> checkpoint_timeline();
    [[nodiscard]] const paused_wal& paused() const { return paused_wal_; }
    [[nodiscard]] server_copies& copies() { return copies_; }
    [[nodiscard]] server_repair& repair() { return rejoin_.repair(); }
    // server_rejoin::save_lost_data() as a task of its own. Errors: those of borrow().
    task<result<std::vector<std::string>>> save_lost_data(rejoin_server t);
    [[nodiscard]] const server_copies& copies() const { return copies_; }
    [[nodiscard]] postgres::local_server& server() { return server_; }
    // Looks now. Returns the observation and feeds it to the core.
    task<postgres::observation> look();
    // R35: some bytes of the WAL of this host's dead primary, from that position on. Errors:
    // refused, io, timed_out.
    task<result<std::string>> unsent_wal(wal_position from) { return left_wal_.read(from); }

private:
    task<void> watch_loop();
    void derive_facts(postgres::observation& seen);
    void publish(postgres::observation seen);
    [[nodiscard]] static bool reads_lost_rows(const postgres::observation& seen);
    [[nodiscard]] postgres::member_names member_names() const;
    [[nodiscard]] duration poll_interval();
    task<result<void>> finish_disk_work(duration limit);
    [[nodiscard]] task<server_task_done> carry_out(const server_task& what);
    task<server_task_done> one(freeze_server t);
    task<server_task_done> one(start_standby t);
    task<server_task_done> one(restart_server t);
    task<server_task_done> one(promote_server t);
    task<server_task_done> one(follow_upstream t);
    task<server_task_done> one(rejoin_server t);
    task<server_task_done> one(fence_server t);
    task<server_task_done> one(salvage_wal t);
    task<server_task_done> one(set_commit_rule t);
    task<server_task_done> one(catch_up t);
    task<server_task_done> one(checkpoint_server t);
    task<server_task_done> one(stop_server t);
    task<server_task_done> one(seal_server t);
    task<server_task_done> one(verify_wal t);
    task<server_task_done> one(shut_down_server t);
    task<server_task_done> one(start_primary t);
    task<server_task_done> one(lend_server t);
    task<void> search_left_wal();
    task<void> check_origin();
    task<void> check_stream_name();
    task<std::optional<wal_position>> shutdown_position();
    task<void> after_promotion();
    // After a rewind or a clone: streams from the start.
    task<result<void>> start_from(node_id upstream);
    void postmaster_died();
    task<void> report_exit();
    [[nodiscard]] login_probe::moment login_moment() const;
    [[nodiscard]] bool streams_as_itself(const postgres::observation& seen);

    asio::any_io_executor executor_;
    postgres::server_controller server_;
    server_host_context context_;
    server_copies copies_;
    task_lane tasks_;
    server_rejoin rejoin_;
    origin_check origin_{server_, context_, tasks_};
    archive_gate archive_gate_{server_, context_, last_};
    left_archive left_archive_{server_, context_, last_};
    paused_wal paused_wal_{server_, context_, last_};
    paused_upstream paused_upstream_{server_, context_, last_};
    gap_watch gaps_{server_, context_};
    left_wal left_wal_;
    unlogged_at_rest unlogged_{server_, context_.cluster, context_.host};
    timeline_checkpoint checkpoint_;
    server_sessions sessions_;
    missing_wal missing_;
    login_probe login_;
    unknown_notice unknown_;
    polling_pace pace_;
    asio::steady_timer wake_;
    postgres::observation last_;
    postgres::conninfo_memory known_;
    std::map<std::uint64_t, borrowed_step> loans_;  // until the core lets them run
    std::uint64_t last_loan_ = 0;
    boot_time quick_until_{};
    node_id wal_gone_at_ = 0;
    timeline_id refused_target_ = 0;
    timeline_id skipped_ = 0;        // numbers in a row, before a promotion
    timeline_id wrote_on_ = 0;       // when it last led
    bool called_ = false;            // for a look, since the last one began
    bool archive_has_more_ = false;  // a promotion that has skipped a number does not ask again
    bool checks_stream_name_ = false;
    bool stopped_ = false;
    std::weak_ptr<bool> preparing_promotion_;         // also expires when the task is cancelled
    std::weak_ptr<std::vector<std::string>> saving_;  // during save_lost_data()
    bool was_standby_ = false;  // until it leads, or is started or stopped through this daemon
};

}  // namespace repld
