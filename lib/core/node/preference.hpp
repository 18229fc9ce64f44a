// R37: whether a candidate that could win should let another node go first, or wait for one.
#pragma once

#include "core/node/candidacy.hpp"
#include "core/node/mandate.hpp"
#include "core/ranking.hpp"

namespace repld {

class preference {
public:
    preference(const node_config& config, const outbox& out, const standing& role,
               const own_server& postgres, const others& heard, const eligibility& eligibility,
               const mandate& mandate)
        : config_(config),
          out_(out),
          durable_(out.durable()),
          standing_(role),
          postgres_(postgres),
          server_(postgres.seen()),
          others_(heard),
          eligibility_(eligibility),
          mandate_(mandate) {}

    [[nodiscard]] std::vector<contender> contenders(const candidacy& c,
                                                    const cluster_state& known) const;
    [[nodiscard]] std::optional<std::string> better_candidate(const candidacy& c) const;
    [[nodiscard]] bool misses_last_primary(const candidacy& c, const cluster_state& known) const;
    [[nodiscard]] std::optional<std::string> worth_waiting_for(const candidacy& c) const;

private:
    [[nodiscard]] bool awaits_recovery(const candidacy& c) const;
    [[nodiscard]] std::optional<std::string> ahead_of_forced(const candidacy& c) const;

    const node_config& config_;
    const outbox& out_;
    const durable_state& durable_;
    const standing& standing_;
    const own_server& postgres_;
    const server_observation& server_;
    const others& others_;
    const eligibility& eligibility_;
    const mandate& mandate_;
};

}  // namespace repld
