#include "core/strings.hpp"

#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/split.hpp>
#include <boost/algorithm/string/trim.hpp>
#include <locale>

namespace repld {

namespace {

auto is_among(std::string_view characters) {
    return [characters](char c) { return characters.find(c) != std::string_view::npos; };
}

std::vector<std::string> fields_between(std::string_view text, std::string_view separators) {
    std::vector<std::string> parts;
    boost::algorithm::split(parts, text, is_among(separators));
    return parts;
}

}  // namespace

std::string to_lower(std::string_view text) {
    return boost::algorithm::to_lower_copy(std::string(text), std::locale::classic());
}

std::string to_upper(std::string_view text) {
    return boost::algorithm::to_upper_copy(std::string(text), std::locale::classic());
}

std::string_view trimmed(std::string_view text, std::string_view any) {
    return boost::algorithm::trim_copy_if(text, is_among(any));
}

std::vector<std::string> split_at(std::string_view text, char separator) {
    return fields_between(text, {&separator, 1});
}

std::vector<std::string> split_lines(std::string_view text) {
    auto lines = split_at(text, '\n');
    if (lines.back().empty()) lines.pop_back();
    return lines;
}

std::vector<std::string> split_words(std::string_view text, std::string_view separators) {
    auto words = fields_between(text, separators);
    std::erase(words, std::string());
    return words;
}

}  // namespace repld
