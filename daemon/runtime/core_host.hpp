// Runs the core: one event at a time, and its actions in their order. Owns the node, the register's
// store and the timer. Event loop only; nothing here waits for the disk or the network.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "async/asio.hpp"
#include "boot_timer.hpp"
#include "core/node.hpp"
#include "storage/async_store.hpp"

namespace repld {

// Functions that carry out the core's actions. They run on the event loop and must not block. They
// may feed events back.
struct core_effects {
    std::function<void(const send&)> send_message;
    std::function<void(std::uint64_t task, const server_task&)> run_server_task;
    std::function<void()> observe_now;
    std::function<void(const note&)> tell;
    // After every step: the state or the role may have changed.
    std::function<void()> changed;
    // Only where a guard, or a fence_command, is configured.
    std::function<void(const guard_order&)> order_guard{};
    std::function<void(const run_fence_command&)> run_fence_command{};
    std::function<void(const judge_promotion&)> ask_owner{};
    // Right before each action is carried out; for tests that halt the daemon there.
    std::function<void(const action&)> before{};
};

class core_host {
public:
    core_host(asio::any_io_executor executor, std::shared_ptr<boot_alarms> alarms,
              node_config config, durable_state durable,
              std::unique_ptr<storage::async_store> store, core_effects effects);

    // errc::io: no timer is to be had.
    result<void> start();
    // Ends the timer and the store, which waits a while for the write in progress.
    void stop();

    // An event that is fed from within a step is queued. Nothing may throw through a step: a daemon
    // that goes on after half a step is worse than a dead one.
    void feed(event e) noexcept;
    // Feeds an operator's request and waits for its reply; errc::timed_out after `limit` (it may
    // still be committed).
    task<result<void>> request(decltype(operator_request::what) what, duration limit);

    [[nodiscard]] const node& core() const { return node_; }
    // The disk is full, and the register uses its reserve.
    [[nodiscard]] bool state_disk_is_full() const { return store_->tight(); }

private:
    struct pending_request {
        explicit pending_request(const asio::any_io_executor& executor) : timer(executor) {}
        asio::steady_timer timer;
        std::optional<result<void>> outcome;
    };

    void step(const event& e);
    void take(const event& e);
    void carry_out(std::vector<action> actions);
    void carry_out(persist& a);
    void carry_out(repld::send& a) { effects_.send_message(a); }
    void carry_out(run_server_task& a) { effects_.run_server_task(a.task, a.what); }
    void carry_out(observe_now&) { effects_.observe_now(); }
    void carry_out(note& a) { effects_.tell(a); }
    void carry_out(reply& a);
    void carry_out(guard_order& a) {
        if (effects_.order_guard) effects_.order_guard(a);
    }
    void carry_out(run_fence_command& a) {
        if (effects_.run_fence_command) effects_.run_fence_command(a);
    }
    void carry_out(judge_promotion& a) {
        if (effects_.ask_owner) effects_.ask_owner(a);
    }
    void arm_timer();

    asio::any_io_executor executor_;
    node node_;
    std::unique_ptr<storage::async_store> store_;
    core_effects effects_;
    boot_timer timer_;
    std::deque<event> queue_;  // fed from within a step
    bool stepping_ = false;
    bool stopped_ = false;
    std::uint64_t last_request_ = 0;
    std::map<std::uint64_t, std::shared_ptr<pending_request>> pending_;
};

}  // namespace repld
