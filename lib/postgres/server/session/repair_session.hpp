// Sessions for work that must go on when clients have used up max_connections, as they do while
// their commits wait for a standby.
//
// A connection with replication=database runs SQL and matches the pg_hba.conf lines of its
// database, but takes one of the max_wal_senders slots. It accepts only the simple query protocol,
// so statements on these sessions must not have parameters.
#pragma once

#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"

namespace repld::postgres {

// Errors of all three: those of connection::open().

[[nodiscard]] task<result<std::unique_ptr<connection>>> open_on_walsender(std::string conninfo_text,
                                                                          duration limit);
// An ordinary session, or one on a walsender if the server has no free connection. Close it soon:
// standbys need those slots.
[[nodiscard]] task<result<std::unique_ptr<connection>>> open_for_repair(std::string conninfo_text,
                                                                        duration limit);
// The same on another member's server, where a walsender must not have this node's name (R21).
[[nodiscard]] task<result<std::unique_ptr<connection>>> open_source(std::string conninfo_text,
                                                                    duration limit);

}  // namespace repld::postgres
