#include "features/archive/archive_round.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t down_after = 3;
constexpr duration shortest_trial_pause = std::chrono::seconds(10);
constexpr duration longest_trial_pause = std::chrono::minutes(5);

result<void> make_folder(const fs::path& folder) {
    std::error_code failed;
    if (!fs::create_directory(folder, failed) && !failed) return {};
    if (!failed) fs::permissions(folder, fs::perms::owner_all, failed);
    if (failed) return platform::path_error("create directory", folder, failed);
    return platform::sync_directory(folder.parent_path());
}

}  // namespace

// From the newest down: a crash leaves the oldest ones in the archive.
std::size_t archive_trials::choose(const std::vector<std::string>& waiting,
                                   std::size_t first) const {
    const auto begin = waiting.begin() + static_cast<std::ptrdiff_t>(first);
    const auto last = std::find(begin, waiting.end(), last_);
    const auto end = last == begin ? waiting.end() : last;
    return static_cast<std::size_t>(end - waiting.begin()) - 1;
}

void archive_trials::refused(std::string name, boot_time now) {
    last_ = std::move(name);
    pause_ = std::clamp(2 * pause_, shortest_trial_pause, longest_trial_pause);
    next_ = now + pause_;
}

archive_round::archive_round(std::vector<std::string> waiting, std::optional<archive_trials> trials)
    : waiting_(std::move(waiting)), trials_(std::move(trials)) {}

std::optional<std::string> archive_round::next() {
    const std::size_t in_a_row = refused_.size() - passed_over_;
    if (over_ || at_ == waiting_.size() || in_a_row > down_after) return std::nullopt;
    if (in_a_row < down_after) return waiting_[at_++];
    if (!trials_) return std::nullopt;
    const auto chosen =
        waiting_.begin() + static_cast<std::ptrdiff_t>(trials_->choose(waiting_, at_));
    trial_ = *chosen;
    waiting_.erase(chosen);
    return trial_;
}

void archive_round::answered(const std::string& name, archive_answer answer) {
    if (answer == archive_answer::not_asked) over_ = true;
    if (answer == archive_answer::refused) refused_.push_back(name);
    if (answer != archive_answer::taken) return;
    taken_.insert(std::upper_bound(taken_.begin(), taken_.end(), name), name);
    passed_over_ = refused_.size();
}

std::vector<std::string> archive_round::passed_over() const {
    return {refused_.begin(), refused_.begin() + static_cast<std::ptrdiff_t>(passed_over_)};
}

std::vector<std::string> archive_round::unclear() const {
    return {refused_.begin() + static_cast<std::ptrdiff_t>(passed_over_), refused_.end()};
}

bool archive_round::is_undecided() const {
    return over_ || refused_.size() - passed_over_ >= down_after;
}

archive_attempts::archive_attempts(const fs::path& state_directory)
    : notes_(state_directory / "archiving"), kept_(state_directory / "unarchived") {}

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
