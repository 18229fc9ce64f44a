// Asks the primary for the rows that have certain keys, in few requests of bounded size.
#pragma once

#include <functional>
#include <vector>

#include "api/lost.hpp"

namespace repld::lost_rows {

using present_data =
    std::function<result<api::present_rows_response>(const api::present_rows_request&)>;

// One answer for each lookup, with a digest for each of its values if the table exists.
[[nodiscard]] std::vector<result<api::present_rows>> look_up(std::vector<api::key_lookup> lookups,
                                                             const present_data& present);

}  // namespace repld::lost_rows
