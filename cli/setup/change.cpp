#include "setup/change.hpp"

#include "core/strings.hpp"
#include "core/utf8.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld::cli::setup {

std::string edited_content(std::string content, const change& edit) {
    const char* const line_end = content.find("\r\n") != std::string::npos ? "\r\n" : "\n";
    std::string added;
    for (const std::string& line : edit.lines) added += line + line_end;
    if (edit.action == change::kind::prepend)
        return content.insert(content.size() - without_bom(content).size(), added);
    if (!content.empty() && !content.ends_with('\n')) content += line_end;
    if (edit.action != change::kind::override_setting) return content + added;
    const std::string name = postgres::parse_settings(added).front().first;
    std::size_t at = content.size();
    std::size_t line_ends = 0;
    for (const std::string& line : split_lines(content)) {
        line_ends += line.size() + 1;
        if (postgres::find_setting(line, name)) at = line_ends;
    }
    return content.insert(at, added);
}

bool add_marked(plan& result, change edit) {
    if (edit.lines.empty()) return false;
    for (std::string& line : edit.lines) line += postgres::setup_line_marker;
    result.changes.push_back(std::move(edit));
    return true;
}

std::filesystem::path settings_file_of(const server_facts& pg) {
    return pg.which.config_directory / (pg.has_conf_d ? "conf.d/repld.conf" : "postgresql.conf");
}

}  // namespace repld::cli::setup
