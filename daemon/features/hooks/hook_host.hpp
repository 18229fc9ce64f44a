// Hands events and changes of role to the owner's commands, here and on the other nodes.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/action.hpp"
#include "core/cluster_state.hpp"
#include "core/event.hpp"
#include "core/server.hpp"
#include "features/hooks/hook_command.hpp"
#include "net/envelope.hpp"
#include "process/runner.hpp"

namespace repld {

// Commands of hooks, one after the other, in the order in which they came. Nothing waits for them.
struct hook_job {
    std::string name;  // "hooks.promotion for promotion of n2"
    process::command what;
};

// Event loop only. A command that still runs when the loop is destroyed is killed with its process
// group.
class hook_lane : public std::enable_shared_from_this<hook_lane> {
public:
    static constexpr std::size_t waiting_max = 200;

    // `tell` is given each outcome as an event.
    hook_lane(asio::any_io_executor executor, duration limit, std::function<void(const note&)> tell)
        : executor_(std::move(executor)), limit_(limit), tell_(std::move(tell)) {}

    void add(hook_job job);

private:
    static task<void> run(std::shared_ptr<hook_lane> self);
    task<void> run_one(hook_job job);

    asio::any_io_executor executor_;
    duration limit_;
    std::function<void(const note&)> tell_;
    std::deque<hook_job> waiting_;
    bool runs_ = false;
    bool full_ = false;  // and a warning was given
};

// R37: the owner's command that may refuse an automatic promotion of this node.
// Exit code 0 agrees, every other refuses. A command that was not found, was killed or did not end
// in time gives no verdict.
[[nodiscard]] promotion_verdict verdict_of(const result<process::command_outcome>& ran);

// Answers in any case, about a second after `limit` at the latest.
void ask_promotion_hook(const asio::any_io_executor& executor, process::command what,
                        duration limit,
                        std::function<void(promotion_verdict verdict, std::string text)> answer);

// Whether this node's server is the cluster's primary, from the point of view of the hooks. Pure.
enum class role_change { none, promotion, demotion };

class role_watch {
public:
    // `led`: by the value that this node accepted last, it was the primary when its daemon ended.
    explicit role_watch(bool led) : primary_(led) {}

    [[nodiscard]] role_change see(bool leads, bool writable, server_state server) {
        led_here_ = led_here_ || leads;
        if (leads && writable && !primary_) {
            primary_ = true;
            return role_change::promotion;
        }
        // A lead is given up only when the server is certainly not writable (R10). One that this
        // daemon has not held says nothing yet.
        const bool quiet = server == server_state::standby || server == server_state::stopped;
        if (primary_ && !leads && (led_here_ || quiet)) {
            primary_ = false;
            return role_change::demotion;
        }
        return role_change::none;
    }

private:
    bool primary_;
    bool led_here_ = false;
};

struct hook_surroundings {
    node_id self = 0;
    bool led = false;  // see role_watch
    std::function<const cluster_state*()> state;
    // Gets the outcomes of hooks. They run no further hook.
    std::function<void(const note&)> tell;
    std::function<void(const net::json&)> tell_others;
};

// Event loop only.
class hook_host {
public:
    hook_host(const asio::any_io_executor& executor, config::hooks_section hooks,
              hook_surroundings around);

    // An event of this node.
    void tell(const schema::event_row& what);
    // After each change of the core.
    void look(bool leads, bool writable, server_state server);
    // The body of a message from another member.
    void hear(node_id from, const net::json& told);

    // R37. Precondition: hooks.before_promotion is set.
    void judge(std::function<void(promotion_verdict verdict, std::string text)> answer);

private:
    void run(const schema::event_row& what);
    [[nodiscard]] hook_facts facts_of(const schema::event_row& what) const;

    asio::any_io_executor executor_;
    config::hooks_section hooks_;
    hook_surroundings around_;
    role_watch role_;
    node_id leader_ = 0, leader_before_ = 0;
    std::shared_ptr<hook_lane> roles_, events_;
};

}  // namespace repld
