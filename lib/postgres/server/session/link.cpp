#include "postgres/server/session/link.hpp"

#include <spdlog/fmt/fmt.h>

#include <csignal>

#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/session_settings.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/observe/sql.hpp"
#include "postgres/server/session/repair_session.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration link_pause_min = 5ms;
constexpr duration link_pause_max = 500ms;
constexpr duration abandoned_pause = 1ms;
// A longer login waits for something, and callers do not wait with it.
constexpr duration login_patience = 1s;

error login_under_way() {
    return error{errc::timed_out, "login to PostgreSQL timed out", "The login is still waiting."};
}

constexpr const char* other_database = "repld";
constexpr duration elsewhere_for = 10s;
constexpr duration walsender_for = 10s;

bool waited_for_lock(const error& e) {
    return e.sqlstate == "55P03";
}

constexpr duration spare_after = 200ms;

// The server itself ends an attempt that does not get through authentication.
constexpr duration login_given_up = std::chrono::hours(1);
constexpr duration first_statement_limit = std::chrono::minutes(1);

// The address may belong to another server on this host: postgres.local_conninfo may be wrong, and
// a postmaster that fails to bind its port has already written it to postmaster.pid.
result<void> check_own_backend(const connection& session, pid_t postmaster, bool configured) {
    const auto backend = process::look_up(session.backend_pid());
    // A configured address may lead through a pooler, which invents process IDs.
    if (backend ? backend->parent == postmaster : configured) return {};
    return error{errc::refused, "could not connect to PostgreSQL in the data directory",
                 "Another PostgreSQL server on this host answers at its address."};
}

}  // namespace

void kept_link::drop() {
    // After the end of the connection its backend may still have an unread statement.
    std::erase_if(abandoned_, [](const process_life& backend) { return !lives(backend); });
    if (link_ && lives(backend_)) {
        abandoned_.push_back(backend_);
        abandoned_at_ = platform::boot_now();
        static_cast<void>(signal_process(server_.executor, backend_, SIGTERM).has_value());
    }
    backend_ = {};
    link_.reset();
}

task<result<void>> kept_link::wait_for_abandoned(boot_time deadline) {
    for (const auto& backend : abandoned_)
        static_cast<void>(signal_process(server_.executor, backend, SIGTERM).has_value());
    for (;;) {
        std::erase_if(abandoned_, [](const process_life& backend) { return !lives(backend); });
        if (abandoned_.empty()) co_return result<void>{};
        if (passed(deadline)) {
            co_return time_is_up(
                "terminate an earlier repld session",
                fmt::format("Process {} is still running and might yet execute its last statement.",
                            abandoned_.front().pid));
        }
        co_await pause_for(abandoned_pause);
    }
}

task<result<void>> kept_link::end_abandoned(std::string setting, boot_time deadline) {
    if (link_ && !link_->usable()) drop();
    auto gone = co_await wait_for_abandoned(deadline);
    if (!gone || server_.is_shut_out()) co_return gone;
    for (;;) {
        auto ended = co_await statement_until(
            "SELECT count(pg_terminate_backend(pid)) AS number FROM pg_stat_get_activity(NULL)"
            " WHERE pid <> pg_backend_pid() AND state = 'active' AND query ~ " +
                quote_literal("^ALTER SYSTEM (SET|RESET) " + setting),
            deadline);
        if (!ended) co_return std::move(ended).error();
        if (ended->number(0, "number") == 0) co_return result<void>{};
        if (passed(deadline)) {
            co_return time_is_up("change the PostgreSQL configuration",
                                 "An earlier ALTER SYSTEM is still running.");
        }
        co_await pause_for(abandoned_pause);
    }
}

