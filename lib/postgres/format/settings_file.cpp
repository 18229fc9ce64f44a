#include "postgres/format/settings_file.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>

#include "core/strings.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/data_mode.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t file_bytes_max = 1024 * 1024;
constexpr const char* file_name = "postgresql.auto.conf";

bool is_space(char c) {
    return c == ' ' || c == '\t' || c == '\r' || c == '\f' || c == '\v';
}

bool in_name(char c) {
    const auto u = static_cast<unsigned char>(c);
    return std::isalnum(u) != 0 || c == '_' || c == '.' || c == '$' || u >= 0x80;
}

struct parsed_line {
    std::string name{};  // lower case; empty: the line sets nothing
    std::string value{};
};

// 'value': doubled quotes and backslash escapes, as guc-file.l reads them.
std::string unquote(std::string_view text) {
    std::string out;
    for (std::size_t i = 1; i < text.size(); ++i) {
        const char c = text[i];
        if (c == '\'') {
            if (i + 1 >= text.size() || text[i + 1] != '\'') break;
            out += '\'';
            ++i;
        } else if (c == '\\' && i + 1 < text.size()) {
            const char e = text[++i];
            if (e == 'n')
                out += '\n';
            else if (e == 't')
                out += '\t';
            else if (e == 'r')
                out += '\r';
            else if (e == 'b')
                out += '\b';
            else if (e == 'f')
                out += '\f';
            else if (e >= '0' && e <= '7') {
                int code = 0;
                std::size_t digits = 0;
                while (digits < 3 && i + digits < text.size() && text[i + digits] >= '0' &&
                       text[i + digits] <= '7') {
                    code = code * 8 + (text[i + digits] - '0');
                    ++digits;
                }
                i += digits - 1;
                out += static_cast<char>(code & 0xff);
            } else
                out += e;
        } else {
            out += c;
        }
    }
    return out;
}

parsed_line parse_line(std::string_view line) {
    const auto skip_space = [&] {
        while (!line.empty() && is_space(line.front())) line.remove_prefix(1);
    };
    parsed_line out;
    skip_space();
    std::size_t length = 0;
    while (length < line.size() && in_name(line[length])) ++length;
    if (length == 0) return out;
    out.name = to_lower(line.substr(0, length));
    line.remove_prefix(length);
    skip_space();
    if (!line.empty() && line.front() == '=') line.remove_prefix(1);
    skip_space();
    if (!line.empty() && line.front() == '\'') {
        out.value = unquote(line);
        return out;
    }
    length = 0;
    while (length < line.size() && !is_space(line[length]) && line[length] != '#') ++length;
    out.value = line.substr(0, length);
    return out;
}

template <class Visit>
void for_each_line(std::string_view file, Visit visit) {
    while (!file.empty()) {
        const auto end = file.find('\n');
        visit(file.substr(0, end));
        file.remove_prefix(end == std::string_view::npos ? file.size() : end + 1);
    }
}

result<std::string> read_auto_file(const fs::path& path) {
    auto text = platform::read_file(path, file_bytes_max);
    if (!text && text.error().code == errc::refused) return std::string();
    return text;
}

}  // namespace

std::string quote_setting(std::string_view value) {
    std::string out = "'";
    for (const char c : value) {
        if (c == '\'' || c == '\\') out += c;
        out += c;
    }
    out += '\'';
    return out;
}

std::string change_settings(std::string_view file, const setting_changes& changes) {
    std::map<std::string, std::optional<std::string>> wanted;
    for (const auto& [name, value] : changes) wanted[to_lower(name)] = value;
    std::string out;
    for_each_line(file, [&](std::string_view line) {
        const auto parsed = parse_line(line);
        if (!parsed.name.empty() && wanted.contains(parsed.name)) return;
        out += line;
        out += '\n';
    });
    for (const auto& [name, value] : wanted) {
        if (value) out += name + " = " + quote_setting(*value) + "\n";
    }
    return out;
}

std::optional<std::string> find_setting(std::string_view file, std::string_view name) {
    const std::string wanted = to_lower(name);
    std::optional<std::string> found;
    for_each_line(file, [&](std::string_view line) {
        auto parsed = parse_line(line);
        if (parsed.name == wanted) found = std::move(parsed.value);
    });
    return found;
}

std::vector<std::pair<std::string, std::string>> parse_settings(std::string_view file) {
    std::vector<std::pair<std::string, std::string>> found;
    for_each_line(file, [&](std::string_view line) {
        auto parsed = parse_line(line);
        if (!parsed.name.empty())
            found.emplace_back(std::move(parsed.name), std::move(parsed.value));
    });
    return found;
}

result<void> write_auto_settings(const fs::path& data_directory, const setting_changes& changes) {
    for (const auto& [name, value] : changes) {
        if (value && value->find_first_of(std::string_view("\n\r\0", 3)) != std::string::npos) {
            return error{errc::refused, fmt::format(R"(cannot write parameter "{}")", name),
                         "Its value contains a line break."};
        }
    }
    const fs::path path = data_directory / file_name;
    auto text = read_auto_file(path);
    if (!text) return std::move(text).error();
    const std::string changed = change_settings(*text, changes);
    if (changed == *text) return {};
    struct stat now {};
    const bool there = ::stat(path.c_str(), &now) == 0;
    const mode_t mode = there ? (now.st_mode & 07777) : file_mode_in(data_directory);
    return platform::write_file_durably(path, changed, mode);
}

result<void> toggle_primary_conninfo(const fs::path& data_directory, const std::string& value) {
    const fs::path path = data_directory / file_name;
    const auto text = read_auto_file(path);
    if (!text) return text.error();
    std::string_view last;
    for_each_line(*text, [&](std::string_view line) {
        if (parse_line(line).name == "primary_conninfo") last = line;
    });
    // 'host=a' becomes ''#st=a', whose rest is a comment, and back.
    const std::string wanted = value.empty() ? "''#" : quote_setting(value);
    const std::size_t quote = last.find('\'');
    const bool is_set = quote != std::string_view::npos && parse_line(last).value == value;
    const bool fits = quote < last.find('#') && quote + 3 <= last.size() &&
                      (value.empty() || last.substr(quote + 3) == wanted.substr(3));
    if (!is_set && !fits)
        return error{errc::refused, "primary_conninfo cannot be changed in place"};
    const off_t at = last.data() - text->data() + static_cast<off_t>(quote) + 1;
    const platform::unique_fd fd(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
    if (!fd.valid() || (!is_set && ::pwrite(fd.get(), &wanted[1], 2, at) != 2) ||
        ::fdatasync(fd.get()) != 0)
        return platform::path_error("write file", path, errno);
    return {};
}

result<std::optional<std::string>> read_auto_setting(const fs::path& data_directory,
                                                     std::string_view name) {
    auto text = read_auto_file(data_directory / file_name);
    if (!text) return std::move(text).error();
    return find_setting(*text, name);
}

}  // namespace repld::postgres
