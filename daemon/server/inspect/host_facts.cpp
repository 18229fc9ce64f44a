#include "server/inspect/host_facts.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <sstream>

#include "core/strings.hpp"
#include "platform/files.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "process/runner.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr std::size_t unit_bytes_max = 256 * 1024;
constexpr std::array programs{"postgres",      "pg_ctl",         "pg_rewind",
                              "pg_basebackup", "pg_controldata", "pg_waldump"};
// systemd's search path, the administrator's directory first.
constexpr std::array unit_directories{"etc/systemd/system", "run/systemd/system",
                                      "usr/local/lib/systemd/system", "usr/lib/systemd/system",
                                      "lib/systemd/system"};

bool executable(const fs::path& path) {
    std::error_code ec;
    return fs::is_regular_file(path, ec) && ::access(path.c_str(), X_OK) == 0;
}

bool found_in_path(const std::string& program) {
    if (program.find('/') != std::string::npos) return executable(program);
    const char* path = std::getenv("PATH");
    std::istringstream directories(path != nullptr ? path : "");
    for (std::string directory; std::getline(directories, directory, ':');)
        if (!directory.empty() && executable(fs::path(directory) / program)) return true;
    return false;
}

std::optional<std::uint64_t> free_bytes(const fs::path& path) {
    std::error_code ec;
    const auto space = fs::space(path, ec);
    return ec ? std::nullopt : std::optional<std::uint64_t>(space.available);
}

// The unit's file and its drop-ins, one after the other; nothing when there is no such unit.
// `with`: further directories of drop-ins, as "postgresql@.service.d" is for each of its instances.
std::optional<std::string> unit_text(const fs::path& root, const std::string& file,
                                     const std::vector<std::string>& with) {
    std::optional<std::string> text;
    for (const char* directory : unit_directories) {
        const auto read = platform::read_file(root / directory / file, unit_bytes_max);
        if (!read) continue;
        text = *read;
        break;
    }
    if (!text) return text;
    // As in systemd: sorted by name, and the first file of a name hides the others.
    std::map<std::string, fs::path> drop_ins;
    for (const char* directory : unit_directories)
        for (const std::string& name : with) {
            std::error_code ec;
            for (const auto& entry : fs::directory_iterator(root / directory / name, ec))
                if (entry.path().extension() == ".conf")
                    drop_ins.emplace(entry.path().filename().string(), entry.path());
        }
    for (const auto& drop_in : drop_ins)
        if (const auto read = platform::read_file(drop_in.second, unit_bytes_max))
            *text += "\n" + *read;
    return text;
}

// Whether the unit runs `command`. `reset`: the empty assignment that clears its list of commands.
bool runs_command(const std::string& unit, const char* command, const char* reset) {
    bool runs = false;
    std::istringstream lines(unit);
    for (std::string line; std::getline(lines, line);) {
        std::erase_if(line, [](char c) { return c == ' ' || c == '\t' || c == '\r'; });
        if (line.starts_with('#') || line.starts_with(';')) continue;
        if (line == reset) runs = false;
        if (line.find(command) != std::string::npos) runs = true;
    }
    return runs;
}

struct server_unit {
    std::string name;
    std::string text;
};

// The unit of the Debian cluster with this data directory.
std::optional<server_unit> debian_unit(const host_question& q) {
    std::error_code ec;
    for (const auto& version : fs::directory_iterator(q.root / "etc/postgresql", ec))
        for (const auto& cluster : fs::directory_iterator(version.path(), ec)) {
            const std::string instance = fmt::format("{}-{}", version.path().filename().string(),
                                                     cluster.path().filename().string());
            const auto data = postgres::debian_data_directory(instance, q.root);
            if (!data || data->lexically_normal() != q.data_directory.lexically_normal()) continue;
            const std::string name = fmt::format("postgresql@{}.service", instance);
            auto text =
                unit_text(q.root, "postgresql@.service", {"postgresql@.service.d", name + ".d"});
            if (text) return server_unit{name, std::move(*text)};
        }
    return std::nullopt;
}

// PGDG's packages: one unit per major version, which names the data directory. Red Hat's own: one
// unit without a number.
std::optional<server_unit> pgdg_unit(const host_question& q) {
    const auto version = platform::read_file(q.data_directory / "PG_VERSION", 64);
    if (!version) return std::nullopt;
    const auto words = split_words(*version);
    if (words.empty()) return std::nullopt;
    for (const std::string& name :
         {fmt::format("postgresql-{}.service", words.front()), std::string("postgresql.service")}) {
        auto text = unit_text(q.root, name, {name + ".d"});
        if (text && text->find(q.data_directory.string()) != std::string::npos)
            return server_unit{name, std::move(*text)};
    }
    return std::nullopt;
}

