// Collects the facts of this node's server. The queries use connections of their own, so that a
// slow answer delays nothing else.
#pragma once

#include <optional>
#include <string>

#include "api/server_facts.hpp"
#include "async/asio.hpp"
#include "core/result.hpp"
#include "server/inspect/json_access.hpp"

namespace repld {

class host_service;
class server_service;

// Only what SQL can report. `conninfo`: the superuser's. Errors: those of postgres::connection;
// protocol.
[[nodiscard]] task<result<api::server_facts>> query_server_facts(std::string conninfo,
                                                                 duration limit);

// The same with the facts of its disk and its archiver.
[[nodiscard]] task<api::server_facts> collect_instance_facts(const host_service& host,
                                                             server_service& server);

// Nothing: the server does not answer. Precondition: this is a data node.
[[nodiscard]] task<std::optional<api::config_facts>> collect_config_facts(const host_service& host);

// The arguments of json_build_object() that yield an api::config_file_errors.
[[nodiscard]] std::string file_errors_sql();

}  // namespace repld
