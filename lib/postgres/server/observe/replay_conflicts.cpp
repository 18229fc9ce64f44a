#include "postgres/server/observe/replay_conflicts.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld::postgres {

// A wait for a lock shows the lock. A wait for a snapshot does not: the session with the oldest
// rows is then the first in the way. Neither does a wait for a page: a session reads a table there,
// with a snapshot and a lock on the table. An idle cursor never lets go, while a query ends by
// itself. PostgreSQL 19 calls that wait BufferCleanup.
std::string_view replay_conflicts_sql() noexcept {
    return R"(
WITH all_sessions AS MATERIALIZED (SELECT * FROM pg_catalog.pg_stat_get_activity(NULL)),
  startup AS (SELECT pid, wait_event AS event,
      CASE wait_event WHEN 'BufferCleanup' THEN 'BufferPin' ELSE wait_event_type END AS kind
    FROM all_sessions WHERE backend_type = 'startup'),
  locks AS MATERIALIZED (SELECT * FROM pg_catalog.pg_lock_status()
    WHERE EXISTS (SELECT FROM startup WHERE kind IN ('Lock', 'BufferPin'))),
  holders AS (SELECT h.pid FROM locks h JOIN locks w ON h.granted AND NOT w.granted
    AND w.pid = (SELECT pid FROM startup) AND h.pid <> w.pid AND h.locktype = w.locktype
    AND h.database IS NOT DISTINCT FROM w.database AND h.relation IS NOT DISTINCT FROM w.relation
    AND h.classid IS NOT DISTINCT FROM w.classid AND h.objid IS NOT DISTINCT FROM w.objid)
SELECT a.pid, a.usesysid AS role, a.application_name AS application,
  pg_catalog.host(a.client_addr) AS address,
  floor(extract(epoch FROM clock_timestamp() - a.xact_start))::bigint AS seconds
FROM all_sessions a CROSS JOIN startup s
WHERE a.backend_type = 'client backend' AND a.pid <> pg_catalog.pg_backend_pid() AND CASE
  WHEN s.kind = 'Lock' THEN a.pid IN (SELECT pid FROM holders)
  WHEN s.event LIKE 'RecoveryConflict%' THEN a.backend_xmin IS NOT NULL
  WHEN s.kind = 'BufferPin' THEN a.backend_xmin IS NOT NULL
    AND a.pid IN (SELECT pid FROM locks WHERE granted AND locktype = 'relation')
  ELSE false END
ORDER BY s.kind = 'BufferPin' AND a.state = 'active',
  pg_catalog.age(a.backend_xmin) DESC NULLS LAST, a.xact_start)";
}

std::string describe_conflict(const row_set& rows, std::size_t row) {
    std::string details = fmt::format(R"("{}")", rows.text(row, "application"));
    if (const std::string from = rows.text(row, "address"); !from.empty())
        details += fmt::format(" from {}", from);
    if (const std::string age = rows.text(row, "seconds"); !age.empty())
        details += fmt::format(", running for {} s", age);
    return fmt::format("process {} ({})", rows.text(row, "pid"), details);
}

}  // namespace repld::postgres
