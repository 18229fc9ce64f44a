// R34, on a standby: the primary of a paused cluster may come back with older data on the same
// timeline, and a stream from it would overwrite this server's WAL. So once the stream has ended,
// this compares the last record here with the primary's WAL. The core keeps the server detached
// until they match.
#pragma once

#include <optional>
#include <string>

#include "node/scheduler.hpp"
#include "server/server_context.hpp"

namespace repld {

class paused_upstream {
public:
    // The references outlive this object.
    paused_upstream(postgres::local_server& server, const server_host_context& context,
                    const postgres::observation& last)
        : server_(server), context_(context), last_(last) {}

    // `observe`: asks for a look at the server.
    void add_jobs(scheduler& jobs, std::function<void()> observe);
    // Sets core.paused_primary and `last_record`.
    void describe(postgres::observation& seen);

private:
    [[nodiscard]] bool follows_paused_primary() const;
    [[nodiscard]] bool concerns(const postgres::observation& seen) const;
    [[nodiscard]] bool streams_from_primary(const postgres::observation& seen) const;
    [[nodiscard]] bool is_due() const;
    task<void> compare();
    task<void> read_replayed(wal_position replayed, duration limit);
    task<void> read_stopped();
    task<void> detach_stopped();
    task<result<void>> find_match(postgres::observation seen);

    postgres::local_server& server_;
    const server_host_context& context_;
    const postgres::observation& last_;
    std::function<void()> observe_{};

    pid_t matched_ = 0;      // the postmaster whose WAL the primary is known to continue
    pid_t walreceiver_ = 0;  // that has streamed from the primary since the match
    pid_t streamed_ = 0;     // the last postmaster that was seen streaming
    std::string why_not_{};
    // The last record that is known to have come from the primary. It outlasts a restart.
    std::optional<postgres::wal_fingerprint> last_record_{};
    // The replay position of `streamed_`, until its WAL has been read or another postmaster runs.
    std::optional<wal_position> replayed_{};
    boot_time not_before_{};

    // While this server is stopped. A start by hand would stream from the configured upstream.
    std::string primary_instance_{};  // the first that has answered
    bool primary_has_stopped_ = false;
    bool is_detached_ = false;
};

}  // namespace repld
