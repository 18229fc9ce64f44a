// Lets pg_rewind read from a source that has no free connection.
//
// A walsender could serve it (repair_session.hpp), but rejects the extended query protocol that
// pg_rewind uses. The relay accepts pg_rewind on a private socket, and runs each of its statements
// as a simple query. Binary results come from a binary cursor.
#pragma once

#include <filesystem>
#include <string>

#include "postgres/rewind/rewind_run.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {

// As run_pg_rewind(). The socket is in a subdirectory of `state_directory`. An error means that
// pg_rewind was not started: those of open_on_walsender(); io.
[[nodiscard]] task<result<rewind_outcome>> run_pg_rewind_relayed(
    local_server& server, std::filesystem::path state_directory, std::string source_conninfo,
    rewind_run how, duration limit);

}  // namespace repld::postgres
