#include "output/command_context.hpp"

#include <algorithm>
#include <array>
#include <filesystem>

#include "output/text.hpp"

namespace repld::cli {
namespace {

constexpr std::string_view program_word = "replctl ";
constexpr std::string_view unit_letters = "abcdefghijklmnopqrstuvwxyz-@";

std::string as_shell_word(const std::string& word) {
    constexpr std::string_view plain =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-+./@:,=";
    if (word.find_first_not_of(plain) == std::string::npos) return word;
    std::string quoted = "'";
    for (const char c : printable(word)) quoted += c == '\'' ? "'\\''" : std::string(1, c);
    return quoted + "'";
}

// `setup` and `import` write that file, and do not take it.
bool lacks_config_file(std::string_view words) {
    constexpr std::array groups{"cluster", "node",   "witness", "standby",
                                "primary", "daemon", "config",  "doctor"};
    return std::ranges::count(groups, words.substr(0, words.find(' '))) > 0 &&
           words.find(" -f ") == std::string_view::npos &&
           words.find(" --config ") == std::string_view::npos;
}

// Where the option belongs in `rest`, which follows "replctl "; npos: nowhere. That is the end,
// so that the command stays recognizable, unless a pipe or an inner quotation comes first.
std::size_t place_of_option(std::string_view before, std::string_view rest) {
    const std::string_view line = before.substr(before.rfind('\n') + 1);
    const bool quoted = line.ends_with('"') || line.ends_with("\"sudo ");
    const bool alone =
        line.find_first_not_of(' ') == std::string_view::npos || line.ends_with("run: ");
    const std::string_view words = rest.substr(0, rest.find_first_of("\"\n"));
    if (!(quoted || alone) || !lacks_config_file(words)) return std::string_view::npos;
    const bool goes_on = words.find_first_of("|<>;&#") != std::string_view::npos ||
                         words.ends_with(' ') || words.ends_with('=') ||
                         std::ranges::count(words, '\'') % 2 != 0;
    return goes_on ? 0 : words.size();
}

void add_config_option(std::string& text, const std::string& config_file) {
    const std::string option = "-f " + as_shell_word(config_file);
    for (std::size_t at = 0; (at = text.find(program_word, at)) != std::string::npos;) {
        const std::string_view all = text;
        const std::size_t place =
            place_of_option(all.substr(0, at), all.substr(at + program_word.size()));
        at += program_word.size();
        if (place == std::string_view::npos) continue;
        text.insert(at + place, place == 0 ? option + " " : " " + option);
        at += place + option.size() + 1;
    }
}

// After "systemctl VERB " and the like.
bool expects_unit(std::string_view before) {
    if (before.ends_with("journalctl -u ") || before.ends_with("on a witness: ")) return true;
    if (!before.ends_with(' ')) return false;
    before.remove_suffix(1);
    return before.substr(0, before.rfind(' ')).ends_with("systemctl");
}

void add_instance(std::string& text, const std::string& instance) {
    for (std::size_t at = 0; (at = text.find("repld", at)) != std::string::npos;) {
        const std::size_t end = std::min(text.find_first_not_of(unit_letters, at), text.size());
        const std::string unit = text.substr(at, end - at);
        const bool applies = expects_unit(std::string_view(text).substr(0, at)) &&
                             (unit == "repld" || unit == "repld-guard" || unit == "repld-witness");
        if (applies) text.insert(end, "@" + instance);
        at = end;
    }
}

// `before` and `after` surround a quoted command.
bool names_its_host(std::string_view before, std::string_view after) {
    const std::size_t end = before.rfind(". ");
    const std::string_view start = before.substr(end == std::string_view::npos ? 0 : end + 2);
    return after.starts_with(" there") ||
           (after.starts_with(" on ") && !after.starts_with(" on this ")) ||
           start.starts_with("On ") || start.find(" on \"") != std::string_view::npos;
}

}  // namespace

std::string with_node(std::string_view text, const std::string& node) {
    std::string completed(text);
    if (node.empty()) return completed;
    for (const char* words : {"node status", "node check", "node service", "node rejoin",
                              "node sync", "standby clone"}) {
        const std::string opening = std::string("\"replctl ") + words;
        for (std::size_t at = 0; (at = completed.find(opening, at)) != std::string::npos; ++at) {
            const std::string_view all = completed;
            const std::size_t end = all.find('"', at + 1);
            if (end != std::string_view::npos &&
                all.substr(at, end - at).find(" --node") == std::string_view::npos &&
                !names_its_host(all.substr(0, at), all.substr(end + 1)))
                completed.insert(at + opening.size(), " --node " + as_shell_word(node));
        }
    }
    return completed;
}

std::string with_config_file(std::string_view text, const std::string& config_file) {
    std::string completed(text);
    if (config_file.empty()) return completed;
    const std::filesystem::path file(config_file);
    if (file.parent_path() == "/etc/repld" && file.extension() == ".yaml" && file.stem() != "repld")
        add_instance(completed, as_shell_word(file.stem().string()));
    add_config_option(completed, config_file);
    return completed;
}

}  // namespace repld::cli
