// The pause of an operation (R34): requests it, stops and starts the primary during it, and ends it
// if it outlasts the operation.
#pragma once

#include <functional>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "core/result.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

// How long a daemon that started during a pause may take to lead again.
inline constexpr duration lead_again_limit = std::chrono::seconds(30);

[[nodiscard]] inline bool another_leads(const cluster_service& cluster) {
    return cluster.leader() != 0 && cluster.leader() != cluster.id();
}

// A majority that does not answer in time may still agree later. So an error is returned only once
// state() says for certain whether the cluster is paused for this, when the work is no longer
// `wanted` (empty: it always is), or after two minutes. work_pause_watch ends a pause that is
// committed later still, if it has a number. Errors: those of a change of the register.
[[nodiscard]] task<result<void>> pause_for_work(const node_services& node, pause_note note,
                                                std::function<bool()> wanted = {});

// Waits until the core or a majority confirms that no other node leads. Errors: needs_person.
[[nodiscard]] task<result<void>> may_start_own(const node_services& node);

// Why the running server would not start again. Nothing: no obstacle was found.
task<std::optional<std::string>> why_no_next_start(const node_services& node);

// Succeeds also if the server is down already.
[[nodiscard]] task<result<void>> stop_own(const node_services& node);
// Starts the server as the primary, unless another node may lead by now. Succeeds also if it runs
// already. Errors: needs_person, those of a start.
[[nodiscard]] task<result<void>> start_own(const node_services& node);
// The same if the host may have rebooted meanwhile, and started the server as a standby.
task<result<void>> start_own_as_primary(const node_services& node);

// Resumes a cluster that is paused for an operation that is over: the majority committed the pause
// after the operation gave up waiting for it, or the operation died.
class work_pause_watch {
public:
    // Whether an operation on this host needs the pause with that number, or may need it.
    using question = std::function<task<bool>(nonce work)>;
    work_pause_watch(const node_services& node, question is_needed);
    void add_jobs(scheduler& jobs);
    // Call this when the register has changed.
    void soon() { job_.wake(); }

private:
    task<void> check();
    task<void> end_pause(nonce work);

    cluster_service& cluster_;
    event_service& events_;
    host_service& host_;
    question is_needed_;
    scheduler::handle job_;
};

}  // namespace repld
