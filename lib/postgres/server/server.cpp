#include "postgres/server/server.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/disk_worker.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_state.hpp"
#include "postgres/server/session/repair_session.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

result<std::string> first_value(const result<row_set>& rows) {
    if (!rows) return rows.error();
    return rows->at(0, std::size_t{0}).value_or("");
}

}  // namespace

std::string slot_name(node_id id) {
    return fmt::format("repld_{}", id);
}

local_server::local_server(asio::any_io_executor executor, server_settings settings)
    : state_(std::make_shared<state>(std::move(executor), std::move(settings))) {}

local_server::~local_server() {
    state_->death.stop();
    state_->stream_end.stop();
    state_->file_events.stop();
}

const server_settings& local_server::settings() const noexcept {
    return state_->settings;
}

task<result<std::string>> local_server::query_value(std::string sql, duration limit,
                                                    disk_wait waits) {
    const auto held = state_;
    // It may wait for the disk, or behind a statement that does.
    const boot_time deadline = platform::boot_now() + std::max(limit, settings().disk_allowance());
    if (waits == disk_wait::possible) {
        const auto rows =
            co_await held->feature_link.disk_statement_until(std::move(sql), deadline);
        co_return first_value(rows);
    }
    const auto rows = co_await held->feature_link.statement_until(std::move(sql), deadline);
    co_return first_value(rows);
}

task<result<std::string>> server_controller::failover_query(std::string sql, duration limit,
                                                            disk_wait waits) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    if (waits == disk_wait::possible) {
        const auto rows = co_await held->link.disk_statement_until(std::move(sql), deadline);
        co_return first_value(rows);
    }
    const auto rows = co_await held->link.statement_until(std::move(sql), deadline);
    co_return first_value(rows);
}

task<result<void>> server_controller::clear_primary_conninfo(duration limit) {
    const auto held = state_;
    setting_changes changes;
    changes["primary_conninfo"] = "";
    co_return co_await held->running.change(std::move(changes), platform::boot_now() + limit);
}

task<result<void>> server_controller::check_login(duration limit) {
    const auto held = state_;
    co_return co_await held->link.check_login(limit);
}

void server_controller::watch(std::function<void()> on_death) {
    state_->death.on_death = std::move(on_death);
}

void server_controller::watch_files(std::function<void()> on_change) {
    state_->stream_end.on_death = on_change;
    state_->file_events.on_change = std::move(on_change);
}

bool server_controller::sees_files() const noexcept {
    return state_->file_events.is_armed();
}

void server_controller::move_to(std::filesystem::path data_directory,
                                server_settings::service_commands service) {
    state_->settings.data_directory = std::move(data_directory);
    state_->settings.service = std::move(service);
    state_->config_file.clear();
    state_->file_events.stop();
    state_->link.forget_version();
    state_->feature_link.forget_version();
}

task<result<void>> local_server::on_disk(std::function<result<void>()> work, duration limit) {
    return run_job(std::move(work), limit + settings().disk_allowance());
}

task<result<void>> local_server::run_job(std::function<result<void>()> work, duration limit) {
    const auto held = state_;
    co_return co_await held->copying.run(std::move(work), limit);
}

async::disk_worker& local_server::log_reading() {
    return state_->log_reading;
}

task<result<bool>> local_server::has_skipped_fork(timeline_id reached, duration limit) {
    const auto held = state_;
    co_return co_await held->looking.run(
        async::job(postgres::has_skipped_fork, held->settings.data_directory, reached), limit);
}

task<result<void>> local_server::finish_disk_work(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    for (async::disk_worker* worker : {&held->disk, &held->copying}) {
        std::function<result<void>()> nothing = [] { return result<void>(); };
        auto reached = co_await worker->run(std::move(nothing), until(deadline));
        if (!reached) co_return reached;
    }
    co_return result<void>{};
}

