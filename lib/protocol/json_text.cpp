#include "protocol/json_text.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <boost/json/basic_parser_impl.hpp>
#include <boost/json/src.hpp>
#include <charconv>
#include <utility>
#include <vector>

#include "core/utf8.hpp"

namespace repld::protocol {
namespace {

// The handler of Boost's parser. Keys, strings and numbers may come in parts.
class tree_builder {
public:
    using json = nlohmann::json;
    using part = boost::json::string_view;
    using code = boost::system::error_code;

    static constexpr std::size_t max_array_size = std::numeric_limits<std::size_t>::max();
    static constexpr std::size_t max_object_size = max_array_size;
    static constexpr std::size_t max_key_size = max_array_size;
    static constexpr std::size_t max_string_size = max_array_size;

    tree_builder(json& root, std::size_t values_max) : root_(root), values_left_(values_max) {}

    static bool on_document_begin(code&) { return true; }
    static bool on_document_end(code&) { return true; }
    static bool on_comment_part(part, code&) { return true; }
    static bool on_comment(part, code&) { return true; }
    bool on_array_begin(code& failure) { return add(json::value_t::array, failure); }
    bool on_object_begin(code& failure) { return add(json::value_t::object, failure); }
    bool on_array_end(std::size_t, code&) { return close(); }
    bool on_object_end(std::size_t, code&) { return close(); }
    bool on_key_part(part text, std::size_t, code&) { return keep(text); }
    bool on_string_part(part text, std::size_t, code&) { return keep(text); }
    bool on_number_part(part text, code&) { return keep(text); }
    bool on_key(part text, std::size_t, code& failure) {
        key_ = whole(text);
        return count(failure);
    }
    bool on_string(part text, std::size_t, code& failure) { return add(whole(text), failure); }
    bool on_int64(std::int64_t number, part text, code& failure) {
        if (number >= 0) return on_uint64(static_cast<std::uint64_t>(number), text, failure);
        text_.clear();
        return add(number, failure);
    }
    bool on_uint64(std::uint64_t number, part, code& failure) {
        text_.clear();
        return add(number, failure);
    }
    // Boost's own result is not correctly rounded.
    bool on_double(double, part text, code& failure) {
        const std::string digits = whole(text);
        double number = 0;
        if (std::from_chars(digits.data(), digits.data() + digits.size(), number).ec == std::errc())
            return add(number, failure);
        failure = boost::json::error::exponent_overflow;
        return false;
    }
    bool on_bool(bool value, code& failure) { return add(value, failure); }
    bool on_null(code& failure) { return add(nullptr, failure); }

private:
    bool keep(part text) {
        text_.append(text.data(), text.size());
        return true;
    }
    std::string whole(part last) {
        keep(last);
        return std::exchange(text_, {});
    }
    bool count(code& failure) {
        if (values_left_-- > 0) return true;
        failure = boost::json::error::array_too_large;
        return false;
    }
    bool add(json value, code& failure) {
        json* place = &root_;
        if (!open_.empty() && open_.back()->is_array())
            place = &open_.back()->emplace_back();
        else if (!open_.empty())
            place = &open_.back()->get_ref<json::object_t&>()[std::exchange(key_, {})];
        place->swap(value);
        if (place->is_structured()) open_.push_back(place);
        return count(failure);
    }
    bool close() {
        open_.pop_back();
        return true;
    }

    json& root_;
    std::size_t values_left_;
    std::vector<json*> open_;  // only the last one grows, so these stay valid
    std::string key_;
    std::string text_;
};

void begin_json_line(std::string& out, std::optional<std::size_t> level) {
    if (level) out.append(1, '\n').append(2 * *level, ' ');
}

void append_elements(std::string& out, const nlohmann::json& container,
                     std::optional<std::size_t> level) {
    const bool has_keys = container.is_object();
    const auto inner = level.transform([](std::size_t outer) { return outer + 1; });
    out += has_keys ? '{' : '[';
    bool is_first = true;
    for (auto element = container.begin(), end = container.end(); element != end; ++element) {
        if (!std::exchange(is_first, false)) out += ',';
        begin_json_line(out, inner);
        if (has_keys) {
            append_json_string(out, element.key());
            out += level ? ": " : ":";
        }
        append_json_text(out, *element, inner);
    }
    if (!is_first) begin_json_line(out, level);
    out += has_keys ? '}' : ']';
}

}  // namespace

result<nlohmann::json> parse_json(std::string_view text, std::size_t values_max) {
    nlohmann::json root;
    boost::json::parse_options options;
    options.max_depth = json_depth_max;
    boost::json::basic_parser<tree_builder> parser(options, root, values_max);
    boost::system::error_code failure;
    const std::size_t used = parser.write_some(false, text.data(), text.size(), failure);
    if (!failure && used == text.size()) return root;
    error why{errc::protocol, "invalid JSON", "It is not valid JSON."};
    if (failure == boost::json::error::too_deep) why.detail = "The JSON text is nested too deeply.";
    if (failure == boost::json::error::array_too_large)
        why.detail = fmt::format("The JSON text has more than {} values.", values_max);
    return why;
}

void append_json_text(std::string& out, const nlohmann::json& value,
                      std::optional<std::size_t> level) {
    if (value.is_structured())
        append_elements(out, value, level);
    else if (value.is_string())
        append_json_string(out, value.get_ref<const std::string&>());
    else if (value.is_number_unsigned())
        out += fmt::format_int(value.get<std::uint64_t>()).c_str();
    else if (value.is_number_integer())
        out += fmt::format_int(value.get<std::int64_t>()).c_str();
    else if (value.is_boolean())
        out += value.get<bool>() ? "true" : "false";
    else
        out += value.is_null() ? "null" : value.dump();
}

void append_json_string(std::string& out, std::string_view text) {
    if (!is_utf8(text)) return append_json_string(out, valid_utf8(text));
    // With room for some escapes and for what follows, so that a long text is not moved again.
    out.reserve(out.size() + text.size() + text.size() / 16);
    boost::json::serializer escaper;
    escaper.reset(boost::json::string_view(text.data(), text.size()));
    std::array<char, 4096> buffer;  // NOLINT(*-member-init): it is written before it is read
    while (!escaper.done()) {
        const auto piece = escaper.read(buffer.data(), buffer.size());
        out.append(piece.data(), piece.size());
    }
}

}  // namespace repld::protocol
