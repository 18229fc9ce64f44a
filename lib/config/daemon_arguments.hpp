// Finds the configuration file of a running repld in its command line.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace repld::config {

// The value of --config or -f, in any of their spellings; empty if neither is given.
[[nodiscard]] inline std::optional<std::string> config_argument(
    const std::vector<std::string>& arguments) {
    for (std::size_t i = 1; i < arguments.size(); ++i) {
        const std::string& argument = arguments[i];
        if ((argument == "--config" || argument == "-f") && i + 1 < arguments.size())
            return arguments[i + 1];
        for (const std::string_view prefix : {"--config=", "-f"})
            if (argument.starts_with(prefix)) return argument.substr(prefix.size());
    }
    return std::nullopt;
}

}  // namespace repld::config
