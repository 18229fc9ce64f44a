#pragma once

#include <CLI/CLI.hpp>

#include "session.hpp"

namespace repld::cli {

void add_node_ok_to_stop(CLI::App* group, command& chosen);

}  // namespace repld::cli
