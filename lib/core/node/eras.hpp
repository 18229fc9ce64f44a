// R41: keeps the two sides of a forced quorum apart. Every message from another node passes through
// here, so the other parts see only ballots and values that they may compare with their own.
#pragma once

#include <optional>
#include <string>

#include "core/node/reign.hpp"

namespace repld {

class eras {
public:
    eras(outbox& out, standing& role, others& heard, const rounds& rounds, reign& reign);

    // False: the message is dropped. Otherwise it may have been stripped of another era's state.
    [[nodiscard]] bool admits(message_received& m);
    void hear(const replaced_after_force& e);
    void hear(const era_notice& notice);
    void time_passes();

private:
    [[nodiscard]] era_notice notice_from(const cluster_state* value, node_id id, era_id era) const;
    void learn(const era_notice& heard, bool expected);

    outbox& out_;
    const durable_state& durable_;
    standing& standing_;
    others& others_;
    const rounds& rounds_;
    reign& reign_;
    boot_time next_notice_{};
};

// Why a node that has heard of another era stands still. Precondition: it has.
[[nodiscard]] std::string describe_other_era(const durable_state& state);

}  // namespace repld
