// The questions that a rewind or a clone asks the other server beforehand.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {

// Waits until the source's control file is on `timeline` or a later one. pg_rewind uses that file,
// and it changes with the first checkpoint after a promotion. Returns its timeline. Errors: refused
// (not in time), configuration, unreachable, postgres.
[[nodiscard]] task<result<timeline_id>> wait_for_timeline(std::string conninfo_text,
                                                          timeline_id timeline, boot_time deadline);
// `report` gets the reason for waiting after each attempt. It may be empty.
[[nodiscard]] task<result<timeline_id>> wait_for_timeline(
    std::string conninfo_text, timeline_id timeline, boot_time deadline,
    std::function<void(const std::string&)> report);

// The source's history of that timeline; empty for timeline 1. Needs a role with REPLICATION.
[[nodiscard]] task<result<std::vector<timeline_switch>>> read_history(std::string conninfo_text,
                                                                      timeline_id timeline,
                                                                      duration limit);

// Part of a file in the source's pg_wal, read with the function that pg_rewind uses. nullopt: there
// is no such file, or it is too short. `bytes`: at most 4 MiB, since the text on the wire is twice
// as long. Errors: those of connection::query_simple().
[[nodiscard]] task<result<std::optional<std::string>>> read_source_wal(connection& source,
                                                                       std::string name,
                                                                       std::uint64_t offset,
                                                                       std::uint64_t bytes,
                                                                       boot_time deadline);

}  // namespace repld::postgres
