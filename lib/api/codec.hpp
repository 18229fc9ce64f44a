// Converts the types of this library to and from JSON. A struct lists its fields once, in a member
// `void fields(auto& field)` that is called with a field_writer or a field_reader. See README.md.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "core/result.hpp"
#include "core/types.hpp"

namespace repld {

struct member;
using json = nlohmann::json;

}  // namespace repld

namespace repld::api {

// What a value of the wrong type means. Requests are strict. Responses are lenient, because the
// peer may be of another version: the field keeps its default.
enum class strictness { strict, lenient };

// A name that an enum of this release does not have.
struct unknown_name : std::invalid_argument {
    using std::invalid_argument::invalid_argument;
};

// The JSON form of T. Specialize it for a type with a form of its own. read() throws a
// std::exception if the value does not fit.
template <class T>
struct wire;

// Nothing: it is an unknown name, which in a response must not spoil the values around it.
template <class T>
std::optional<T> read_if_known(const json& from, strictness mode) {
    try {
        return std::optional<T>(std::in_place, wire<T>::read(from, mode));
    } catch (const unknown_name&) {
        if (mode == strictness::strict) throw;
        return std::nullopt;
    }
}

class field_writer {
public:
    explicit field_writer(json& object) : object_(object) {}

    // Always written; an empty std::optional is null.
    template <class T>
    void operator()(const char* key, const T& value) {
        object_[key] = wire<T>::write(value);
    }
    // Left out if it is an empty std::optional, string or container, false or zero.
    template <class T>
    void if_set(const char* key, const T& value) {
        if (is_set(value)) (*this)(key, value);
    }
    // Always written, and the reader fails without it.
    template <class T>
    void required(const char* key, const T& value) {
        (*this)(key, value);
    }

private:
    template <class T>
    static bool is_set(const T& value) {
        if constexpr (requires { value.has_value(); })
            return value.has_value();
        else if constexpr (requires { value.empty(); })
            return !value.empty();
        else
            return value != T{};
    }

    json& object_;
};

// Unknown keys are ignored, and a field whose key is absent keeps its default.
class field_reader {
public:
    // Throws if `object` is not an object.
    field_reader(const json& object, strictness mode);

    template <class T>
    void operator()(const char* key, T& value) {
        if (const json* found = find(key)) read(*found, &value, &read_into<T>);
    }
    template <class T>
    void if_set(const char* key, T& value) {
        (*this)(key, value);
    }
    template <class T>
    void required(const char* key, T& value) {
        if (auto known = read_if_known<T>(object_.at(key), mode_)) value = std::move(*known);
    }

private:
    // Type-erased, so that the error handling is compiled once.
    using read_function = void(const json& from, void* into, strictness mode);
    template <class T>
    static void read_into(const json& from, void* into, strictness mode) {
        *static_cast<T*>(into) = wire<T>::read(from, mode);
    }
    [[nodiscard]] const json* find(const char* key) const;
    void read(const json& from, void* into, read_function* how) const;

    const json& object_;
    strictness mode_;
};

// Structs with fields(); booleans, numbers and strings; and json, which is passed through.
template <class T>
struct wire {
    static constexpr bool has_fields = requires(T value, field_writer writer) {
        value.fields(writer);
    };

