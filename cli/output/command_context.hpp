// Makes the commands in a message act on the cluster that the message is about. Pure.
#pragma once

#include <string>
#include <string_view>

namespace repld::cli {

// Adds "-f FILE" to each replctl command that is in double quotes or ends a line. If the file is
// that of an instance, /etc/repld/NAME.yaml, repld's units become that instance's as well.
// An empty `config_file` changes nothing.
[[nodiscard]] std::string with_config_file(std::string_view text, const std::string& config_file);

// Adds "--node NODE" to each quoted command that acts on one node and has that option, unless its
// sentence says where to run it. An empty `node` changes nothing.
[[nodiscard]] std::string with_node(std::string_view text, const std::string& node);

}  // namespace repld::cli
