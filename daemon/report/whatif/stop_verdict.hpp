// Whether a host may go down now: the one answer of `node ok-to-stop`, `node drain` and `doctor`.
// It is the forecast of the host's loss, after the switchover that an orderly stop begins with.
// Pure.
#pragma once

#include <map>
#include <vector>

#include "api/diagnostic.hpp"
#include "api/reservation.hpp"
#include "core/forecast.hpp"
#include "node/node_status.hpp"

namespace repld {

struct stop_facts {
    forecast_input input;
    std::map<node_id, node_status> statuses{};  // of the same members as `input.nodes`
    std::map<node_id, api::reservation_response> reservations{};

    [[nodiscard]] const cluster_state& state() const { return input.current.value; }
    // Null: that member is not reachable.
    [[nodiscard]] const node_status* status(node_id id) const {
        const auto found = statuses.find(id);
        return found != statuses.end() ? &found->second : nullptr;
    }
};

enum class stop_kind { shutdown, drain };

struct stop_verdict {
    std::vector<api::stop_obstacle> obstacles{};  // empty: it may go down
    node_id successor = 0;                        // if the node is the primary

    [[nodiscard]] std::string reason() const;  // clauses
    [[nodiscard]] std::string hint() const;
};

[[nodiscard]] stop_verdict judge_stop(const stop_facts& facts, node_id id, stop_kind kind);

// For `doctor`: makes it a problem that a voter is away, even as planned, if the loss of one more
// host would stop writes.
void add_margin_finding(const stop_facts& facts, std::vector<diagnostic>& findings);

// forecast_loss(), which knows only the synchronous standbys that repld manages, and the rest.
// `primary` may be null.
[[nodiscard]] forecast predict_loss(const forecast_input& input, const node_status* primary,
                                    const node_set& lost);

}  // namespace repld
