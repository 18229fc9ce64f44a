#include "server/archive_attempts.hpp"

#include <sys/stat.h>

#include <system_error>
#include <utility>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;

result<void> make_folder(const fs::path& folder) {
    std::error_code failed;
    if (!fs::create_directory(folder, failed) && !failed) return {};
    if (!failed) fs::permissions(folder, fs::perms::owner_all, failed);
    if (failed) return platform::path_error("create directory", folder, failed);
    return platform::sync_directory(folder.parent_path());
}

}  // namespace

archive_attempts::archive_attempts(fs::path state_directory)
    : notes_(state_directory / "archiving"), kept_(std::move(state_directory) / "unarchived") {}

bool archive_attempts::was_cut_off(const std::string& name) const {
    std::error_code failed;
    // A note that cannot be read may name this file.
    return fs::exists(notes_ / name, failed) || failed;
}

result<bool> archive_attempts::begin(const fs::path& file) const {
    const std::string name = file.filename().string();
    if (was_cut_off(name)) {
        const auto kept = keep(file);
        if (!kept) return kept.error();
        return true;
    }
    if (auto made = make_folder(notes_); !made) return made.error();
    if (auto noted = platform::write_file_durably(notes_ / name, "", S_IRUSR | S_IWUSR); !noted)
        return noted.error();
    return false;
}

result<void> archive_attempts::forget(const std::string& name) const {
    std::error_code failed;
    if (!fs::exists(notes_ / name, failed) && !failed) return {};
    fs::remove(kept_ / name, failed);
    return platform::remove_file_durably(notes_ / name);
}

result<fs::path> archive_attempts::keep(const fs::path& file) const {
    if (auto made = make_folder(kept_); !made) return made.error();
    fs::path to = kept_ / file.filename();
    std::error_code failed;
    if (fs::exists(to, failed)) return to;
    fs::path half = to;
    half += ".new";
    if (auto copied = postgres::copy_file_durably(file, half); !copied) return copied.error();
    fs::rename(half, to, failed);
    if (failed) return platform::path_error("rename file", half, failed);
    if (auto synced = platform::sync_directory(kept_); !synced) return synced.error();
    return to;
}

}  // namespace repld