    static json write(const T& value) {
        if constexpr (has_fields) {
            json object = json::object();
            field_writer writer(object);
            // One field list serves both directions; the writer does not modify anything.
            const_cast<T&>(value).fields(writer);  // NOLINT(*-const-cast)
            return object;
        } else {
            return json(value);
        }
    }
    static T read(const json& from, [[maybe_unused]] strictness mode) {
        if constexpr (has_fields) {
            T value{};
            field_reader reader(from, mode);
            value.fields(reader);
            return value;
        } else {
            if constexpr (std::is_integral_v<T> && !std::is_same_v<T, bool>) {
                if (mode == strictness::strict && !from.is_number_integer())
                    throw std::invalid_argument(std::string("type must be an integer, but is ") +
                                                from.type_name());
                if (from.is_number_unsigned()
                        ? !std::in_range<T>(from.get<std::uint64_t>())
                        : from.is_number_integer() && !std::in_range<T>(from.get<std::int64_t>()))
                    throw std::out_of_range("number " + from.dump() + " is out of range");
            }
            return from.get<T>();
        }
    }
};

// An enum travels as a name. `wire_names(T)`, declared beside it, returns an array of the names in
// the order of the enumerators. The optional `wire_fallback(T)` replaces an unknown name in a
// response.
template <class T>
requires std::is_enum_v<T>
struct wire<T> {
    static json write(T value) { return wire_names(value).at(static_cast<std::size_t>(value)); }
    static T read(const json& from, [[maybe_unused]] strictness mode) {
        const auto name = from.get<std::string>();
        const auto names = wire_names(T{});
        for (std::size_t i = 0; i < names.size(); ++i)
            if (name == names[i]) return static_cast<T>(i);
        if constexpr (requires { wire_fallback(T{}); })
            if (mode == strictness::lenient) return wire_fallback(T{});
        throw unknown_name("unknown value \"" + name + "\"");
    }
};

template <class T>
struct wire<std::optional<T>> {
    static json write(const std::optional<T>& value) {
        return value ? wire<T>::write(*value) : json();
    }
    static std::optional<T> read(const json& from, strictness mode) {
        if (from.is_null()) return std::nullopt;
        return wire<T>::read(from, mode);
    }
};

template <class Container>
struct array_wire {
    using item = wire<typename Container::value_type>;
    static json write(const Container& values) {
        json array = json::array();
        for (const auto& value : values) array.push_back(item::write(value));
        return array;
    }
    static Container read(const json& from, strictness mode) {
        Container values;
        for (const json& one : from.get_ref<const json::array_t&>())
            if (auto known = read_if_known<typename Container::value_type>(one, mode))
                values.insert(values.end(), std::move(*known));
        return values;
    }
};
template <class T>
struct wire<std::vector<T>> : array_wire<std::vector<T>> {};
template <class T>
struct wire<std::set<T>> : array_wire<std::set<T>> {};

template <class T>
struct wire<std::map<std::string, T>> {
    static json write(const std::map<std::string, T>& values) {
        json object = json::object();
        for (const auto& [key, value] : values) object[key] = wire<T>::write(value);
        return object;
    }
    static std::map<std::string, T> read(const json& from, strictness mode) {
        std::map<std::string, T> values;
        for (const auto& [key, one] : from.get_ref<const json::object_t&>())
            if (auto known = read_if_known<T>(one, mode)) values.emplace(key, std::move(*known));
        return values;
    }
};

// A number in the unit of the type, such as std::chrono::seconds for "wait_seconds".
template <class Rep, class Period>
struct wire<std::chrono::duration<Rep, Period>> {
    using span = std::chrono::duration<Rep, Period>;
    static json write(span value) { return value.count(); }
    static span read(const json& from, strictness) { return span(from.get<Rep>()); }
};

// "0/3000148", or null if it is not valid.
template <>
struct wire<lsn> {
    static json write(lsn value);
    static lsn read(const json& from, strictness);
};

// [timeline, lsn], both as numbers.
template <>
struct wire<wal_position> {
    static json write(const wal_position& value);
    static wal_position read(const json& from, strictness);
};

// By its name, also if this release does not know it.
class reported_cause;
template <>
struct wire<reported_cause> {
    static json write(const reported_cause& value);
    static reported_cause read(const json& from, strictness);
};

// As in the cluster state (lib/protocol).
template <>
struct wire<member> {
    static json write(const member& value);
    static member read(const json& from, strictness);
};

template <class T>
[[nodiscard]] json encode(const T& value) {
    return wire<T>::write(value);
}

// errc::protocol: the detail says what does not fit.
template <class T>
result<T> decode(const json& from, strictness mode = strictness::lenient) {
    try {
        return wire<T>::read(from, mode);
    } catch (const std::exception& e) {
        return error{errc::protocol, "invalid response", e.what()};
    }
}

// Copies into `arguments` the keys in which `after` differs from `before`. A request that is
// modified and then forwarded thereby keeps the arguments that only a newer version knows.
void apply_changes(json& arguments, const json& before, const json& after);

}  // namespace repld::api
