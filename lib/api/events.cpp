#include "api/events.hpp"

#include <charconv>

#include "protocol/json_text.hpp"

namespace repld::api {

namespace {

std::string_view take_field(std::string_view& rest) {
    const std::size_t end = rest.find('\0');
    if (end == std::string_view::npos) throw std::invalid_argument("an event is incomplete");
    const std::string_view field = rest.substr(0, end);
    rest.remove_prefix(end + 1);
    return field;
}

template <class Number>
Number take_number(std::string_view& rest) {
    const std::string_view digits = take_field(rest);
    Number number{};
    if (std::from_chars(digits.data(), digits.data() + digits.size(), number).ec != std::errc())
        throw std::invalid_argument("an event has an invalid number");
    return number;
}

}  // namespace

// Each field ends with a NUL, which no text in PostgreSQL contains.
json wire<packed_events>::write(const packed_events& value) {
    std::string text;
    const auto put = [&text](std::string_view field) { text.append(field).append(1, '\0'); };
    for (const event_entry& e : value.events) {
        put(std::to_string(e.id.value_or(0)));
        put(e.time);
        put(std::to_string(e.node));
        put(e.node_name);
        put(e.event);
        put(e.successful ? "t" : "f");
        put(e.details);
        if (!e.evidence.is_null()) protocol::append_json_text(text, e.evidence);
        put("");
    }
    return text;
}

packed_events wire<packed_events>::read(const json& from, strictness) {
    packed_events value;
    for (std::string_view rest = from.get_ref<const std::string&>(); !rest.empty();) {
        event_entry& e = value.events.emplace_back();
        e.id = take_number<std::int64_t>(rest);
        e.time = take_field(rest);
        e.node = take_number<node_id>(rest);
        e.node_name = take_field(rest);
        e.event = take_field(rest);
        e.successful = take_field(rest) == "t";
        e.details = take_field(rest);
        if (const std::string_view evidence = take_field(rest); !evidence.empty())
            e.evidence = protocol::parse_json(evidence).value_or(json());
    }
    return value;
}

}  // namespace repld::api
