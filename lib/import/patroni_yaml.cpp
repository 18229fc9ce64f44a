#include "import/patroni_yaml.hpp"

#include <spdlog/fmt/fmt.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <set>

#include "core/utf8.hpp"

namespace repld::import {
namespace {

// Aliases can make a small file endless.
constexpr std::size_t expanded_bytes_max = std::size_t{4} * 1024 * 1024;
constexpr std::size_t bytes_per_value = 200;
constexpr int yaml_depth_max = 32;

std::optional<std::int64_t> c_integer(const std::string& text) {
    char* end = nullptr;
    errno = 0;
    const std::int64_t number = std::strtoll(text.c_str(), &end, 0);
    return text.empty() || *end != '\0' || errno != 0 ? std::nullopt : std::optional(number);
}

void resolve_scalar(const YAML::Node& node, patroni_value& value) {
    static const std::set<std::string> false_words{"false", "False", "FALSE", "no",  "No",
                                                   "NO",    "off",   "Off",   "OFF", "0.0"};
    std::string text = value.entry.value = node.Scalar();
    value.truthy = !text.empty();
    if (node.Tag() == "!" || node.Tag().ends_with(":str") || text.starts_with('_')) return;
    if (false_words.contains(text)) value.truthy = false;
    std::erase(text, '_');
    if (const auto number = c_integer(text)) {
        value.entry.value = std::to_string(*number);
        value.truthy = *number != 0;
    }
}

class yaml_expander {
public:
    yaml_expander(std::string file, std::size_t& bytes) : file_(std::move(file)), bytes_(bytes) {}

    patroni_value expand(const YAML::Node& node, const std::string& key, int depth) {
        bytes_ += bytes_per_value + key.size() + node.Scalar().size();
        if (bytes_ > expanded_bytes_max || depth > yaml_depth_max)
            throw YAML::ParserException(
                node.Mark(), "the values expand to more than 4 MB, or are nested too deeply");
        if (!is_utf8(key) || !is_utf8(node.Scalar()))
            throw YAML::ParserException(node.Mark(), "found a byte that is not UTF-8");
        patroni_value value{.entry = {key, "", file_, node.Mark().line + 1}};
        if (node.IsNull()) return value;
        value.is = node.IsMap() ? patroni_value::kind::mapping : patroni_value::kind::scalar;
        if (node.IsScalar()) resolve_scalar(node, value);
        if (node.IsMap()) expand_mapping(node, value, depth + 1);
        if (node.IsSequence())
            for (const YAML::Node& item : node) {
                if (value.truthy) value.entry.value += '\n';
                value.entry.value +=
                    value.items.emplace_back(expand(item, key, depth + 1)).entry.value;
                value.truthy = true;
            }
        return value;
    }

private:
    // A merge is shallow. The mapping's own keys win, then the first of a list of merged mappings.
    void expand_mapping(const YAML::Node& node, patroni_value& value, int depth) {
        const std::string& key = value.entry.key;
        std::map<std::string, patroni_value> inherited;
        for (const auto& each : node) {
            const std::string& name = each.first.Scalar();
            if (name != "<<" || each.first.Tag() == "!") {
                value.children[name] = expand(
                    each.second, key.empty() ? name : fmt::format("{}.{}", key, name), depth);
                continue;
            }
            std::map<std::string, patroni_value> merged;
            const auto merge = [&](const YAML::Node& source) {
                if (!source.IsMap())
                    throw YAML::ParserException(each.first.Mark(), "only mappings can be merged");
                merged.merge(expand(source, key, depth).children);
            };
            bytes_ += bytes_per_value;
            if (each.second.IsSequence())
                for (const YAML::Node& source : each.second) merge(source);
            else
                merge(each.second);
            for (auto& [merged_name, child] : merged) inherited[merged_name] = std::move(child);
        }
        value.children.merge(inherited);
    }

    std::string file_;
    std::size_t& bytes_;
};

}  // namespace

result<patroni_value> parse_patroni_yaml(const std::string& text, const std::string& file,
                                         std::size_t& expanded_bytes) {
    try {
        const YAML::Node root = YAML::Load(text);
        if (!root.IsMap()) throw YAML::ParserException(root.Mark(), "expected keys and values");
        return yaml_expander(file, expanded_bytes).expand(root, "", 0);
    } catch (const YAML::Exception& e) {
        return error{errc::configuration, "could not parse Patroni's configuration",
                     fmt::format("{}:{}: {}", file, std::max(e.mark.line, 0) + 1, e.msg)};
    }
}

std::optional<std::int64_t> parse_patroni_number(const std::string& text) {
    if (const auto whole = c_integer(text)) return whole;
    constexpr double largest = 1e18;
    char* end = nullptr;
    const double real = std::strtod(text.c_str(), &end);
    if (!text.empty() && *end == '\0' && std::abs(real) < largest) return std::llrint(real);
    return std::nullopt;
}

}  // namespace repld::import
