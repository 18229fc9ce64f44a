// Whether this node may become the leader, the loss that this would bring, and its opinion of other
// candidates in a pre-vote (R19). Derived from the other parts; this one has no state.
#pragma once

#include <optional>
#include <string>

#include "core/node/leaving.hpp"
#include "core/node/objection.hpp"

namespace repld {

class eligibility {
public:
    eligibility(const node_config& config, outbox& out, const standing& role,
                const own_server& postgres, const others& heard, voter& votes,
                const leaving& leaving, const objection& objection);

    [[nodiscard]] std::optional<std::string> why_not_candidate() const;
    // `asked`: by a person, so that manual failover, failover_limit and a failed promotion do not
    // count. Missing WAL is no reason here: the node may fetch it from the others (R16).
    [[nodiscard]] std::optional<std::string> why_not_candidate(bool asked) const;
    struct obstacle {
        std::string reason;
        std::string details{};  // may change with every attempt
    };
    [[nodiscard]] std::optional<obstacle> why_not_by(const accepted_value& newest_value,
                                                     const wal_position& claimed) const;
    // R54. Apart from the others, because a streaming standby often learns of a confirmation
    // before it has looked at its own server.
    [[nodiscard]] std::optional<obstacle> why_short(const cluster_state& newest_value,
                                                    const wal_position& position) const;
    // True if it would promise.
    bool answer(const envelope& from, const prevote_request& m);

    [[nodiscard]] std::uint64_t known_loss() const;
    [[nodiscard]] std::optional<salvage_wal> worth_salvaging() const;
    // R35: the end of the WAL that this daemon hands out.
    [[nodiscard]] std::optional<wal_position> unsent() const;

private:
    [[nodiscard]] bool needs_unsent_wal() const;
    [[nodiscard]] bool offers_wal() const;
    [[nodiscard]] std::optional<wal_position> position_soon() const;
    [[nodiscard]] bool may_wait_for_primary() const;
    [[nodiscard]] std::optional<std::string> why_wait_for_unlogged() const;
    [[nodiscard]] std::optional<std::string> why_wait_for_primary(std::uint64_t lost) const;
    [[nodiscard]] bool is_needed(const cluster_state& s) const;

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    const standing& standing_;
    const own_server& postgres_;
    const server_observation& server_;
    const others& others_;
    voter& voter_;
    const leaving& leaving_;
    const objection& objection_;
};

}  // namespace repld
