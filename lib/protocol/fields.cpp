#include "protocol/fields.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld::protocol {

const json& field(const json& object, const char* key) {
    if (!object.is_object())
        throw bad_field{fmt::format("expected an object with field \"{}\"", key)};
    const auto it = object.find(key);
    if (it == object.end()) throw bad_field{fmt::format("field \"{}\" is missing", key)};
    return *it;
}

std::string text_field(const json& object, const char* key) {
    const json& value = field(object, key);
    if (!value.is_string()) throw bad_field{fmt::format("field \"{}\" is not a string", key)};
    return value.get<std::string>();
}

bool bool_field(const json& object, const char* key) {
    const json& value = field(object, key);
    if (!value.is_boolean()) throw bad_field{fmt::format("field \"{}\" is not a boolean", key)};
    return value.get<bool>();
}

const json& array_field(const json& object, const char* key, std::size_t most) {
    const json& value = field(object, key);
    if (!value.is_array()) throw bad_field{fmt::format("field \"{}\" is not an array", key)};
    if (value.size() > most) throw bad_field{fmt::format("array \"{}\" is too long", key)};
    return value;
}

std::uint64_t unsigned_value(const json& value, const char* key, std::uint64_t most) {
    if (!value.is_number_unsigned())
        throw bad_field{fmt::format("field \"{}\" is not an integer", key)};
    const auto number = value.get<std::uint64_t>();
    if (number > most) throw bad_field{fmt::format("field \"{}\" is too large", key)};
    return number;
}

std::int64_t signed_value(const json& value, const char* key, std::int64_t least,
                          std::int64_t most) {
    if (!value.is_number_integer())
        throw bad_field{fmt::format("field \"{}\" is not an integer", key)};
    if (value.is_number_unsigned() &&
        value.get<std::uint64_t>() >
            static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max()))
        throw bad_field{fmt::format("field \"{}\" is too large", key)};
    const auto number = value.get<std::int64_t>();
    if (number < least || number > most)
        throw bad_field{fmt::format("field \"{}\" is out of range", key)};
    return number;
}

}  // namespace repld::protocol