task<result<conninfo>> kept_link::target(boot_time deadline) {
    result<conninfo> made = conninfo();
    if (server_.settings.local_conninfo && !server_.settings.local_conninfo->empty()) {
        made = conninfo::parse(*server_.settings.local_conninfo);
        if (!made) co_return made;
    } else {
        auto alive = co_await server_.find(until(deadline));
        if (!alive) co_return std::move(alive).error();
        if (!alive->has_value()) {
            co_return error{errc::unreachable,
                            fmt::format(R"(PostgreSQL is not running in data directory "{}")",
                                        server_.settings.data_directory.string())};
        }
        const postmaster_file& file = (*alive)->file;
        if (file.port == 0 || (file.socket_directory.empty() && file.listen_address.empty())) {
            co_return error{errc::unreachable, "PostgreSQL has not opened its socket yet"};
        }
        made = local_conninfo(file);
    }
    made->set_default("dbname", "postgres");
    made->set("application_name", "repld");
    if (major_ == 0) {
        major_ = (co_await server_.looking.run(
                      async::job(data_directory_version, server_.settings.data_directory),
                      until(deadline)))
                     .value_or(0);
    }
    log_in_plainly(*made, major_);
    co_return made;
}

// Opens a new kept connection. Precondition: this coroutine has the turn.
task<result<void>> kept_link::open(boot_time deadline) {
    drop();
    process_life now{};
    auto alive = co_await server_.find(until(deadline));
    if (alive && alive->has_value()) now = {(*alive)->file.pid, (*alive)->start_ticks};
    if (now != life_) {
        life_ = now;
        major_ = 0;
        login_.reset();
        change_.reset();
        retry_pause_ = {};
        retry_at_ = {};
    }
    if (!login_) {
        // A backend that waits for a lightweight lock ignores SIGTERM and keeps its connection
        // slot.
        const auto stuck = std::min<std::size_t>(abandoned_.size(), 16);
        if (stuck > 2 && !passed(abandoned_at_ + (1U << stuck) * 500ms))
            co_return time_is_up("query PostgreSQL", "Earlier statements have not returned.");
        // If repld cannot log in, files tell enough. Callers do not wait for the next refusal.
        if (last_failure_ &&
            (retry_at_ > deadline || (server_.is_shut_out() && !passed(retry_at_))))
            co_return *last_failure_;
        if (until(retry_at_) > duration::zero()) co_await pause_for(until(retry_at_));
        if (yields_to_ != nullptr && !yields_to_->is_open()) {
            // A time-out would cost that session its connection.
            const boot_time by = std::max(deadline, platform::boot_now() + login_patience);
            auto first = co_await yields_to_->statement_until("SELECT 1", by);
            if (!first) co_return std::move(first).error();
        }
        if (yields_to_ != nullptr && yields_to_->elsewhere_until_)
            elsewhere_until_ = yields_to_->elsewhere_until_;
        auto where = co_await target(deadline);
        if (!where) co_return std::move(where).error();
        if (elsewhere_until_) where->set("dbname", other_database);
        login_ = login_attempt::begin(server_.executor, where->to_string(), session_sql(), true);
    }
    const boot_time patience = std::min(deadline, login_->begun() + login_patience);
    if (!co_await login_attempt::wait(login_, patience)) co_return login_under_way();
    auto opened = login_->take();
    const bool uses_walsender = login_->uses_walsender();
    login_.reset();
    // While the data directory does not respond, the postmaster is unknown.
    if (opened && alive) {
        const bool configured = !server_.settings.local_conninfo.value_or("").empty();
        if (auto own = check_own_backend(**opened, life_.pid, configured); !own)
            opened = own.error();
    }
    if (!opened) {
        retry_pause_ = std::clamp<duration>(retry_pause_ * 2, link_pause_min, link_pause_max);
        retry_at_ = platform::boot_now() + retry_pause_;
        last_failure_ = opened.error();
        const bool moves = !elsewhere_until_ && waited_for_lock(opened.error());
        change_.reset();
        elsewhere_until_.reset();
        if (moves) elsewhere_until_ = platform::boot_now() + elsewhere_for;
        co_return std::move(opened).error();
    }
    retry_pause_ = {};
    last_failure_.reset();
    keep(std::move(*opened), uses_walsender);
    co_return result<void>{};
}

