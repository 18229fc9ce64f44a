// A person's orders for an election: this node shall stand, the failovers have been seen, or a
// majority of the voters is lost for good. The last is the only way to an election without a
// majority, and the person then answers for the promises P1 and P2. All other conditions of an
// election remain: leases, positions, promises of the remaining nodes (R39).
#pragma once

#include <optional>

#include "core/node/eligibility.hpp"
#include "core/node/identity.hpp"

namespace repld {

class mandate {
public:
    mandate(const node_config& config, outbox& out, standing& role, others& heard,
            const voter& votes, identity& identity, const eligibility& eligibility);

    void request(std::uint64_t id, const stand_for_election& r);
    void request(std::uint64_t id, const acknowledge_failovers& r);
    void request(std::uint64_t id, const force_quorum& r);
    // Why a quorum must not be forced now without the named nodes; nothing: it may be.
    [[nodiscard]] std::optional<error> why_not(const force_quorum& r) const;
    // The value without the lost nodes; unchanged when no quorum is forced.
    [[nodiscard]] cluster_state without_lost(const cluster_state& value) const;
    [[nodiscard]] bool forces_quorum() const {
        return now_ < lost_until_ && standing_.waives_missing_wal();
    }
    // For the voters.
    [[nodiscard]] std::optional<waiver> waived() const;
    // R41: `value` is about to be elected by a forced quorum, and `before` is it with the lost.
    void start_era(cluster_state& value, const cluster_state& before);
    // It is elected.
    void end();

private:
    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    standing& standing_;
    others& others_;
    const voter& voter_;
    identity& identity_;
    const eligibility& eligibility_;

    void hear_newest(const std::optional<accepted_value>& reported);

    node_set lost_;
    era_id overrides_;
    boot_time lost_until_{};
};

}  // namespace repld
