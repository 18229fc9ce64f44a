// Writes the field lists of codec.hpp as JSON text, in the order in which they are listed. An
// element is the first of its object or list if the bracket is the last character before it.
#pragma once

#include <algorithm>
#include <array>
#include <charconv>
#include <concepts>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "protocol/fields.hpp"
#include "protocol/json_text.hpp"
#include "protocol/state_codec.hpp"

namespace repld::protocol {

template <std::integral T>
void append_json(std::string& out, T value) {
    if constexpr (std::is_same_v<T, bool>) {
        out += value ? "true" : "false";
    } else {
        std::array<char, 24> digits{};
        const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr;
        out.append(digits.data(), end);
    }
}
// Replaces invalid UTF-8 by U+FFFD.
inline void append_json(std::string& out, std::string_view text) {
    append_json_string(out, text);
}
inline void append_json(std::string& out, const ballot& b) {
    append_json(out += '[', b.term);
    append_json(out += ',', b.node);
    out += ']';
}
inline void append_json(std::string& out, const wal_position& p) {
    append_json(out += '[', p.timeline);
    append_json(out += ',', p.end.value);
    out += ']';
}

class text_writer {
public:
    template <class T>
    using of = const T;

    // Precondition: the text ends within an object, behind its "{" or a field.
    explicit text_writer(std::string& text) : text_(&text) {}

    template <class T>
    void operator()(const char* key, const T& value) const {
        begin(key);
        append_json(*text_, value);
    }
    template <class T>
    void operator()(const char* key, const std::vector<T>& values) const {
        items(key, values);
    }
    void operator()(const char* key, const node_set& nodes) const { items(key, nodes); }
    // An absent optional is an absent key.
    template <class T>
    void operator()(const char* key, const std::optional<T>& value) const {
        if (value) (*this)(key, *value);
    }
    // A default value is left out.
    template <class T>
    void if_set(const char* key, const T& value) const {
        if (value != T{}) (*this)(key, value);
    }
    // The same for the fields below: whether this one is written, or there to be read.
    [[nodiscard]] bool has(const char*, bool is_set) const { return is_set; }
    // Earlier versions did not write this field.
    template <class T>
    void later(const char* key, const T& value) const {
        (*this)(key, value);
    }
    void nanoseconds(const char* key, duration value, duration) const {
        (*this)(key, value.count());
    }
    // An enumeration as a text. The names stand in the order of its values.
    template <class Enum, std::size_t N>
    void name(const char* key, Enum value, const std::array<const char*, N>& names,
              const char*) const {
        (*this)(key, std::string_view(names.at(static_cast<std::size_t>(value))));
    }
    template <class Enum, std::size_t N>
    void name_or_first(const char* key, Enum value, const std::array<const char*, N>& names) const {
        name(key, value, names, nullptr);
    }
    // For values that are objects: `entry(codec, value)` lists the fields of one.
    template <class T, class Entry>
    void object(const char* key, const T& value, Entry entry) const {
        begin(key);
        object_of(value, entry);
    }
    template <class T, class Entry>
    void object(const char* key, const std::optional<T>& value, Entry entry) const {
        if (value) object(key, *value, entry);
    }
    template <class T, class Entry>
    void list(const char* key, const std::vector<T>& values, std::size_t, Entry entry) const {
        each(key, values, [&](const T& value) { object_of(value, entry); });
    }
    // A map is a list of objects, too, each with its key as "id".
    template <class T, class Entry>
    void by_id(const char* key, const std::map<node_id, T>& values, std::size_t,
               Entry entry) const {
        each(key, values, [&](const auto& one) {
            object_of(one, [&](text_writer codec, const auto& pair) {
                codec("id", pair.first);
                entry(codec, pair.second);
            });
        });
    }
    void require(bool, const char*) const {}

private:
    void separate() const {
        if (text_->back() != '{' && text_->back() != '[') *text_ += ',';
    }
    void begin(const char* key) const {
        separate();
        text_->append(1, '"').append(key).append("\":");
    }
    template <class T, class Entry>
    void object_of(const T& value, Entry entry) const {
        *text_ += '{';
        entry(*this, value);
        *text_ += '}';
    }
    template <class Values, class Write>
    void each(const char* key, const Values& values, Write write) const {
        begin(key);
        *text_ += '[';
        for (const auto& value : values) {
            separate();
            write(value);
        }
        *text_ += ']';
    }
    template <class Values>
    void items(const char* key, const Values& values) const {
        each(key, values, [&](const auto& value) { append_json(*text_, value); });
    }

    std::string* text_;
};

}  // namespace repld::protocol
