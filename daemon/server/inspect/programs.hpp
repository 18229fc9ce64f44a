// Whether repld could restart, rewind and redirect this host's server: it needs the programs in
// postgres.bin_directory and a writable postgresql.auto.conf. Neither matters until a role changes.
#pragma once

#include <optional>

#include "async/asio.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

class server_service;

// Nothing: it could, the server does not run, or the disk does not answer.
[[nodiscard]] task<std::optional<diagnostic>> check_server_control(server_service& server);

}  // namespace repld
