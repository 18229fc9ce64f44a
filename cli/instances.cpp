#include "instances.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <vector>

#include "config/daemon_arguments.hpp"
#include "config/kept_config.hpp"
#include "config/loader.hpp"
#include "platform/files.hpp"
#include "process/proc_table.hpp"

namespace repld::cli {
namespace {

using path_list = std::vector<std::filesystem::path>;

path_list sorted_entries(const std::filesystem::path& directory) {
    path_list entries;
    std::error_code failed;
    for (std::filesystem::directory_iterator it(directory, failed), end; !failed && it != end;
         it.increment(failed))
        entries.push_back(it->path());
    std::sort(entries.begin(), entries.end());
    return entries;
}

// Only the owner of a data directory can run its daemon; other users' processes are not believed.
path_list files_of_running_daemons(uid_t owner, const std::string& default_file) {
    path_list files;
    for (const auto& entry : sorted_entries("/proc")) {
        const std::string name = entry.filename().string();
        pid_t pid = 0;
        std::from_chars(name.data(), name.data() + name.size(), pid);
        struct stat info {};
        if (pid == 0 || ::stat(entry.c_str(), &info) != 0 || info.st_uid != owner) continue;
        const auto process = process::look_up(pid);
        if (!process || process->comm != "repld") continue;
        const auto file = config::config_argument(process::command_line(pid));
        std::error_code unknown;
        files.push_back(std::filesystem::read_symlink(entry / "cwd", unknown) /
                        file.value_or(default_file));
    }
    return files;
}

// As for the daemon, the last accepted configuration counts while the file is invalid.
std::filesystem::path effective_data_directory(const std::filesystem::path& file) {
    auto loaded = config::load(file);
    if (!loaded)
        if (auto kept = config::find_kept(file)) loaded = std::move(*kept);
    if (!loaded) return data_directory_named_in(file.string());
    return loaded->postgres ? loaded->postgres->data_directory : std::filesystem::path();
}

}  // namespace

std::filesystem::path data_directory_named_in(const std::string& config_file) {
    const auto text = platform::read_file(config_file, config::file_size_max);
    if (!text) return {};
    const auto parsed = config::parse(*text);
    return parsed.value.postgres ? parsed.value.postgres->data_directory : std::filesystem::path();
}

std::string config_file_for(const std::filesystem::path& data_directory,
                            const std::string& default_file) {
    struct stat directory {};
    if (::stat(data_directory.c_str(), &directory) != 0) return default_file;
    path_list candidates = files_of_running_daemons(directory.st_uid, default_file);
    candidates.emplace_back(default_file);
    for (const auto& entry : sorted_entries(std::filesystem::path(default_file).parent_path()))
        candidates.push_back(entry.extension() == ".yaml" ? entry : entry / "repld.yaml");
    for (const auto& file : candidates) {
        std::error_code missing;
        if (std::filesystem::is_regular_file(file, missing) &&
            std::filesystem::equivalent(effective_data_directory(file), data_directory, missing))
            return file.string();
    }
    return default_file;
}

}  // namespace repld::cli
