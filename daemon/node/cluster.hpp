// The cluster as this node's core knows it. Event loop only.
#pragma once

#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/node.hpp"
#include "node/change_signal.hpp"

namespace repld {

class cluster_service {
public:
    using core_request = decltype(operator_request::what);

    cluster_service() = default;
    cluster_service(const cluster_service&) = delete;
    cluster_service& operator=(const cluster_service&) = delete;
    virtual ~cluster_service() = default;

    [[nodiscard]] virtual node_id id() const = 0;
    // Null: this node is in no cluster yet. Invalid after the next co_await.
    [[nodiscard]] virtual const cluster_state* state() const = 0;
    [[nodiscard]] virtual node_view view() const = 0;
    [[nodiscard]] virtual const durable_state& durable() const = 0;
    [[nodiscard]] virtual bool leads() const = 0;
    // For the rare questions: may_start(), outlook(), report(), why_not_force().
    [[nodiscard]] virtual const node& core() const = 0;
    // This node's entry in the list of members, according to repld.yaml.
    [[nodiscard]] virtual member own_member() const = 0;
    // The refusal for a command that needs a cluster.
    [[nodiscard]] virtual error not_in_a_cluster() const = 0;

    // Waits for the core's reply. errc::timed_out after `limit`: it may still be committed.
    virtual task<result<void>> request(core_request what, duration limit) = 0;
    virtual void feed(event e) = 0;

    // 0: none is known.
    [[nodiscard]] node_id leader() const { return view().leader; }
    // Whether a request comes from the leader. A daemon that has just started, or has missed an
    // election, learns of the leader only with the next heartbeat.
    task<bool> is_leader(node_id sender) {
        // More than a shared witness waits for one by default, and less than any sender waits.
        constexpr duration limit = std::chrono::seconds(6);
        const auto known = [this, sender] { return leader() == sender; };
        co_return co_await changes.until(known, platform::boot_now() + limit);
    }
    // Null: no such member, or no cluster.
    [[nodiscard]] const member* find(node_id of) const {
        return state() != nullptr ? state()->find(of) : nullptr;
    }
    [[nodiscard]] bool is_member() const { return find(id()) != nullptr; }
    [[nodiscard]] std::string quoted_name(node_id of) const {
        return repld::quoted_name(state(), of);
    }
    // Between two heartbeats.
    [[nodiscard]] duration interval() const {
        return state() != nullptr ? state()->settings.heartbeat_interval
                                  : cluster_settings{}.heartbeat_interval;
    }
    // Lets the core see the current time, so that a lease that has just expired counts (R12).
    void advance_clock() { feed(tick{platform::realtime_since_epoch()}); }

    // Notified after each step of the core and each message from a peer.
    change_signal changes;

    // A command relies on state() until it ends, and holds the result for as long. Null: the state
    // is about to be forgotten.
    [[nodiscard]] std::shared_ptr<void> keep_state() const {
        return forgetting_.expired() ? keepers_ : nullptr;
    }
    // Call this right before a request that makes state() null. False: a command is still running.
    task<bool> await_commands(duration limit) {
        const auto waiting = std::make_shared<bool>();
        forgetting_ = waiting;
        const auto ended = [this] { return keepers_.use_count() == 1; };
        co_return co_await changes.until(ended, platform::boot_now() + limit);
    }

private:
    std::shared_ptr<void> keepers_ = std::make_shared<bool>();
    std::weak_ptr<void> forgetting_;
};

}  // namespace repld
