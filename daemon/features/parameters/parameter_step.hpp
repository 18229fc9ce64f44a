// One node's part of `cluster parameter`.
#pragma once

#include "api/parameters.hpp"
#include "node/services.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

// Errors: unreachable (the server is not available); configuration (nothing was changed); those of
// a statement or a reload. Only `apply` changes anything.
[[nodiscard]] task<api::reply<api::parameter_step_response>> run_parameter_step(
    node_services node, api::parameter_step_request request);

// Errors: configuration (an error in the files makes PostgreSQL ignore reloads); those of a query.
[[nodiscard]] task<result<void>> check_reloadable(postgres::connection& session);

// "postgresql.conf:12", with the path; empty: no file sets it.
[[nodiscard]] std::string parameter_source(const api::parameter_state& parameter);

}  // namespace repld
