// Journals and other state files, as structs with fields(). See codec.hpp.
#pragma once

#include <string_view>

#include "api/codec.hpp"

namespace repld::api {

// First in the field list of a file with a format number. The reader fails on any other number.
void format_field(auto& field, const char* key, int known) {
    int format = known;
    field.required(key, format);
    if (format != known)
        throw std::invalid_argument("its format is " + std::to_string(format) +
                                    ", but this version of repld reads format " +
                                    std::to_string(known));
}

// Strict. Error: corrupt, with `message`; the detail says what does not fit.
template <class T>
result<T> decode_stored(std::string_view text, std::string message) {
    try {
        return wire<T>::read(json::parse(text), strictness::strict);
    } catch (const std::exception& e) {
        return error{errc::corrupt, std::move(message), e.what()};
    }
}

}  // namespace repld::api
