// Carries subscriptions across a major upgrade. From a version before 17, pg_upgrade recreates them
// disabled, without their tables and without their position; once enabled, such a subscription
// confirms changes and discards them. The positions of other replication origins are lost as well.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "postgres/upgrade/upgrade_server.hpp"

namespace repld::postgres {

// Of the connected database: each "name" (subscription and table) whose initial copy has not
// finished. That copy uses a slot that is named after the old cluster.
inline constexpr const char* unsynchronized_tables_question = R"(
SELECT pg_catalog.format('%I (table %s)', s.subname, r.srrelid::pg_catalog.regclass) AS name
FROM pg_catalog.pg_subscription_rel r JOIN pg_catalog.pg_subscription s ON s.oid = r.srsubid
WHERE r.srsubstate <> 'r' AND (s.subenabled OR r.srsubstate <> 'i') ORDER BY 1)";

// The statements that restore the state in one database of the new cluster.
struct subscription_script {
    std::string database{};
    std::string sql{};
};

// Both start the server and stop it again; after an error it may still run. Precondition: it was
// shut down cleanly. Errors: refused (a table is still being copied), those of the server and of
// its statements.
[[nodiscard]] task<result<std::vector<subscription_script>>> save_subscriptions(private_server old);
[[nodiscard]] task<result<void>> restore_subscriptions(private_server fresh,
                                                       std::vector<subscription_script> scripts);

}  // namespace repld::postgres
