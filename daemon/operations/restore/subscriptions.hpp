// Subscriptions in restored data. Their slots belong to the cluster that the backup was made of: if
// the restored server used them, that cluster's own subscriber would miss rows.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "operations/restore/side_server.hpp"

namespace repld {

// Disables all of them. Returns the names, with their databases. Precondition: the server beside
// the cluster shows the data. Errors: those of a statement.
[[nodiscard]] task<result<std::vector<std::string>>> disable_subscriptions(side_server s);

}  // namespace repld
