// Checks whether the local server, which is running, would start again with its configuration.
#pragma once

#include <string>
#include <vector>

#include "api/parameters.hpp"
#include "async/asio.hpp"
#include "core/result.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld {

class host_service;
class server_service;

// Errors: those of a connection; io, timed_out.
[[nodiscard]] task<result<api::next_start>> check_next_start(host_service& host,
                                                             server_service& server);

// Why it would not start, or not accept clients, if postgresql.auto.conf had these changes. The
// server's own binary judges them in a scratch directory; nothing is changed. Errors as above.
[[nodiscard]] task<result<std::vector<std::string>>> start_obstacles(
    host_service& host, server_service& server, postgres::setting_changes changes);

}  // namespace repld
