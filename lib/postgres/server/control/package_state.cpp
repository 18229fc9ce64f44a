#include "postgres/server/control/package_state.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "platform/files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t dpkg_file_bytes_max = 64 * 1024 * 1024;

// Empty if the directory cannot be read.
std::set<std::string> file_names_in(const fs::path& directory) {
    std::set<std::string> names;
    std::error_code failed;
    fs::directory_iterator it(directory, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        names.insert(it->path().filename().string());
    return names;
}

// The last word of the package's Status field, such as "half-configured".
std::optional<std::string> dpkg_state_in(const fs::path& file, const std::string& package) {
    const auto text = platform::read_file(file, dpkg_file_bytes_max);
    if (!text) return std::nullopt;
    const std::string header = fmt::format("Package: {}\n", package);
    const std::size_t stanza = text->starts_with(header) ? 0 : text->find("\n" + header);
    const std::size_t field = text->find("\nStatus: ", stanza);
    if (field == std::string::npos) return std::nullopt;
    const std::size_t end = text->find('\n', field + 1);
    const std::size_t word = text->rfind(' ', end) + 1;
    return text->substr(word, end - word);
}

// A running dpkg journals each change in updates/NNNN, and merges these into `status` at its end.
std::optional<std::string> dpkg_state(const fs::path& database, const std::string& package) {
    const auto journal = file_names_in(database / "updates");
    for (auto name = journal.rbegin(); name != journal.rend(); ++name) {
        if (name->find_first_not_of("0123456789") != std::string::npos) continue;
        if (auto state = dpkg_state_in(database / "updates" / *name, package)) return state;
    }
    return dpkg_state_in(database / "status", package);
}

// The state is "half-configured" from before prerm stops the server until postinst has started it.
bool is_half_installed_deb(const fs::path& bin_directory, const fs::path& root) {
    const fs::path version = (bin_directory / "postgres").parent_path().parent_path();
    if (version.parent_path() != "/usr/lib/postgresql") return false;
    const auto state =
        dpkg_state(root / "var/lib/dpkg", "postgresql-" + version.filename().string());
    return state == "half-configured" || state == "half-installed" || state == "unpacked";
}

// rpm records no such state. It unpacks each file as "NAME;TRANSACTION" and renames it afterwards.
bool is_half_installed_rpm(const fs::path& bin_directory, const fs::path& root) {
    const auto names = file_names_in(root / bin_directory.relative_path());
    const auto next = names.lower_bound("postgres;");
    return next != names.end() && next->starts_with("postgres;");
}

}  // namespace

// Only root may open the lock files, so this reads the kernel's list of locks. It compares inodes
// alone: on btrfs and overlayfs that list has another device number than stat() reports.
bool package_manager_is_running(const fs::path& root) {
    constexpr std::array lock_files{"var/lib/dpkg/lock-frontend", "var/lib/dpkg/lock",
                                    "var/lib/rpm/.rpm.lock", "usr/lib/sysimage/rpm/.rpm.lock"};
    std::vector<std::string> inodes;
    for (const char* name : lock_files) {
        struct stat file {};
        if (::stat((root / name).c_str(), &file) == 0)
            inodes.push_back(fmt::format(":{} ", file.st_ino));
    }
    std::ifstream locks("/proc/locks");
    for (std::string line; std::getline(locks, line);) {
        const auto is_named = [&line](const std::string& inode) {
            return line.find(inode) != std::string::npos;
        };
        if (std::any_of(inodes.begin(), inodes.end(), is_named)) return true;
    }
    return false;
}

package_state server_package_state(const fs::path& bin_directory, const fs::path& root) {
    if (!is_half_installed_deb(bin_directory, root) && !is_half_installed_rpm(bin_directory, root))
        return package_state::settled;
    return package_manager_is_running(root) ? package_state::being_replaced
                                            : package_state::interrupted;
}

}  // namespace repld::postgres
