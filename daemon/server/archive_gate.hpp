// R26: the daemon's side of repld-gate. Tells it what the cluster knows, and keeps it in
// restore_command (docs/decisions/0017).
#pragma once

#include <memory>
#include <optional>

#include "async/disk_worker.hpp"
#include "node/scheduler.hpp"
#include "postgres/gate/gate_decision.hpp"
#include "server/server_context.hpp"

namespace repld {

class archive_gate {
public:
    // The references outlive this object.
    archive_gate(postgres::server_controller& server, const server_host_context& context,
                 const postgres::observation& last)
        : server_(server), context_(context), last_(last) {}

    void add_jobs(scheduler& jobs);
    void start();
    // Before a task: the gate then knows all that the core knew when it chose the task.
    task<void> prepare(const server_task& what);
    // Sets `unprotected`, and core.start_again if only a restart can keep foreign WAL out.
    void describe(postgres::observation& seen);
    // Recovery bypasses the gate, and would not after a restart.
    [[nodiscard]] bool needs_restart() const;

    // What this node's election says about the WAL beyond its own, `complete` excepted.
    [[nodiscard]] postgres::promotion_facts promotion_facts(const promote_server& wanted) const;
    // The gate follows these facts for as long as the result exists.
    [[nodiscard]] task<std::shared_ptr<void>> begin_promotion(postgres::promotion_facts facts);

private:
    [[nodiscard]] std::optional<postgres::gate_state> wanted_state();
    task<void> publish(duration limit);
    struct setting_basis {
        pid_t postmaster = 0;
        std::string loaded_at{};
        bool in_recovery = false;
        bool wanted = false;
        bool operator==(const setting_basis&) const = default;
    };

    [[nodiscard]] setting_basis current_basis() const;
    [[nodiscard]] bool needs_setting() const;
    task<void> keep_setting();
    void hold();

    postgres::server_controller& server_;
    const server_host_context& context_;
    const postgres::observation& last_;
    async::disk_worker disk_{};

    std::uint64_t started_ = 0;  // this process, in clock ticks
    std::optional<std::optional<postgres::gate_state>> published_{};
    std::string config_file_{};
    ballot promised_{};
    boot_time led_at_{};  // when a leader was last known
    boot_time held_until_{};
    boot_time gated_at_{};  // when recovery last had the gate, or did not need it
    std::weak_ptr<postgres::gate_state> promotion_{};
    lsn replayed_{};  // when the promotion's wait was last extended
    postgres::gate_obstacle obstacle_ = postgres::gate_obstacle::none;
    setting_basis kept_{};  // for which the setting was last kept
};

}  // namespace repld
