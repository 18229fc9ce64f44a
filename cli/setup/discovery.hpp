// Collects the facts about this host. Changes nothing. Precondition: the process runs as root.
#pragma once

#include <functional>

#include "core/result.hpp"
#include "setup/facts.hpp"

namespace repld::cli::setup {

struct choice {
    std::string value;        // for the option
    std::string description;  // for the operator
};

// Picks one of several `things` by index, or fails with an error that names `option`.
using chooser = std::function<result<std::size_t>(const char* things, const char* option,
                                                  const std::vector<choice>& choices)>;

[[nodiscard]] result<host_facts> discover(const options& given, const chooser& choose);

}  // namespace repld::cli::setup