// "sudo systemctl start postgresql@15-main": the unit that the daemon itself would start.
std::optional<server_unit> named_unit(const host_question& q) {
    for (const auto& [verb, command] : q.service) {
        const auto words = split_words(command);
        const bool systemd = std::any_of(words.begin(), words.end(), [](const std::string& word) {
            return fs::path(word).filename() == "systemctl";
        });
        if (verb != "start" || !systemd) continue;
        std::string name = words.back();
        if (!name.ends_with(".service")) name += ".service";
        const auto at = name.find('@');
        const std::string file =
            at == std::string::npos ? name : name.substr(0, at + 1) + ".service";
        auto text = unit_text(q.root, file, {file + ".d", name + ".d"});
        if (text) return server_unit{name, std::move(*text)};
    }
    return std::nullopt;
}

// Programs that promote and start servers by themselves, by the names of their processes.
std::vector<std::string> other_managers(const fs::path& root) {
    const std::set<std::string> known{"repmgrd", "patroni", "pg_autoctl"};
    std::set<std::string> found;
    std::error_code ec;
    for (const auto& entry : fs::directory_iterator(root / "proc", ec)) {
        const std::string pid = entry.path().filename().string();
        if (pid.find_first_not_of("0123456789") != std::string::npos) continue;
        const auto name = platform::read_file(entry.path() / "comm", 64);
        if (!name || name->empty()) continue;
        const std::string word = name->substr(0, name->find('\n'));
        if (known.contains(word)) found.insert(word);
    }
    return {found.begin(), found.end()};
}

}  // namespace

std::vector<std::pair<std::string, std::string>> configured_commands(
    const config::service_commands& service) {
    std::vector<std::pair<std::string, std::string>> all{{"start", service.start},
                                                         {"stop", service.stop},
                                                         {"restart", service.restart},
                                                         {"reload", service.reload},
                                                         {"promote", service.promote}};
    std::erase_if(all, [](const auto& each) { return each.second.empty(); });
    return all;
}

api::unit_facts inspect_units(const host_question& q) {
    std::error_code ec;
    api::unit_facts units{fs::exists(q.root / "run/systemd/system", ec)};
    auto server = named_unit(q);
    if (!server) server = debian_unit(q);
    if (!server) server = pgdg_unit(q);
    if (server) {
        units.server = server->name;
        units.start_check = runs_command(server->text, "start-check", "ExecStartPre=");
        units.stop_hook_removed = !runs_command(server->text, "prepare-stop", "ExecStop=");
        // outside text
        units.names_data = server->text.find(q.data_directory.string()) != std::string::npos;
    }
    const bool witness = q.data_directory.empty();
    units.repld =
        unit_text(q.root, witness ? "repld-witness.service" : "repld.service", {}).has_value();
    units.guard = unit_text(q.root, "repld-guard.service", {}).has_value();
    return units;
}

std::vector<std::string> missing_programs(const fs::path& bin_directory) {
    std::vector<std::string> missing;
    for (const char* program : programs)
        if (!executable(bin_directory / program)) missing.emplace_back(program);
    return missing;
}

api::host_facts inspect_host(const host_question& q) {
    api::host_facts facts{
        {free_bytes(q.state_directory)}, inspect_units(q), other_managers(q.root)};
    if (q.data_directory.empty()) return facts;
    facts.free.data = free_bytes(q.data_directory);
    facts.free.wal = free_bytes(q.data_directory / "pg_wal");
    facts.missing_programs = missing_programs(q.bin_directory);
    facts.mount_point = postgres::is_mount_point(q.data_directory);
    return facts;
}

task<std::vector<api::service_command_facts>> test_service_commands(host_question q,
                                                                    duration limit) {
    std::vector<api::service_command_facts> all;
    for (const auto& [verb, command] : q.service) {
        api::service_command_facts one{verb, command, true};
        const auto words = split_words(command);
        if (command.find_first_of("|&;<>()$`\\\"'*?{}") != std::string::npos || words.empty()) {
            one.finding = "shell command, not tested";
        } else if (fs::path(words.front()).filename() == "sudo") {
            std::vector<std::string> ask{words.front(), "-n", "-l"};
            for (std::size_t i = 1; i < words.size(); ++i)
                if (words[i] != "-n") ask.push_back(words[i]);
            process::command what(std::move(ask));
            const auto ran = co_await process::run_command(std::move(what), limit);
            one.ok = ran && ran->succeeded();
            one.finding = one.ok ? "sudo allows it"
                          : ran  ? "sudo does not allow it without a password"
                                 : fmt::format("could not run sudo: {}", ran.error().message);
        } else {
            one.ok = found_in_path(words.front());
            one.finding =
                one.ok ? "program found" : fmt::format(R"(program "{}" not found)", words.front());
        }
        all.push_back(std::move(one));
    }
    co_return all;
}

}  // namespace repld
