#include "features/parameters/auth_text.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/strings.hpp"
#include "features/parameters/hba_comparison.hpp"

namespace repld {

namespace {

// Expands one file. Each included file is read once per line that names it, so files that name
// each other need a budget as well as a depth.
class auth_expansion {
public:
    auth_expansion(const file_texts& files, std::filesystem::path directory)
        : files_(files), directory_(std::move(directory)) {}

    void add_file(const std::filesystem::path& file, int depth, std::vector<auth_fields>& lines) {
        const auto found = files_.find(file);
        if (found == files_.end() || depth > depth_max || found->second.size() > bytes_left_)
            return;
        bytes_left_ -= found->second.size();
        for (const std::string& line : logical_lines(found->second)) {
            auth_fields fields = fields_of_line(line);
            if (fields.empty() || add_included(fields, file.parent_path(), depth, lines)) continue;
            for (std::vector<std::string>& names : fields)
                names = with_lists(names, file.parent_path(), depth);
            lines.push_back(std::move(fields));
        }
    }

private:
    static constexpr int depth_max = 10;  // as in PostgreSQL

    bool add_included(const auth_fields& fields, const std::filesystem::path& from, int depth,
                      std::vector<auth_fields>& lines) {
        const std::string& word = fields.front().front();
        const bool is_directory = word == "include_dir";
        if (fields.size() != 2 ||
            !(is_directory || word == "include" || word == "include_if_exists"))
            return false;
        const auto target = (from / fields.back().front()).lexically_normal();
        if (target.lexically_relative(directory_).string().starts_with("..")) return false;
        if (!is_directory) add_file(target, depth + 1, lines);
        for (const auto& [path, text] : files_)
            if (is_directory && path.parent_path() / "" == target / "" &&
                path.extension() == ".conf" && !path.filename().string().starts_with('.'))
                add_file(path, depth + 1, lines);
        return true;
    }

    std::vector<std::string> with_lists(const std::vector<std::string>& names,
                                        const std::filesystem::path& from, int depth) {
        std::vector<std::string> expanded;
        for (const std::string& name : names) {
            std::vector<auth_fields> listed;
            if (name.size() > 1 && name.front() == '@')
                add_file((from / name.substr(1)).lexically_normal(), depth + 1, listed);
            if (listed.empty()) expanded.push_back(name);
            for (const auth_fields& line : listed)
                for (const auto& field : line)
                    expanded.insert(expanded.end(), field.begin(), field.end());
        }
        return expanded;
    }

    const file_texts& files_;
    std::filesystem::path directory_;
    std::size_t bytes_left_ = std::size_t{32} << 20U;
};

// The length of the backslash and the line end at the start of `text`, or zero.
std::size_t continuation_at(std::string_view text) {
    if (text.starts_with("\\\n")) return 2;
    return text.starts_with("\\\r\n") ? 3 : 0;
}

}  // namespace

std::vector<std::string> logical_lines(std::string_view text) {
    std::vector<std::string> lines;
    bool continues = false;
    for (std::string& line : split_lines(text)) {
        const bool continued =
            std::exchange(continues, line.ends_with('\\') || line.ends_with("\\\r"));
        if (continued)
            lines.back() += "\n" + line;
        else
            lines.push_back(std::move(line));
    }
    return lines;
}

auth_fields fields_of_line(std::string_view line) {
    auth_fields fields;
    bool quoted = false;
    bool in_name = false;
    bool after_comma = false;
    for (std::size_t at = 0; at < line.size() && (quoted || line[at] != '#'); ++at) {
        const char c = line[at];
        if (const std::size_t length = continuation_at(line.substr(at)); length > 0) {
            at += length - 1;
        } else if (!quoted && (c == ',' || white_space.find(c) != std::string_view::npos)) {
            // Only a comma right after a name continues the list.
            if (in_name) after_comma = c == ',';
            in_name = false;
        } else {
            if (!in_name && !after_comma) fields.emplace_back();
            if (!in_name) fields.back().emplace_back();
            in_name = true;
            const bool doubled = quoted && line.substr(at).starts_with("\"\"");
            if (c != '"' || doubled)
                fields.back().back() += c;
            else
                quoted = !quoted;
            if (doubled) ++at;
        }
    }
    return fields;
}

std::vector<auth_fields> expand_auth_file(const file_texts& files,
                                          const std::filesystem::path& file) {
    std::vector<auth_fields> lines;
    auth_expansion(files, file.parent_path()).add_file(file, 0, lines);
    return lines;
}

api::hba_rule hba_rule_from(const auth_fields& line) {
    if (line.size() < 4) return {};
    api::hba_rule rule{line[0].front(), line[1], line[2]};
    std::size_t next = 3;
    if (rule.type != "local") {
        if (!rule.type.starts_with("host") || line.size() < 5) return {};
        rule.address = line[next++].front();
        // No method has a dot or a colon in its name.
        if (line[next].front().find_first_of(".:") != std::string::npos)
            rule.address = cidr_of(rule.address, line[next++].front());
        if (next == line.size()) return {};
    }
    rule.method = line[next++].front();
    for (; next < line.size(); ++next)
        rule.options.insert(rule.options.end(), line[next].begin(), line[next].end());
    return rule;
}

std::vector<api::hba_rule> hba_rules_from(const file_texts& files,
                                          const std::filesystem::path& file) {
    std::vector<api::hba_rule> rules;
    for (const auth_fields& line : expand_auth_file(files, file))
        rules.push_back(hba_rule_from(line));
    return rules;
}

std::string ident_line_from(const auth_fields& line) {
    std::vector<std::string> words;
    for (const auto& field : line) words.push_back(fmt::to_string(fmt::join(field, ",")));
    return fmt::to_string(fmt::join(words, " "));
}

file_texts texts_of_tree(const api::file_tree& tree, const std::filesystem::path& file) {
    file_texts files{{file, tree.text}};
    for (const auto& [name, text] : tree.included) files[file.parent_path() / name] = text;
    return files;
}

}  // namespace repld
