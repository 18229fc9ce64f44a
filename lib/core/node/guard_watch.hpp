// The node's view of this host's guard: its orders, its confirmations (R30), and the token that it
// keeps for the next daemon (R7, R31).
#pragma once

#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "core/node/outbox.hpp"

namespace repld {

class guard_watch {
public:
    guard_watch(const node_config& config, outbox& out);

    [[nodiscard]] bool exists() const { return config_.guard.has_value(); }
    // Proves to a voter that this process holds the lease.
    [[nodiscard]] nonce token() const { return token_; }
    // At the start: the guard may be armed for a lead that is over. An unreachable guard counts as
    // such, with token 0 and the present time as its deadline.
    void begin() { unsettled_ = exists() && config_.guard->armed_until; }
    // The guard killed the previous daemon of this node: its token and its deadline go on.
    void take_over();

    // Both return the number of the order. `margin`: how long before its deadline the daemon is to
    // act.
    std::uint64_t arm(boot_time until, duration margin);
    std::uint64_t disarm(bool paused = false);
    [[nodiscard]] const std::optional<boot_time>& ordered() const { return ordered_; }
    [[nodiscard]] const std::optional<boot_time>& armed() const { return armed_; }  // as confirmed
    // The margin of the last order; 0: the previous daemon gave it.
    [[nodiscard]] duration margin() const { return margin_; }
    [[nodiscard]] bool is_armed() const { return exists() && armed_ && out_.now() < *armed_; }
    // Is it certain to fence this server until `needed`?
    [[nodiscard]] bool covers(boot_time needed) const;
    // May it let this server write until after `end`? Orders without an answer count too.
    [[nodiscard]] bool may_outlast(boot_time end) const;
    [[nodiscard]] bool has_failed() const { return failed_; }

    // The deadline of the order that was answered; nothing: that order disarms the guard.
    struct answer {
        std::optional<boot_time> armed_until;
    };
    [[nodiscard]] std::optional<answer> hear(const guard_done& e, bool leads);

    // R10: a lead is over. Node and guard forget the token. Later messages leave only after the
    // guard has forgotten it.
    void renew_token() { token_ = out_.random(); }
    void disarm_for_good();
    void when_disarmed(std::uint64_t after, action a);
    [[nodiscard]] bool withholds_actions() const { return !gated_.empty(); }

    // Precondition: this node does not lead.
    void settle(server_state server);

private:
    std::uint64_t order(std::optional<boot_time> armed_until, bool paused, duration margin);

    const node_config& config_;
    outbox& out_;
    nonce token_;
    std::uint64_t order_ = 0;
    struct sent_order {
        std::uint64_t number = 0;
        std::optional<boot_time> armed_until{};
        duration margin{};
    };
    std::deque<sent_order> unanswered_;
    std::optional<boot_time> ordered_;
    std::optional<boot_time> armed_;
    duration margin_{};
    bool failed_ = false;
    bool unsettled_ = false;  // it may be armed for a reign that is over
    boot_time unsettled_since_{};
    boot_time not_before_{};  // told to disarm again not before this
    std::uint64_t gate_ = 0;  // the order whose answer lets the waiting actions leave
    std::vector<std::pair<std::uint64_t, action>> gated_;
};

}  // namespace repld
