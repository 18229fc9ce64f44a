#include "config/command_line.hpp"

#include <algorithm>
#include <iterator>

#include <spdlog/fmt/fmt.h>

namespace repld::config {

namespace {

const placeholder* find_placeholder(char letter) {
    const auto* const found =
        std::find_if(std::begin(hook_placeholders), std::end(hook_placeholders),
                     [&](const placeholder& p) { return p.letter == letter; });
    return found == std::end(hook_placeholders) ? nullptr : found;
}

bool has_placeholder(std::string_view word) {
    return fill_placeholders(word, [](char) { return std::string(1, '\0'); }).find('\0') !=
           std::string::npos;
}

// "sh -c 'echo %d'", "bash -lc", "su - postgres -c": the value would be read as a part of the
// script.
bool feeds_a_shell(const std::vector<std::string>& words) {
    bool shell = false;
    for (std::size_t i = 1; i < words.size(); ++i) {
        const std::string& before = words[i - 1];
        const bool script =
            before.size() > 1 && before[0] == '-' && before[1] != '-' && before.back() == 'c';
        if (shell && script && has_placeholder(words[i])) return true;
        shell = shell || before.ends_with("sh") || before.ends_with("su");
    }
    return false;
}

}  // namespace

result<std::vector<std::string>> split_command(std::string_view line) {
    std::vector<std::string> words;
    char quote = 0;
    bool inside = false;  // of a word, which may be empty: ''
    for (std::size_t i = 0; i < line.size(); ++i) {
        const char c = line[i];
        if (quote == 0 && (c == ' ' || c == '\t')) {
            inside = false;
            continue;
        }
        if (!inside) words.emplace_back();
        inside = true;
        const char next = i + 1 < line.size() ? line[i + 1] : '\0';
        const bool escapes = c == '\\' && next != '\0' &&
                             (quote == 0 || (quote == '"' && (next == '"' || next == '\\')));
        if (escapes)
            words.back() += line[++i];
        else if (c == quote)
            quote = 0;
        else if (quote == 0 && (c == '"' || c == '\''))
            quote = c;
        else
            words.back() += c;
    }
    if (quote != 0)
        return error{
            errc::configuration,
            fmt::format("expected a command with balanced quotes, but a {} is not closed", quote)};
    if (words.empty() || words.front().empty())
        return error{errc::configuration, "expected a command"};
    return words;
}

std::string fill_placeholders(std::string_view word,
                              const std::function<std::string(char)>& value) {
    std::string filled;
    for (std::size_t i = 0; i < word.size(); ++i) {
        if (word[i] != '%' || i + 1 == word.size())
            filled += word[i];
        else if (word[++i] == '%')
            filled += '%';
        else
            filled += value(word[i]);
    }
    return filled;
}

std::string for_shell(std::string_view line) {
    std::string script;
    char quote = 0;
    for (std::size_t i = 0; i < line.size(); ++i) {
        const char c = line[i];
        const char next = i + 1 < line.size() ? line[i + 1] : '\0';
        if (c == '\\' && quote != '\'' && next != '\0') {
            script += {c, next};
            ++i;
        } else if (const placeholder* p = c == '%' ? find_placeholder(next) : nullptr) {
            const std::string variable = "${" + std::string(p->variable) + "}";
            if (quote == '"')
                script += variable;
            else if (quote == '\'')
                script += "'\"" + variable + "\"'";
            else
                script += "\"" + variable + "\"";
            ++i;
        } else {
            script += c;
            if (c == '%' && next == '%') ++i;
            if (c == quote)
                quote = 0;
            else if (quote == 0 && (c == '"' || c == '\''))
                quote = c;
        }
    }
    return script;
}

result<std::string> accept_hook(const std::string& line, bool by_shell) {
    char unknown = 0;
    static_cast<void>(fill_placeholders(line, [&](char letter) {
        if (find_placeholder(letter) == nullptr) unknown = letter;
        return std::string();
    }));
    if (unknown != 0)
        return error{errc::configuration,
                     "expected only the placeholders %n, %e, %s, %t, %d, %p, %c, %a and %%"};
    const auto words = split_command(line);
    if (!words && by_shell) return line;  // it knows more kinds of quotes
    if (!words) return words.error();
    if (feeds_a_shell(*words))
        return error{errc::configuration,
                     "expected no placeholder inside a shell script argument: set hooks.shell to "
                     "\"on\" instead of calling the shell yourself"};
    return line;
}

}  // namespace repld::config
