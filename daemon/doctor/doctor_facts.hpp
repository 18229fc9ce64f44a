// Facts of a server for `doctor`, beside those of server_facts: the remote role and its grants, its
// configuration files. JSON; a member that is missing is "not known".
#pragma once

#include <string>

#include <nlohmann/json.hpp>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld {

// `conninfo` is the superuser's, to the metadata database (functions are granted per database);
// `role` the remote role. Errors: those of postgres::connection; protocol.
[[nodiscard]] task<result<nlohmann::json>> ask_doctor_facts(std::string conninfo, std::string role,
                                                            duration limit);

// The arguments of json_build_object() that yield the facts for judge_files().
[[nodiscard]] std::string file_errors_sql();

}  // namespace repld
