// R11: a voter has promised a higher ballot, so the leader prepares an even higher one and leads on
// meanwhile. A daemon that took over from its guard does the same (R31).
#pragma once

#include <map>
#include <optional>

#include "core/node/identity.hpp"

namespace repld {

class next_ballot {
public:
    next_ballot(const node_config& config, outbox& out, const own_server& postgres,
                const guard_watch& guard, voter& votes, rounds& rounds, reign& reign,
                const identity& identity);

    // A lead begins.
    void begin(const ballot& highest_seen);
    void see(const ballot& promised);
    [[nodiscard]] bool is_needed() const;
    void ask();
    void hear(node_id from, const promise_answer& m);
    void judge();
    void repeat_or_give_up();
    void wake(alarm& next) const;

private:
    void request_promises();

    struct question {
        ballot under{};
        nonce attempt = 0;
        boot_time since{};
        boot_time repeat_at{};
        std::map<node_id, promise_answer> promises;
    };

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    const server_observation& server_;
    const guard_watch& guard_;
    voter& voter_;
    rounds& rounds_;
    reign& reign_;
    const identity& identity_;

    std::optional<question> asked_;
    boot_time not_before_{};
    ballot highest_seen_{};
};

}  // namespace repld
