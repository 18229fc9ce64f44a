#include "output/help_layout.hpp"

#include <algorithm>
#include <cctype>

#include "output/text.hpp"

namespace repld::cli {
namespace {

// With less room than this beside the names, descriptions go below them.
constexpr std::size_t description_width_least = 30;
constexpr std::size_t help_indent = 6;
constexpr std::size_t help_width_least = 20;

std::string_view take_help_line(std::string_view& rest) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    return line;
}

// `first` takes the place of the indent on the first line.
std::string hanging(std::string_view first, std::string_view text, std::size_t indent,
                    std::size_t width) {
    std::string lines;
    for (const std::string& part : wrap_text(text, width - indent))
        lines += (lines.empty() ? std::string(first) : std::string(indent, ' ')) + part + "\n";
    return lines;
}

std::string fit_entry(std::string_view line, std::size_t width) {
    const std::string_view name = line.substr(0, help_column);
    const std::string_view description = line.substr(help_column);
    if (width >= help_column + description_width_least)
        return hanging(name, description, help_column, width);
    std::string lines(name.substr(0, name.find_last_not_of(' ') + 1));
    if (!lines.empty()) lines += "\n";
    return lines + hanging(std::string(help_indent, ' '), description, help_indent, width);
}

std::string fit_example(std::string_view line, std::size_t width) {
    std::string lines;
    for (std::string_view indent; !line.empty(); indent = "    ") {
        if (indent.size() + display_width(line) <= width) return lines.append(indent).append(line);
        std::size_t end = 0;
        char quote = 0;
        for (std::size_t i = line.find_first_not_of(' '); i < line.size(); ++i) {
            if (end != 0 && indent.size() + i + 2 > width) break;
            if (quote == 0 && line[i] == ' ') end = i;
            if (line[i] == quote)
                quote = 0;
            else if (quote == 0 && (line[i] == '"' || line[i] == '\''))
                quote = line[i];
        }
        if (end == 0) return lines.append(indent).append(line);
        lines.append(indent).append(line.substr(0, end)).append(" \\\n");
        line.remove_prefix(end + 1);
    }
    return lines;
}

// Takes the lines from `rest` that continue the sentence of `line`.
std::string whole_sentence(std::string_view line, std::string_view& rest) {
    std::string text(line);
    while (!rest.empty() && std::isalnum(static_cast<unsigned char>(rest.front())) != 0 &&
           std::isupper(static_cast<unsigned char>(rest.front())) == 0)
        text.append(" ").append(take_help_line(rest));
    return text;
}

}  // namespace

std::string fit_help(std::string_view help, std::size_t width) {
    if (width == 0) return std::string(help);
    width = std::max(width, help_width_least);
    std::string fitted;
    bool in_example = false;
    while (!help.empty()) {
        const std::string_view line = take_help_line(help);
        in_example = line == "Example:" || (in_example && !line.empty());
        const bool is_entry =
            line.starts_with("  ") && line.size() > help_column && line[help_column - 1] == ' ';
        if (display_width(line) <= width)
            fitted.append(line).append("\n");
        else if (in_example)
            fitted += fit_example(line, width) + "\n";
        else if (is_entry)
            fitted += fit_entry(line, width);
        else
            fitted += hanging("", whole_sentence(line, help), 2, width);
    }
    return fitted;
}

}  // namespace repld::cli
