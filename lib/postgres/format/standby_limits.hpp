// The parameters that stop a standby's replay if they are lower than on its primary.
// tests/integration/test_standby_limits.py classifies every candidate of every version.
#pragma once

#include <string>
#include <vector>

namespace repld::postgres {

// It sizes the table of replication origins. Neither the WAL nor the control file has the primary's
// value, so replay fails only at the first origin that does not fit (replorigin_advance() and
// StartupReplicationOrigin() in origin.c).
[[nodiscard]] inline const char* origin_limit_name(int major) {
    return major >= 18 ? "max_active_replication_origins" : "max_replication_slots";
}

// The first five are those of CheckRequiredParameterValues() in xlog.c.
[[nodiscard]] inline std::vector<std::string> standby_limits(int major) {
    return {"max_connections",           "max_worker_processes",      "max_wal_senders",
            "max_prepared_transactions", "max_locks_per_transaction", origin_limit_name(major)};
}

// Those of any supported version.
[[nodiscard]] inline std::vector<std::string> all_standby_limits() {
    std::vector<std::string> names = standby_limits(18);
    names.emplace_back(origin_limit_name(17));
    return names;
}

}  // namespace repld::postgres
