// Deadlines that follow the progress of a promotion, a recovery or a shutdown (R42).
#pragma once

#include <optional>

#include "postgres/server/observe/progress.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::postgres {

inline constexpr duration progress_interval = std::chrono::milliseconds(200);

// The children of the postmaster that was seen last. Nothing if /proc does not answer in time.
[[nodiscard]] task<std::optional<server_activity>> sample_activity(server_base& server);

// The error of a service command that is killed at its deadline.
[[nodiscard]] error stalled_command(const service_command& command);

// Passes when the work has not advanced for `stall_limit`.
class progress_deadline {
public:
    progress_deadline(server_base& server, server_work work, duration stall_limit)
        : server_(server), work_(work), stall_limit_(stall_limit) {}
    progress_deadline(const progress_deadline&) = delete;
    progress_deadline& operator=(const progress_deadline&) = delete;
    virtual ~progress_deadline() = default;

    [[nodiscard]] boot_time at() const { return at_; }
    // The caller has seen progress by its own means.
    void extend();
    // It stays where it is from now on, for a limit that an operator has given.
    void fix() { fixed_ = true; }
    // To be called at least every progress_interval. Work that ends sooner costs no sample.
    task<void> poll();
    // Runs a service command that waits for the work, and kills it when the deadline passes.
    // Errors: those of server_base::run_service().
    task<result<void>> run(service_command command);

protected:
    // Each sample, and whether it showed progress.
    virtual task<void> examine(const server_activity& sample, bool advanced);
    [[nodiscard]] server_base& server() const { return server_; }

private:
    task<void> expiry();
    bool waits_for_gate(const server_activity& sample);

    server_base& server_;
    server_work work_;
    duration stall_limit_;
    work_meter meter_{};
    bool fixed_ = false;
    std::pair<pid_t, boot_time> gate_{};  // that recovery waits for, and since when
    boot_time at_ = platform::boot_now() + stall_limit_;
    boot_time next_sample_ = platform::boot_now() + progress_interval;
};

}  // namespace repld::postgres
