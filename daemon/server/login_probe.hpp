// Whether repld could still log in. The kept connection hides a changed password or pg_hba.conf
// until the next start of the daemon, so another login is tried now and then.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "node/events.hpp"
#include "node/scheduler.hpp"
#include "postgres/server/server_controller.hpp"

namespace repld {

// Explains a failed login over the local socket, as the owner of the data directory, unless
// repld.yaml says otherwise.
[[nodiscard]] diagnostic explain_login(const error& e);
// The refusal of a command that needs the parameters which this observation lacks.
[[nodiscard]] error why_unreadable(const postgres::observation& seen);

class login_probe {
public:
    struct moment {
        bool up = false;            // the server runs, and nobody stops or starts it
        bool by_files = false;      // the last look had no session
        std::uint64_t changes = 0;  // with another number the earlier result is void
        bool closed = false;        // a standby that has not opened yet
        pid_t postmaster = 0;
    };

    // The references outlive this object.
    login_probe(postgres::server_controller& server, event_service& events,
                std::function<moment()> now)
        : server_(server), events_(events), now_(std::move(now)) {}

    void add_jobs(scheduler& jobs);
    void soon() { job_.wake(); }
    // Why a new session of repld would be refused now.
    [[nodiscard]] const diagnostic& trouble() const { return trouble_; }
    // The postmaster that trouble() is about.
    [[nodiscard]] pid_t tried_on() const { return tried_on_; }

private:
    task<void> probe();
    void report(diagnostic found);

    postgres::server_controller& server_;
    event_service& events_;
    std::function<moment()> now_;
    scheduler::handle job_;
    diagnostic trouble_{};
    pid_t tried_on_ = -1;
    bool failed_before_ = false;
    duration pause_{};
};

}  // namespace repld
