// The parameters of the local server, as its files set them and as they are in force.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/parameters.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

// All that the server knows, and custom ones that only its files have; names in lower case.
// Errors: those of a query.
[[nodiscard]] task<result<std::vector<api::parameter_state>>> read_parameters(
    postgres::connection& session, duration limit);

// One spelling for each value. `type` and `unit` are those of pg_settings. Text that is not valid
// for its type stays as it is.
[[nodiscard]] std::string canonical_value(const std::string& name, const std::string& text,
                                          std::string_view type, std::string_view unit);

// ALTER SYSTEM quotes each element of these (GUC_LIST_QUOTE), so they must be passed one by one.
[[nodiscard]] bool is_quoted_list(std::string_view name);
// The elements of a comma-separated list, without their double quotes.
// `identifiers`: what is not quoted is folded to lower case.
[[nodiscard]] std::vector<std::string> split_list(std::string_view text, bool identifiers = false);

// Commands, connection strings and the text parameters of extensions often contain credentials.
[[nodiscard]] bool may_be_secret(const api::parameter_state& parameter);
// The same parameter, with such values replaced by a placeholder.
[[nodiscard]] api::parameter_state without_secrets(api::parameter_state parameter);

}  // namespace repld
