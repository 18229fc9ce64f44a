#include "postgres/format/debian_cluster.hpp"

#include <optional>
#include <sstream>
#include <string>
#include <system_error>

#include <spdlog/fmt/fmt.h>

#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"

namespace repld::postgres {
namespace fs = std::filesystem;

namespace {

constexpr std::size_t start_conf_bytes_max = 64 * 1024;
constexpr const char* disabled_autostart = "manual # was auto before replctl cluster upgrade";

// Replaces the lines of start.conf for which `matches` is true.
template <class Predicate>
result<void> replace_in_start_conf(const fs::path& configuration, Predicate matches,
                                   const std::string& replacement) {
    const fs::path file = configuration / "start.conf";
    std::error_code failed;
    const fs::file_status status = fs::status(file, failed);
    if (configuration.empty() || !fs::is_regular_file(status)) return {};
    const auto text = platform::read_file(file, start_conf_bytes_max);
    if (!text) return text.error();
    std::istringstream lines(*text);
    std::string changed;
    bool found = false;
    for (std::string line; std::getline(lines, line);) {
        found = found || matches(line);
        changed += (matches(line) ? replacement : line) + "\n";
    }
    if (!found) return {};
    return platform::write_file_durably(file, changed, static_cast<mode_t>(status.permissions()));
}

}  // namespace

result<fs::path> debian_data_directory(std::string_view instance, const fs::path& root) {
    const auto dash = instance.find('-');
    const std::string name(instance);
    if (dash == 0 || dash == std::string_view::npos || dash + 1 == instance.size() ||
        instance.find('/') != std::string_view::npos)
        return error{errc::usage, fmt::format(R"(invalid Debian cluster name "{}")", name), "",
                     "Use VERSION-CLUSTER, such as 15-main."};
    const fs::path folder = root / "etc/postgresql" / std::string(instance.substr(0, dash)) /
                            std::string(instance.substr(dash + 1));
    std::error_code failed;
    if (!fs::is_directory(folder, failed))
        return error{errc::refused, fmt::format(R"(cluster "{}" does not exist)", name),
                     fmt::format(R"("{}" is not a directory.)", folder.string()),
                     R"(Run "pg_lsclusters" to list the clusters on this host.)"};
    auto read = read_conf(folder / "postgresql.conf", {"data_directory"});
    if (!read) return std::move(read).error();
    std::optional<std::string> named;
    if (const auto it = read->find("data_directory"); it != read->end()) named = it->second;
    if (named && fs::path(*named).is_absolute()) return fs::path(*named);
    if (const fs::path link = folder / "pgdata"; !named && fs::is_symlink(link, failed))
        return link;
    if (!named && fs::exists(folder / "PG_VERSION", failed)) return folder;
    return error{
        errc::corrupt, fmt::format(R"(could not find the data directory of cluster "{}")", name),
        named ? fmt::format("postgresql.conf sets it to \"{}\", which is not an absolute path.",
                            *named)
              : fmt::format(R"("{}" does not set data_directory.)",
                            (folder / "postgresql.conf").string())};
}

std::optional<fs::path> debian_log_file(const fs::path& configuration) {
    const fs::path version = configuration.parent_path();
    if (version.parent_path() != "/etc/postgresql") return std::nullopt;
    std::error_code failed;
    const fs::path target = fs::read_symlink(configuration / "log", failed);
    if (!failed) return configuration / target;
    return fmt::format("/var/log/postgresql/postgresql-{}-{}.log", version.filename().string(),
                       configuration.filename().string());
}

result<void> disable_debian_autostart(const fs::path& configuration) {
    const auto is_auto = [](const std::string& line) {
        std::string word;
        std::istringstream(line.substr(0, line.find('#'))) >> word;
        return word == "auto";
    };
    return replace_in_start_conf(configuration, is_auto, disabled_autostart);
}

result<void> restore_debian_autostart(const fs::path& configuration) {
    const auto is_ours = [](const std::string& line) { return line == disabled_autostart; };
    return replace_in_start_conf(configuration, is_ours, "auto");
}

}  // namespace repld::postgres
