#include "postgres/format/debian_cluster.hpp"

#include <optional>
#include <string>
#include <system_error>

#include "postgres/format/conf_files.hpp"

namespace repld::postgres {
namespace fs = std::filesystem;

result<fs::path> debian_data_directory(std::string_view instance, const fs::path& root) {
    const auto dash = instance.find('-');
    const std::string name(instance);
    if (dash == 0 || dash == std::string_view::npos || dash + 1 == instance.size() ||
        instance.find('/') != std::string_view::npos)
        return error{errc::usage, "invalid name of a Debian cluster \"" + name + "\"", "",
                     "Give VERSION-CLUSTER, such as 15-main."};
    const fs::path folder = root / "etc/postgresql" / std::string(instance.substr(0, dash)) /
                            std::string(instance.substr(dash + 1));
    std::error_code failed;
    if (!fs::is_directory(folder, failed))
        return error{errc::refused, "there is no cluster \"" + name + "\"",
                     "\"" + folder.string() + "\" is not a directory.",
                     "\"pg_lsclusters\" shows those of this host."};
    auto read = read_conf(folder / "postgresql.conf", {"data_directory"});
    if (!read) return std::move(read).error();
    std::optional<std::string> named;
    if (const auto it = read->find("data_directory"); it != read->end()) named = it->second;
    if (named && fs::path(*named).is_absolute()) return fs::path(*named);
    if (const fs::path link = folder / "pgdata"; !named && fs::is_symlink(link, failed))
        return link;
    if (!named && fs::exists(folder / "PG_VERSION", failed)) return folder;
    return error{
        errc::corrupt, "could not find the data directory of cluster \"" + name + "\"",
        named ? "postgresql.conf says \"" + *named + "\", which is not an absolute path."
              : "\"" + (folder / "postgresql.conf").string() + "\" does not set data_directory."};
}

}  // namespace repld::postgres
