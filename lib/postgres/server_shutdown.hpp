// The wait for a fast shutdown (R42).
#pragma once

#include <map>
#include <string>

#include "postgres/server_progress.hpp"

namespace repld::postgres {

// The member that each walsender serves.
using member_senders = std::map<pid_t, node_id>;

// Also ends walsenders that hold the shutdown up. PostgreSQL waits until their clients have
// confirmed all WAL, which some never do. Nothing is lost: a client resumes from its slot.
class shutdown_deadline final : public progress_deadline {
public:
    // The walsender of `successor` is never ended; 0: there is none.
    shutdown_deadline(server_base& server, duration stall_limit, member_senders members,
                      node_id successor = 0)
        : progress_deadline(server, server_work::shutdown, stall_limit),
          members_(std::move(members)),
          successor_(successor) {}

    // The processes that the shutdown is waiting for, as a phrase.
    [[nodiscard]] task<std::string> blockers();

private:
    task<void> examine(const server_activity& sample, bool advanced) override;
    task<bool> awaits_walsenders(const server_activity& sample);
    void end_walsenders(const server_activity& sample);

    member_senders members_;
    node_id successor_;
    work_meter senders_{};
    bool others_ended_ = false;  // the walsenders that serve no member
    boot_time awaited_since_ = platform::boot_now();
    boot_time sent_at_ = awaited_since_;
};

}  // namespace repld::postgres
