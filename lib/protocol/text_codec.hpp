// The codecs of codec.hpp for JSON text, without a tree of values in between. The reader knows only
// what the writer makes of the same fields. An element is the first of its object or list if the
// bracket is the last character before it.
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
#include "protocol/state_codec.hpp"

namespace repld::protocol {

// True: the character is written into JSON text as it is.
[[nodiscard]] constexpr bool is_plain(char c) {
    return c >= ' ' && c <= '~' && c != '"' && c != '\\';
}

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
    if (std::all_of(text.begin(), text.end(), is_plain))
        out.append(1, '"').append(text).append(1, '"');
    else
        out += json(text).dump(-1, ' ', false, json::error_handler_t::replace);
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
    // The reader expects the same text.
    void constant(const char* key, std::string_view text) const { (*this)(key, text); }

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

// Takes field after field from the front of the text, in the order of the writer. At anything else
// (another order, an unknown field, a space, an escaped character, a number out of range) it drops
// the whole rest, and the values read are worth nothing. Then field_reader has to judge the text.
class text_reader {
public:
    template <class T>
    using of = T;

    // Precondition: the character before `rest` belongs to the same text.
    explicit text_reader(std::string_view& rest) : rest_(&rest) {}

    template <class T>
    void operator()(const char* key, T& value) const {
        if (begins(key))
            get(value);
        else
            drop();
    }
    template <class T>
    void operator()(const char* key, std::optional<T>& value) const {
        if (begins(key)) get(value.emplace());
    }
    template <class T>
    void if_set(const char* key, T& value) const {
        if (begins(key)) get(value);
    }
    void nanoseconds(const char* key, duration& value, duration most) const {
        std::uint64_t count = 0;
        (*this)(key, count);
        if (count > static_cast<std::uint64_t>(most.count())) return drop();
        value = duration(count);
    }
    template <class T, class Entry>
    void object(const char* key, T& value, Entry entry) const {
        if (!begins(key)) return drop();
        expect("{");
        entry(*this, value);
        expect("}");
    }
    void constant(const char* key, std::string_view text) const {
        if (!begins(key)) return drop();
        expect("\"");
        expect(text);
        expect("\"");
    }

private:
    void drop() const { rest_->remove_prefix(rest_->size()); }
    void expect(std::string_view text) const {
        if (rest_->starts_with(text))
            rest_->remove_prefix(text.size());
        else
            drop();
    }
    // Takes the key if it comes next.
    [[nodiscard]] bool begins(std::string_view key) const {
        std::string_view ahead = *rest_;
        for (const std::string_view part :
             {std::string_view(*(ahead.data() - 1) == '{' ? "\"" : ",\""), key,
              std::string_view("\":")}) {
            if (!ahead.starts_with(part)) return false;
            ahead.remove_prefix(part.size());
        }
        *rest_ = ahead;
        return true;
    }

    template <std::unsigned_integral T>
    void get(T& value) const {
        const char* const end = rest_->data() + rest_->size();
        const auto [after, failed] = std::from_chars(rest_->data(), end, value);
        const auto digits = static_cast<std::size_t>(after - rest_->data());
        if (failed != std::errc() || (digits > 1 && rest_->front() == '0')) return drop();
        rest_->remove_prefix(digits);
    }
    void get(bool& value) const {
        value = rest_->starts_with("true");
        expect(value ? "true" : "false");
    }
    void get(std::string& text) const {
        expect("\"");
        const auto* const end = std::find_if_not(rest_->begin(), rest_->end(), is_plain);
        text.assign(rest_->begin(), end);
        rest_->remove_prefix(text.size());
        expect("\"");
    }
    void get(node_set& ids) const {
        expect("[");
        while (!rest_->empty() && !rest_->starts_with(']')) {
            if (!ids.empty()) expect(",");
            node_id id = 0;
            get(id);
            ids.insert(id);
        }
        expect("]");
    }
    void get(ballot& b) const { pair(b.term, b.node); }
    void get(wal_position& p) const { pair(p.timeline, p.end.value); }
    template <class A, class B>
    void pair(A& first, B& second) const {
        expect("[");
        get(first);
        expect(",");
        get(second);
        expect("]");
    }

    std::string_view* rest_;
};

}  // namespace repld::protocol
