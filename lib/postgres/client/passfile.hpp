// libpq's password file.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

// The password of the first line that matches this server, for a normal or a replication
// connection. Pure.
[[nodiscard]] std::optional<std::string> find_password(std::string_view passfile,
                                                       const conninfo& server);

// The content of the file that libpq would use: `passfile` of the conninfo, $PGPASSFILE or
// ~/.pgpass. Empty if there is none, or if group or others have access to it. Blocks on the disk.
[[nodiscard]] std::string read_passfile(const conninfo& own);

}  // namespace repld::postgres
