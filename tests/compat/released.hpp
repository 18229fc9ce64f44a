// The files that record.py has made from the released commits.
#pragma once

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "catch.hpp"

namespace repld::testing {

// The names, for released(), of the files of all commits whose path begins with `prefix`.
inline std::vector<std::string> released_files(const std::string& prefix) {
    std::vector<std::string> names;
    for (const auto& commit : std::filesystem::directory_iterator(REPLD_RELEASED))
        for (const auto& file : std::filesystem::recursive_directory_iterator(commit))
            if (file.is_regular_file() &&
                file.path().lexically_relative(commit).string().starts_with(prefix))
                names.push_back(file.path().lexically_relative(REPLD_RELEASED).string());
    INFO(prefix);
    REQUIRE(!names.empty());
    std::sort(names.begin(), names.end());
    return names;
}

inline std::string released(const std::string& name) {
    std::ifstream file(std::string(REPLD_RELEASED) + "/" + name, std::ios::binary);
    INFO("tests/compat/released/" << name);
    REQUIRE(file.is_open());
    std::stringstream text;
    text << file.rdbuf();
    return text.str();
}

inline nlohmann::json released_json(const std::string& name) {
    return nlohmann::json::parse(released(name));
}

// The first place of `now` that an older reader misses or finds changed, or "". More members of
// an object are welcome.
inline std::string lost(const nlohmann::json& before, const nlohmann::json& now,
                        const std::string& at = "") {
    if (before.is_object() && now.is_object()) {
        for (const auto& [key, value] : before.items()) {
            if (!now.contains(key)) return at + "/" + key + " is gone";
            if (auto found = lost(value, now[key], at + "/" + key); !found.empty()) return found;
        }
        return {};
    }
    if (before.is_array() && now.is_array() && before.size() == now.size()) {
        for (std::size_t i = 0; i < before.size(); ++i)
            if (auto found = lost(before[i], now[i], at + "/" + std::to_string(i)); !found.empty())
                return found;
        return {};
    }
    return before == now ? "" : at + " was " + before.dump() + " and is " + now.dump();
}

}  // namespace repld::testing
