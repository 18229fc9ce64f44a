#include "node/task_health.hpp"

#include <utility>
#include <variant>

namespace repld {

namespace {

// Longer than the core waits before it retries a task on a server that is in service.
constexpr duration retries_over_after = std::chrono::seconds(3);

activity task_activity(const server_task& what) {
    const auto named = [](cause_id check, const char* action) {
        return activity{check, action,
                        "repld keeps retrying; see the repld and PostgreSQL logs on that node.",
                        true};
    };
    if (std::holds_alternative<set_commit_rule>(what))
        return named(cause_id::synchronous, "change synchronous_standby_names");
    if (std::holds_alternative<follow_upstream>(what))
        return named(cause_id::follow, "point PostgreSQL at its upstream");
    if (std::holds_alternative<rejoin_server>(what))
        return {cause_id::rejoin, "rejoin the cluster", "", true};  // the next step has the advice
    if (std::holds_alternative<promote_server>(what))
        return named(cause_id::promotion, "promote PostgreSQL");
    if (std::holds_alternative<start_standby>(what))
        return {cause_id::start, "start PostgreSQL", "", true};
    if (std::holds_alternative<restart_server>(what))
        return named(cause_id::start, "start PostgreSQL");
    if (std::holds_alternative<fence_server>(what) || std::holds_alternative<stop_server>(what))
        return named(cause_id::stop, "stop PostgreSQL");
    if (std::holds_alternative<freeze_server>(what))
        return named(cause_id::election, "detach PostgreSQL from its upstream");
    return named(cause_id::server_task, "complete an operation on PostgreSQL");
}

}  // namespace

void task_health::begin(std::uint64_t task, const server_task& what) {
    task_ = task;
    running_ = task_activity(what);
    // The feature that has asked for it reports its failure, and nobody retries it.
    if (std::holds_alternative<shut_down_server>(what) ||
        std::holds_alternative<start_primary>(what) || std::holds_alternative<lend_server>(what))
        running_.reset();
    const auto* change = std::get_if<set_commit_rule>(&what);
    rule_ = change != nullptr ? std::optional(change->rule) : std::nullopt;
}

void task_health::see(const event& e, boot_time now) {
    if (const auto* done = std::get_if<server_task_done>(&e)) end(*done, now);
    if (const auto* observed = std::get_if<server_seen>(&e)) observe(observed->seen, now);
}

void task_health::end(const server_task_done& done, boot_time now) {
    // A task that a newer one has cancelled has not failed.
    if (!running_ || done.task != task_) return;
    const activity what = *std::exchange(running_, std::nullopt);
    idle_since_ = now;
    // Between two attempts at a new rule the core restores the old one, which may well work.
    if (done.ok && rule_ && rule_ != failed_rule_) return;
    if (done.ok) return health_.clear(what);
    if (rule_) failed_rule_ = rule_;
    const error cause = done.failure.value_or(error{});
    health_.failed(what, error{errc::postgres, done.text, "", cause.hint, cause.kind});
    failed_.insert_or_assign(what.action, what);
}

// The goal of a failed task may be reached another way, as when a clone replaces a server that
// would not start. The core then stops retrying without any success of that task.
void task_health::observe(const server_observation& seen, boot_time now) {
    if (running_) return health_.retrying(*running_);
    const bool in_service = seen.state == server_state::primary ||
                            (seen.state == server_state::standby && seen.streaming);
    if (!in_service || now - idle_since_ < retries_over_after) return;
    for (const auto& [name, what] : failed_) health_.clear(what);
    failed_.clear();
}

}  // namespace repld
