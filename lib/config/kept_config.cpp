#include "config/kept_config.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cstdlib>
#include <vector>

#include "config/upgraded_values.hpp"
#include "platform/files.hpp"

namespace repld::config {

namespace fs = std::filesystem;

namespace {

constexpr std::string_view first_line = "repld-accepted 1";
constexpr std::size_t kept_size_max = file_size_max + 3 * 4096;
// More paths than these in one file are not looked at.
constexpr std::size_t places_max = 64;

std::string whole_name(const fs::path& file) {
    std::error_code failed;
    const auto whole = fs::absolute(file, failed);
    return (failed ? file : whole).lexically_normal().string();
}

std::string_view take_line(std::string_view& rest) {
    const auto end = std::min(rest.find('\n'), rest.size());
    const auto line = rest.substr(0, end);
    rest.remove_prefix(std::min(end + 1, rest.size()));
    return line;
}

// Ends a value in any notation: "a: /x", "{a: /x, b: /y}", "a: '/x'".
constexpr std::string_view ends_word = " \t\r\n,}{\"'#";

// The word behind "key:" or "key =" of a file that need not be YAML; empty: there is none.
std::string word_of(std::string_view text, std::string_view key) {
    const auto in_word = [](char c) { return ends_word.find(c) == std::string_view::npos; };
    while (!text.empty()) {
        const auto line = take_line(text);
        for (std::size_t at = line.find(key); at != std::string_view::npos;
             at = line.find(key, at + 1)) {
            const auto before = line.substr(0, at);
            if (before.find('#') != std::string_view::npos) break;
            if (!before.empty() && in_word(before.back())) continue;
            auto rest = line.substr(at + key.size());
            const auto sign = rest.find_first_not_of(" \t");
            if (sign == std::string_view::npos || (rest[sign] != ':' && rest[sign] != '='))
                continue;
            rest.remove_prefix(sign + 1);
            rest.remove_prefix(std::min(rest.find_first_not_of(" \t\"'"), rest.size()));
            return std::string(rest.substr(0, rest.find_first_of(ends_word)));
        }
    }
    return {};
}

std::vector<fs::path> places_of(std::string_view text) {
    std::vector<fs::path> places;
    const auto add = [&](std::string_view path) {
        if (path.size() > 1 && path.front() == '/' && places.size() < places_max)
            places.emplace_back(fs::path(path).lexically_normal());
    };
    for (std::size_t at = 0; at < text.size();) {
        const auto end = std::min(text.find_first_of(ends_word, at), text.size());
        auto word = text.substr(at, end - at);
        add(word.substr(std::min(word.find('/'), word.size())));
        at = end + 1;
    }
    // Set by systemd for StateDirectory=.
    if (const char* given = std::getenv("STATE_DIRECTORY")) add(given);
    add(paths_section{}.state.native());
    return places;
}

// One of the two alone is a slip of the pen.
bool is_of_another_node(std::string_view text, const host_config& kept) {
    const auto id = word_of(text, "id");
    const auto name = word_of(text, "name");
    const bool number = !id.empty() && id.find_first_not_of("0123456789") == std::string::npos;
    return number && id != std::to_string(kept.node.id) && !name.empty() && name != kept.node.name;
}

std::optional<host_config> read_kept(const fs::path& state, const std::string& file,
                                     const conninfo_check& check) {
    const auto content = platform::read_file(state / kept_name, kept_size_max);
    const auto kept = content ? decode_kept(*content) : std::nullopt;
    if (!kept || kept->file != file) return std::nullopt;
    auto judged = parse(kept->yaml, check);
    // The version that accepted it may have checked less.
    if (!judged.problems.empty()) judged = parse(kept->yaml);
    if (!judged.problems.empty() || judged.value.paths.state != state) return std::nullopt;
    judged.value.file = file;
    judged.value.text = kept->yaml;
    if (judged.value.postgres && judged.value.postgres->bin_directory.empty())
        judged.value.postgres->bin_directory = kept->bin_directory;
    if (const auto used = use_upgraded(judged.value); !used) return std::nullopt;
    return std::move(judged.value);
}

}  // namespace

std::string encode(const kept_text& kept) {
    return std::string(first_line) + "\n" + kept.file + "\n" + kept.bin_directory + "\n" +
           kept.yaml;
}

std::optional<kept_text> decode_kept(std::string_view content) {
    if (take_line(content) != first_line) return std::nullopt;
    kept_text kept;
    kept.file = take_line(content);
    kept.bin_directory = take_line(content);
    kept.yaml = content;
    if (kept.file.empty() || kept.yaml.empty()) return std::nullopt;
    return kept;
}

result<void> keep(const host_config& accepted) {
    kept_text kept{whole_name(accepted.file), "", accepted.text};
    if (accepted.postgres) kept.bin_directory = accepted.postgres->bin_directory.string();
    const auto content = encode(kept);
    const auto path = accepted.paths.state / kept_name;
    if (const auto before = platform::read_file(path, kept_size_max); before && *before == content)
        return {};
    return platform::write_file_durably(path, content, S_IRUSR | S_IWUSR);
}

result<void> forget_kept(const fs::path& state_directory) {
    return platform::remove_file_durably(state_directory / kept_name);
}

std::optional<host_config> find_kept(const fs::path& file, const conninfo_check& check) {
    const auto wrong = platform::read_file(file, file_size_max);
    const std::string text = wrong ? *wrong : std::string();
    const auto name = whole_name(file);
    for (const auto& state : places_of(text))
        if (auto kept = read_kept(state, name, check); kept && !is_of_another_node(text, *kept))
            return kept;
    return std::nullopt;
}

}  // namespace repld::config
