// R26: compares this standby's WAL with the primary's, and marks the server as strayed if it
// differs.
#pragma once

#include "server/server_context.hpp"
#include "server/task_lane.hpp"

namespace repld {

class origin_check {
public:
    // The references outlive this object.
    origin_check(postgres::local_server& server, const server_host_context& context,
                 const task_lane& tasks)
        : server_(server), context_(context), tasks_(tasks) {}

    // For WAL that is unproven. Errors: refused (it differs, or cannot be compared), those of a
    // connection.
    task<result<void>> prove(verify_wal t);

    // The origin record cannot show that the data directory was exchanged, or what the archive has
    // supplied. So proven WAL is compared too: after each start, and while it does not stream.
    [[nodiscard]] bool has_checked(const postgres::observation& seen) const {
        return seen.postmaster == checked_;
    }
    [[nodiscard]] bool is_due(const postgres::observation& seen) const;
    void forget() { checked_ = 0; }
    // It has a new upstream, and needs a moment to stream.
    void postpone();
    // Fails only if the WAL certainly differs.
    task<result<void>> check(postgres::observation seen, duration limit);

private:
    [[nodiscard]] bool can_compare(const postgres::observation& seen) const;
    task<result<void>> reject(timeline_id timeline);

    postgres::local_server& server_;
    const server_host_context& context_;
    const task_lane& tasks_;
    pid_t checked_ = 0;  // the postmaster whose WAL was last found equal
    boot_time not_before_{};
    duration pause_{};  // grows while the WAL cannot be compared
};

}  // namespace repld
