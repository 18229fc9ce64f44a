// One attempt of this node to be elected: its phase, and the answers so far.
#pragma once

#include <map>
#include <optional>

#include "core/node/outbox.hpp"

namespace repld {

// The wait before a failed candidate tries again; it grows with each failure.
inline constexpr duration first_wait = std::chrono::milliseconds(60);
// How long a majority waits for the members that have not said their position yet.
inline constexpr duration opinion_grace = std::chrono::milliseconds(25);
// The news that a lease is over reaches the voters a little apart. Doubled each time.
inline constexpr duration news_pause = std::chrono::milliseconds(4);
inline constexpr duration catch_up_limit = std::chrono::seconds(2);

struct candidacy {
    enum class phase { looking, asking, catching_up, freezing, preparing };
    phase at = phase::looking;
    nonce attempt = 0;
    ballot under{};
    boot_time deadline{};
    boot_time asked_at{};  // for opinions, or for promises
    bool sent = false;     // the own promise is on disk
    std::optional<boot_time> majority_since;
    std::optional<boot_time> again_at;  // those that have not heard of a release are asked again
    duration again_after = news_pause;
    std::uint64_t freeze_task = 0;
    wal_position position{};
    wal_position asked_with{};  // an early freeze may end with more
    term_number refused = 0;    // the highest of a candidate that this node did not give way to
    unsigned caught_up = 0;     // attempts to fetch WAL from a node that cannot lead (R16)
    boot_time fetches_until = boot_time::max();
    std::map<node_id, prevote_answer> opinions;
    std::map<node_id, promise_answer> promises;

    // The newest value that this node or an answering node knows (R5). Its voters and its S decide
    // the election.
    [[nodiscard]] accepted_value newest(const durable_state& own) const {
        accepted_value best = *own.accepted;
        for (const auto& [id, opinion] : opinions)
            if (opinion.newer && best.older_than(*opinion.newer)) best = *opinion.newer;
        return best;
    }
};

}  // namespace repld
