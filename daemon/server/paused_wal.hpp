// R26, on the primary of a paused cluster: remembers the last WAL record that its server has
// written, in the state directory. Data without that record is an older copy, wherever its WAL
// ends.
#pragma once

#include <optional>

#include "node/scheduler.hpp"
#include "server/server_context.hpp"

namespace repld {

// In the pause of a restart, a restore or an upgrade, repld itself looks after the primary's data.
[[nodiscard]] inline bool is_paused_by_operator(const cluster_state& state) {
    return state.paused && state.paused->work == 0 && !state.paused->dissolves;
}

class paused_wal {
public:
    // The references outlive this object.
    paused_wal(postgres::local_server& server, const server_host_context& context,
               const postgres::observation& last)
        : server_(server), context_(context), last_(last) {}

    void add_jobs(scheduler& jobs);
    // This node is the primary of a cluster that an operator has paused.
    [[nodiscard]] bool applies() const;
    [[nodiscard]] const std::optional<postgres::wal_fingerprint>& record() const { return record_; }

private:
    [[nodiscard]] std::filesystem::path file() const;
    [[nodiscard]] bool is_writing() const;
    [[nodiscard]] bool has_stopped() const;
    [[nodiscard]] bool is_due() const;
    task<void> load();
    task<void> update();
    task<void> store();

    postgres::local_server& server_;
    const server_host_context& context_;
    const postgres::observation& last_;

    std::optional<postgres::wal_fingerprint> record_{};
    std::optional<postgres::wal_fingerprint> stored_{};
    std::optional<postgres::wal_fingerprint> at_start_{};  // of `writer_`
    pid_t writer_ = 0;  // the postmaster that has run as the primary; 0: its end has been read
    lsn read_at_{};     // the flushed position at the last update
    boot_time not_before_{};
};

}  // namespace repld
