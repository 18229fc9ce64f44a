#include "postgres/archive/archive_command.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>
#include <sstream>
#include <string_view>

#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

// A quoted word keeps its quotes. Each of ';', '|' and "&&" becomes the word ";".
std::vector<std::string> shell_words(const std::string& command) {
    std::vector<std::string> words(1);
    char quote = 0;
    for (const char c : command) {
        const bool redirects = words.back().ends_with('>');
        if (quote == 0 && (c == ';' || c == '|' || c == '&') && !redirects)
            words.insert(words.end(), {";", ""});
        else if (quote == 0 && (c == ' ' || c == '\t'))
            words.emplace_back();
        else
            words.back() += c;
        if (c == quote)
            quote = 0;
        else if (quote == 0 && (c == '"' || c == '\''))
            quote = c;
    }
    std::erase(words, "");
    return words;
}

// As that process sees the file system.
bool may_be_executable(const std::string& path, pid_t process) {
    namespace fs = std::filesystem;
    constexpr auto any = fs::perms::owner_exec | fs::perms::group_exec | fs::perms::others_exec;
    std::error_code failed;
    const auto found = fs::status(
        fmt::format("/proc/{}/{}/{}", process, path.starts_with('/') ? "root" : "cwd", path),
        failed);
    return found.type() != fs::file_type::not_found &&
           (found.permissions() & any) != fs::perms::none;
}

}  // namespace

bool is_placeholder(const std::string& command) {
    constexpr std::array<std::string_view, 6> idle{"", "true", "false", ":", "cd", "exit"};
    const std::string program = command.substr(0, command.find(' '));
    const std::string_view name = std::string_view(program).substr(program.rfind('/') + 1);
    return command.find_first_of(";&|") == std::string::npos && !command.starts_with(' ') &&
           std::find(idle.begin(), idle.end(), name) != idle.end();
}

bool discards_files(const std::string& command) {
    const std::vector<std::string> words = shell_words(command);
    if (words.empty() || !is_placeholder(command) || words.front().ends_with("false")) return false;
    return words.front() != "exit" || words.size() == 1 || words[1] == "0";
}

std::vector<std::string> required_programs(const std::string& command) {
    static const std::set<std::string> harmless_builtins{"test", "[",    "echo",  "printf",
                                                         ":",    "true", "false", "umask"};
    static const std::set<std::string> shell_syntax{
        "if",   "for",  "while", "until", "case",   "cd",      ".",    "source", "export", "eval",
        "exit", "trap", "set",   "unset", "ulimit", "command", "type", "hash",   "time",   "wait"};
    if (command.find("||") != std::string::npos ||
        command.find_first_of("()`\\#\n") != std::string::npos)
        return {};
    const std::vector<std::string> words = shell_words(command);
    std::vector<std::string> programs;
    std::size_t program_at = 0;
    for (std::size_t at = 0; at < words.size(); ++at) {
        const std::string& word = words[at];
        if (word == ";") program_at = at + 1;
        if (at != program_at || harmless_builtins.contains(word)) continue;
        if (word.starts_with('-') || word.starts_with("PATH=") || shell_syntax.contains(word))
            break;
        if (word == "exec" || word == "env" || word == "nice" ||
            word.find('=') != std::string::npos) {
            ++program_at;
            continue;
        }
        if (word.find_first_of("$%~*?[{!<>\"'") != std::string::npos) break;
        programs.push_back(word);
        // envdir may set PATH.
        if (at + 2 < words.size() && !words[at + 1].starts_with('-') &&
            (word == "timeout" || (word == "envdir" && words[at + 2].starts_with('/'))))
            program_at += 2;
    }
    return programs;
}

std::string missing_program(const std::string& command, pid_t postmaster) {
    // The shell's default, since pg_ctlcluster passes no PATH.
    std::string search_path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    std::istringstream environment(process::read_proc(postmaster, "environ"));
    if (environment.view().empty()) return {};
    for (std::string entry; std::getline(environment, entry, '\0');)
        if (entry.starts_with("PATH=")) search_path = entry.substr(entry.find('=') + 1);
    for (const std::string& program : required_programs(command)) {
        const bool has_path = program.find('/') != std::string::npos;
        bool found = has_path && may_be_executable(program, postmaster);
        std::istringstream directories(has_path ? "" : search_path);
        for (std::string directory; !found && std::getline(directories, directory, ':');)
            found = may_be_executable(std::filesystem::path(directory) / program, postmaster);
        // A postmaster that has just exited has no files at all.
        if (!found && may_be_executable("/bin/sh", postmaster)) return program;
    }
    return {};
}

}  // namespace repld::postgres
