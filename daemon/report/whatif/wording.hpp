// A forecast as an operator reads it: the reasons, the side effects and the remedies. Pure.
#pragma once

#include <string>
#include <vector>

#include "api/doctor.hpp"
#include "api/promotion_concern.hpp"
#include "api/whatif.hpp"

namespace repld {

struct loss_scenario {
    api::whatif_scope scope = api::whatif_scope::host;
    std::string name;
    node_set lost;
};

// Everything but `source` and the rows.
[[nodiscard]] api::whatif_response describe_cluster(const forecast_input& input);
[[nodiscard]] api::whatif_row describe_forecast(const forecast_input& input,
                                                const loss_scenario& scenario,
                                                const forecast& predicted);
// Adds what would stop working although writes continue.
void add_side_effects(const forecast_input& input, const loss_scenario& scenario,
                      const forecast& predicted, const std::vector<promotion_concern>& concerns,
                      api::whatif_row& row);

// Adds the findings of `doctor`, after its other checks: a cause that those report is not repeated.
// `rows`: one for each host and each location.
void add_whatif_findings(const cluster_state& state, const std::vector<api::whatif_row>& rows,
                         std::vector<diagnostic>& findings);

// Why only the primary is certain to have every acknowledged commit, as a sentence.
// Precondition: synchronous mode, without slack.
[[nodiscard]] std::string describe_sole_holder(const cluster_state& state);

}  // namespace repld
