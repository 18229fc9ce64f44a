// The kept connection to the local server. It is opened when needed and replaced after a break.
// After a failure the next attempt waits.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "postgres/client/connection.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_login.hpp"
#include "postgres/server/server_turns.hpp"

namespace repld::postgres {

class kept_link {
public:
    explicit kept_link(server_base& server) : server_(server) {}

    // Statements take turns. A broken connection is replaced once within the call.
    task<result<row_set>> statement_until(std::string sql, boot_time deadline);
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
    // As 150004; 0: not known.
    [[nodiscard]] int server_version() const { return is_open() ? link_->server_version() : 0; }
    // The postmaster at the last attempt to open the connection.
    [[nodiscard]] const process_life& life() const { return life_; }
    // When the current login began; zero: there is none.
    [[nodiscard]] boot_time login_begun() const { return login_ ? login_->begun() : boot_time{}; }

private:
    void drop();
    task<result<void>> wait_for_abandoned(boot_time deadline);
    task<result<void>> open(boot_time deadline);

    server_base& server_;
    turns turns_{};
    std::unique_ptr<connection> link_{};
    process_life life_{};
    process_life backend_{};  // serves the connection
    // Backends of broken connections. A delayed one may still read and run its last statement.
    std::vector<process_life> abandoned_{};
    std::shared_ptr<login_attempt> login_{};  // the current one, also while no caller waits for it
    boot_time retry_at_{};
    duration retry_pause_{};
    std::optional<error> last_failure_{};
    int major_ = 0;  // of the data directory; 0: not looked at yet
    // A separate login that shows whether new sessions are accepted.
    std::shared_ptr<login_attempt> trial_{};
    process_life trial_of_{};
};

}  // namespace repld::postgres
