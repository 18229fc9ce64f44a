// A persistent session on the local server. It is opened when needed and replaced after a break.
// After a failure the next attempt waits.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::postgres {

class turns {
public:
    // The destructor gives the turn back. Must not outlive the turns object.
    class holder {
    public:
        holder() = default;
        explicit holder(turns* of) : of_(of) {}
        holder(holder&& other) noexcept : of_(std::exchange(other.of_, nullptr)) {}
        holder& operator=(holder&&) = delete;
        ~holder() {
            if (of_ != nullptr) of_->give_back();
        }
        explicit operator bool() const noexcept { return of_ != nullptr; }

    private:
        turns* of_ = nullptr;
    };

    // An empty holder when the limit passed first.
    [[nodiscard]] task<holder> take(duration limit) {
        if (!taken_) {
            taken_ = true;
            co_return holder(this);
        }
        waiter w(co_await asio::this_coro::executor, limit, *this);
        co_await w.timer.async_wait(as_result);
        if (!w.granted) co_return holder();
        w.granted = false;  // handed over to the holder
        co_return holder(this);
    }

private:
    // Leaves the queue when its coroutine ends, for any reason. Passes on a turn that was granted
    // and never used (a coroutine destroyed between the grant and its resumption).
    struct waiter {
        waiter(const asio::any_io_executor& executor, duration limit, turns& all)
            : timer(executor, limit), of(all) {
            of.waiting_.push_back(this);
        }
        waiter(const waiter&) = delete;
        waiter& operator=(const waiter&) = delete;
        ~waiter() {
            std::erase(of.waiting_, this);
            if (granted) of.give_back();
        }
        asio::steady_timer timer;
        turns& of;
        bool granted = false;
    };

    void give_back() {
        if (waiting_.empty()) {
            taken_ = false;
            return;
        }
        waiter* next = waiting_.front();
        waiting_.pop_front();
        next->granted = true;
        next->timer.cancel();
    }

    bool taken_ = false;
    std::deque<waiter*> waiting_{};
};

// One attempt to log in to the local server. It continues when its caller stops waiting. A backend
// that waits for a lock on a catalogue does not notice that its client has gone, so a new attempt
// with every look would use up the connections of the server.

class login_attempt {
public:
    // `first`: a statement that every use of the connection needs; empty: none. `or_walsender`: it
    // takes a walsender if the server has no free connection.
    [[nodiscard]] static std::shared_ptr<login_attempt> begin(const asio::any_io_executor& executor,
                                                              std::string conninfo,
                                                              std::string first, bool or_walsender);

    // True if it has an outcome by then. One coroutine at a time.
    [[nodiscard]] static task<bool> wait(std::shared_ptr<login_attempt> attempt, boot_time until);
    // Precondition: it has an outcome, which was not taken before.
    [[nodiscard]] result<std::unique_ptr<connection>> take();

    [[nodiscard]] boot_time begun() const noexcept { return begun_; }
    [[nodiscard]] bool uses_walsender() const noexcept { return uses_walsender_; }
    [[nodiscard]] bool has_outcome() const noexcept { return outcome_.has_value(); }

private:
    explicit login_attempt(const asio::any_io_executor& executor);
    [[nodiscard]] static task<void> run(std::shared_ptr<login_attempt> self, std::string conninfo,
                                        std::string first, bool or_walsender);

    asio::steady_timer ended_;
    boot_time begun_;
    bool uses_walsender_ = false;
    std::optional<result<std::unique_ptr<connection>>> outcome_{};
};

class kept_link {
public:
    // `yields_to`: the session that gets the last free connection. This one logs in only after that
    // one has answered, and holds a walsender for one statement at a time.
    explicit kept_link(server_base& server, kept_link* yields_to = nullptr)
        : server_(server), yields_to_(yields_to) {}

    // Statements take turns. A broken connection is replaced once within the call.
    task<result<row_set>> statement_until(std::string sql, boot_time deadline);
    // For a statement that waits for an fsync, or for a lock that is held during one. It gets the
    // disk allowance (R53), and meanwhile statement_until() uses a spare connection.
    task<result<row_set>> disk_statement_until(std::string sql, boot_time deadline);
    // The connection string to use. Error: unreachable when no postmaster lives and nothing is
    // configured.
    task<result<conninfo>> target(boot_time deadline);
    // After this no earlier statement of repld's can still change this setting, only later ones.
    // Errors: timed_out, those of a statement.
    task<result<void>> end_abandoned(std::string setting, boot_time deadline);
    // Whether a new session would be accepted. Errors: those of connection::open(); timed_out.
    task<result<void>> check_login(duration limit);
    // The data directory may have another version from now on.
    void forget_version() { major_ = 0; }

    // False: the next statement logs in first.
    [[nodiscard]] bool is_open() const { return link_ && link_->usable(); }
    [[nodiscard]] pid_t backend_pid() const { return is_open() ? backend_.pid : 0; }
    [[nodiscard]] bool uses_walsender() const { return walsender_until_.has_value(); }
    // As 150004; 0: not known.
    [[nodiscard]] int server_version() const { return is_open() ? link_->server_version() : 0; }
    // The postmaster at the last attempt to open the connection.
    [[nodiscard]] const process_life& life() const { return life_; }
    // When the current login began; zero: there is none.
    [[nodiscard]] boot_time login_begun() const { return login_ ? login_->begun() : boot_time{}; }

private:
    void drop();
    task<result<row_set>> run_in_turn(std::string sql, boot_time deadline);
    task<result<row_set>> run(std::string sql, boot_time deadline);
    task<result<void>> wait_for_abandoned(boot_time deadline);
    task<result<void>> open(boot_time deadline);
    task<bool> change_database(boot_time deadline);
    task<void> leave_walsender(boot_time deadline);
    void keep(std::unique_ptr<connection> opened, bool uses_walsender);

    server_base& server_;
    kept_link* yields_to_;
    turns turns_{};
    std::weak_ptr<kept_link> spare_{};  // lives as long as a disk statement runs
    std::unique_ptr<connection> link_{};
    process_life life_{};
    process_life backend_{};  // serves the connection
    // Set while the session is on a walsender: when to try an ordinary connection again.
    std::optional<boot_time> walsender_until_{};
    std::shared_ptr<login_attempt> ordinary_{};  // that attempt
    boot_time abandoned_at_{};
    // Backends of broken connections. A delayed one may still read and run its last statement.
    std::vector<process_life> abandoned_{};
    std::shared_ptr<login_attempt> login_{};  // the current one, also while no caller waits for it
    // Set while sessions use another database because of a lock: when to try the usual one again.
    std::optional<boot_time> elsewhere_until_{};
    std::shared_ptr<login_attempt> change_{};  // to the database that is not in use
    boot_time retry_at_{};
    duration retry_pause_{};
    std::optional<error> last_failure_{};
    int major_ = 0;  // of the data directory; 0: not looked at yet
    // A separate login that shows whether new sessions are accepted.
    std::shared_ptr<login_attempt> trial_{};
    process_life trial_of_{};
};

}  // namespace repld::postgres
