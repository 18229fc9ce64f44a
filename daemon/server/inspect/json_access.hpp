// Lenient access to JSON that has no type in lib/api. A member that is missing or has another type
// reads as false, null or empty.
#pragma once

#include <string>

#include "api/codec.hpp"

namespace repld {

[[nodiscard]] inline const json& member_of(const json& body, const char* key) {
    static const json none;
    if (!body.is_object()) return none;
    const auto found = body.find(key);
    return found == body.end() ? none : *found;
}

[[nodiscard]] inline bool flag_in(const json& facts, const char* key) {
    return member_of(facts, key) == true;
}

[[nodiscard]] inline std::string text_in(const json& facts, const char* key) {
    const json& found = member_of(facts, key);
    return found.is_string() ? found.get<std::string>() : std::string();
}

}  // namespace repld