void kept_link::keep(std::unique_ptr<connection> opened, bool uses_walsender) {
    server_.shut_out = {};
    walsender_until_.reset();
    ordinary_.reset();
    if (uses_walsender) walsender_until_ = platform::boot_now() + walsender_for;
    link_ = std::move(opened);
    if (const auto backend = process::look_up(link_->backend_pid()))
        backend_ = {backend->pid, backend->start_ticks};
}

// Most catalogs belong to one database, and so does a lock on them, as VACUUM FULL takes it. A
// standby that has replayed such a lock keeps it until its promotion. The present session stays
// until the new one is open, because a lock on a shared catalog admits nobody. Precondition: this
// coroutine has the turn.
task<bool> kept_link::change_database(boot_time deadline) {
    if (!change_) {
        auto where = co_await target(deadline);
        if (!where) co_return false;
        if (!elsewhere_until_) where->set("dbname", other_database);
        change_ = login_attempt::begin(server_.executor, where->to_string(), session_sql(), true);
    }
    // The way back is not urgent.
    const duration patience = elsewhere_until_ ? duration::zero() : login_patience;
    const bool ended =
        co_await login_attempt::wait(change_, std::min(deadline, change_->begun() + patience));
    if (!ended) co_return false;
    const bool uses_walsender = change_->uses_walsender();
    auto opened = std::exchange(change_, nullptr)->take();
    const bool stays_elsewhere = elsewhere_until_.has_value() != opened.has_value();
    elsewhere_until_.reset();
    if (stays_elsewhere) elsewhere_until_ = platform::boot_now() + elsewhere_for;
    if (!opened) co_return false;
    drop();
    keep(std::move(*opened), uses_walsender);
    co_return true;
}

// The walsender is given up only for an open session, or a client could take its slot.
// Precondition: this coroutine has the turn.
task<void> kept_link::leave_walsender(boot_time deadline) {
    if (!ordinary_) {
        auto where = co_await target(deadline);
        if (!where) co_return;
        if (elsewhere_until_) where->set("dbname", other_database);
        ordinary_ =
            login_attempt::begin(server_.executor, where->to_string(), session_sql(), false);
    }
    if (!ordinary_->has_outcome()) co_return;
    auto opened = std::exchange(ordinary_, nullptr)->take();
    walsender_until_ = platform::boot_now() + walsender_for;
    if (!opened) co_return;
    drop();
    keep(std::move(*opened), false);
}

task<result<void>> kept_link::check_login(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    if (login_) co_return login_under_way();
    if (trial_of_ != server_.last_postmaster) trial_.reset();
    if (!trial_) {
        auto where = co_await target(deadline);
        if (!where) co_return std::move(where).error();
        trial_ = login_attempt::begin(server_.executor, where->to_string(), {}, false);
        trial_of_ = server_.last_postmaster;
    }
    const auto trial = trial_;
    const boot_time patience = std::min(deadline, trial->begun() + login_patience);
    if (!co_await login_attempt::wait(trial, patience)) co_return login_under_way();
    const auto opened = trial->take();
    trial_.reset();
    if (!opened) co_return opened.error();
    co_return result<void>{};
}

task<result<row_set>> kept_link::statement_until(std::string sql, boot_time deadline) {
    if (const std::shared_ptr<kept_link> spare = spare_.lock()) {
        const duration patience = spare->is_open() ? duration::zero() : spare_after;
        const auto soon = co_await turns_.take(std::min(patience, until(deadline) / 2));
        if (soon) co_return co_await run(std::move(sql), deadline);
        co_return co_await spare->statement_until(std::move(sql), deadline);
    }
    co_return co_await run_in_turn(std::move(sql), deadline);
}