task<result<rule_effect>> server_controller::set_commit_rule(commit_rule rule, member_names names,
                                                             boot_time deadline) {
    const auto held = state_;
    auto setting = rule_setting(rule, names);
    if (!setting) co_return std::move(setting).error();
    if (!held->is_shut_out())
        co_return co_await held->rule.set(std::move(rule), std::move(*setting), std::move(names),
                                          deadline);
    auto changed = co_await held->rule.set_by_file(std::move(rule), std::move(*setting), deadline);
    if (!changed) co_return std::move(changed).error();
    const observation seen = co_await held->look(until(deadline));
    rule_effect effect;
    effect.earlier_ended = platform::boot_now();
    if (seen.core.state == server_state::primary) effect.position = seen.wal_end;
    co_return effect;
}

// R21: another server that uses the name of a member, for example after its configuration was
// copied. PostgreSQL counts its confirmations as the member's.
task<result<std::string>> server_controller::terminate_duplicate_walsenders(node_id id,
                                                                            duration limit) {
    const auto held = state_;
    const auto named = held->members.find(id);
    if (named == held->members.end()) co_return std::string();
    // The member itself streams through its own slot, which only one connection can use. A
    // walsender that does not stream is not reported: after a network fault it is the member's own.
    const std::string slot = quote_literal(slot_name(id));
    std::string statement = fmt::format(
        "SELECT string_agg(coalesce(host(e.client_addr), 'this host'), ', ') FILTER (WHERE e.done "
        "AND e.state <> 'startup') AS places FROM (SELECT r.client_addr, r.state, "
        "pg_terminate_backend(r.pid) AS done FROM "
        "pg_stat_replication r WHERE lower(r.application_name) = lower({}) AND NOT EXISTS (SELECT "
        "FROM pg_replication_slots s WHERE s.active_pid = r.pid) AND EXISTS (SELECT FROM "
        "pg_replication_slots s WHERE s.active AND s.slot_name = {})) e",
        quote_literal(named->second), slot);
    auto ended = co_await held->statement_until(std::move(statement), platform::boot_now() + limit);
    if (!ended) co_return std::move(ended).error();
    co_return ended->text(0, "places");
}

task<result<unsigned>> server_controller::end_earlier_sessions(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    constexpr duration sessions_poll_interval = std::chrono::milliseconds(2);
    unsigned ended = 0;
    for (;;) {
        std::string terminate = fmt::format(
            "SELECT count(pg_terminate_backend(pid)) AS number FROM "
            "pg_stat_get_activity(NULL) WHERE usesysid = (SELECT usesysid FROM "
            "pg_stat_get_activity(pg_backend_pid())) AND application_name = 'repld'"
            " AND pid NOT IN (pg_backend_pid(), {})",
            held->feature_link.backend_pid());
        auto rows = co_await held->statement_until(std::move(terminate), deadline);
        if (!rows) co_return std::move(rows).error();
        const auto left = static_cast<unsigned>(rows->number(0, "number").value_or(0));
        if (left == 0) co_return ended;
        ended = std::max(ended, left);
        if (until(deadline) < sessions_poll_interval)
            co_return time_is_up("terminate the sessions of a previous repld process",
                                 fmt::format("{} sessions remain.", left));
        co_await pause_for(sessions_poll_interval);
    }
}

task<result<void>> local_server::checkpoint(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    auto where = co_await held->link.target(deadline);
    if (!where) co_return std::move(where).error();
    auto opened = co_await open_for_repair(where->to_string(), limit);
    if (!opened) co_return std::move(opened).error();
    // The checkpointer reads no configuration during an immediate checkpoint, so commits would wait
    // by the earlier rule until its end.
    co_await held->rule.await_change(deadline);
    auto done = co_await (*opened)->query_simple("CHECKPOINT", until(deadline));
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

task<result<void>> local_server::reload(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    if (held->settings.service.reload.empty())
        co_return co_await held->feature_settings.reload_unedited(deadline);
    service_command what{"reload", held->settings.service.reload, "reload PostgreSQL"};
    co_return co_await held->run_service(std::move(what), limit);
}

start_gate& local_server::gate() {
    return state_->starter.gate();
}

}  // namespace repld::postgres
