// Finds, while the old server still accepts writes, what pg_upgrade --check does not: it starts an
// empty cluster of the new version with this host's real files, and restores the schema into it.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "postgres/upgrade/upgrade_home.hpp"
#include "postgres/upgrade/upgrade_trial.hpp"

namespace repld::postgres {

struct rehearsal_request {
    trial_request trial{};
    server_home before{};
    server_home after{};
    int from = 0;         // major version
    bool moves = false;   // the upgrade changes version numbers in paths
    bool schema = false;  // restore the schema too
};

struct rehearsal_outcome {
    std::optional<error> start_failure{};
    std::optional<error> schema_failure{};
    std::optional<error> schema_untested{};  // it could not be dumped
    std::vector<std::string> left_behind{};  // see carry_configuration()
};

// Leaves nothing behind. An error means that the rehearsal could not take place: those of
// in_trial_place() and initdb, io, timed_out.
[[nodiscard]] task<result<rehearsal_outcome>> rehearse_upgrade(rehearsal_request request);

}  // namespace repld::postgres