task<result<row_set>> kept_link::disk_statement_until(std::string sql, boot_time deadline) {
    std::shared_ptr<kept_link> spare = spare_.lock();
    if (!spare) {
        spare_ = spare = std::make_shared<kept_link>(server_, yields_to_);
        spare->elsewhere_until_ = elsewhere_until_;
    }
    deadline = std::max(deadline, platform::boot_now() + server_.settings.disk_allowance());
    co_return co_await run_in_turn(std::move(sql), deadline);
}

task<result<row_set>> kept_link::run_in_turn(std::string sql, boot_time deadline) {
    auto turn = co_await turns_.take(until(deadline));
    if (!turn) co_return time_is_up("query PostgreSQL", "An earlier statement has not returned.");
    co_return co_await run(std::move(sql), deadline);
}

// Precondition: this coroutine has the turn.
task<result<row_set>> kept_link::run(std::string sql, boot_time deadline) {
    if (is_open() && walsender_until_ && passed(*walsender_until_))
        co_await leave_walsender(deadline);
    if (is_open() && elsewhere_until_ && passed(*elsewhere_until_))
        co_await change_database(deadline);
    // Twice: the first failure may only mean that the connection was ended since its last use (a
    // backend crash, a restart).
    for (int attempt = 0; attempt < 2; ++attempt) {
        const bool fresh = !link_ || !link_->usable();
        if (fresh)
            if (auto opened = co_await open(deadline); !opened) co_return std::move(opened).error();
        auto rows = co_await link_->query_simple(sql, until(deadline));
        if (!rows && waited_for_lock(rows.error()) && !elsewhere_until_) {
            const bool changed = co_await change_database(deadline);
            if (changed) rows = co_await link_->query_simple(sql, until(deadline));
        }
        // The lock is gone, so a login that has outlasted its caller is not needed any more.
        if (rows && !elsewhere_until_ && change_ && passed(change_->begun() + elsewhere_for) &&
            change_->has_outcome())
            change_.reset();
        if (!rows && !fresh && !link_->usable() && !passed(deadline)) continue;
        // A standby may need that walsender.
        if (yields_to_ != nullptr && uses_walsender() && link_->usable()) link_.reset();
        co_return rows;
    }
    co_return error{errc::unreachable, "the connection to PostgreSQL was lost repeatedly"};
}

login_attempt::login_attempt(const asio::any_io_executor& executor)
    : ended_(executor), begun_(platform::boot_now()) {}

std::shared_ptr<login_attempt> login_attempt::begin(const asio::any_io_executor& executor,
                                                    std::string conninfo, std::string first,
                                                    bool or_walsender) {
    std::shared_ptr<login_attempt> made(new login_attempt(executor));
    asio::co_spawn(executor, run(made, std::move(conninfo), std::move(first), or_walsender),
                   asio::detached);
    return made;
}

task<void> login_attempt::run(std::shared_ptr<login_attempt> self, std::string conninfo,
                              std::string first, bool or_walsender) {
    auto opened = co_await connection::open(conninfo, login_given_up);
    if (!opened && or_walsender && opened.error().kind == error_kind::too_many_connections) {
        auto walsender = co_await open_on_walsender(std::move(conninfo), login_given_up);
        self->uses_walsender_ = walsender.has_value();
        if (walsender) opened = std::move(walsender);
    }
    if (opened && !first.empty()) {
        auto prepared = co_await (*opened)->query_simple(std::move(first), first_statement_limit);
        if (!prepared) opened = std::move(prepared).error();
    }
    self->outcome_.emplace(std::move(opened));
    self->ended_.cancel();
}

task<bool> login_attempt::wait(std::shared_ptr<login_attempt> attempt, boot_time until) {
    const duration left = until - platform::boot_now();
    if (!attempt->outcome_ && left > duration::zero()) {
        attempt->ended_.expires_after(left);
        co_await attempt->ended_.async_wait(as_result);
    }
    co_return attempt->outcome_.has_value();
}

result<std::unique_ptr<connection>> login_attempt::take() {
    auto taken = std::move(*outcome_);
    outcome_.reset();
    return taken;
}

}  // namespace repld::postgres
