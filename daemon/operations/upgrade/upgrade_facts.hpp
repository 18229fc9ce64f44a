// The facts that the checks before a major upgrade need: of each host, and of the old server.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

#include "async/asio.hpp"
#include "core/result.hpp"

namespace repld {

class local_node;

// {"version", "programs" (a directory that a person named), "extensions", "extension_versions"} ->
// {"programs"} or {"no_programs", "hint"}; "layout": why the data cannot be replaced here,
// "layout_hint"; "new_data": where they will lie, if in another place; "configuration",
// "new_configuration";
// "unknown_settings" (left out), "owner_settings" (with their places, for the owner to take out),
// "missing_extensions", "older_extensions", "missing_libraries", "free_bytes". A witness says
// nothing.
[[nodiscard]] task<nlohmann::json> upgrade_facts(local_node& here, nlohmann::json args);

// Logs a request that names a directory of programs ("programs", "by", "from_witness"), and checks
// that directory. Call this before any program in it runs. Errors: refused, timed_out.
[[nodiscard]] task<result<void>> admit_named_programs(local_node& here, nlohmann::json args);

// The names in shared_preload_libraries that are looked for in the folder of the version. Pure.
[[nodiscard]] std::vector<std::string> libraries_in(std::string_view setting);

// {"version", "bytes", "extensions", "extension_versions" (name: [versions]), "column_options" (see
// column_options.hpp), "prepared", "logical_slots", "archives", "subscriptions", "unsynchronized"}
// of the own primary. Errors: those of its connections.
[[nodiscard]] task<result<nlohmann::json>> ask_old_server(local_node& here);

}  // namespace repld
