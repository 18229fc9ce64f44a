// Chooses the files of a former primary that are offered to the archive, and interprets the
// archive's refusals. Pure.
#pragma once

#include <cstddef>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/time.hpp"

namespace repld {

enum class archive_answer {
    taken,
    refused,
    gone,      // the file is not in pg_wal any more
    not_asked  // this host's fault: its disk, or no process could be started
};

// If the first files are all refused, another one shows whether the archive takes anything. A full
// archive may keep half of that file, and then refuse it for ever. So each trial takes another
// file, and the trials become rarer.
class archive_trials {
public:
    [[nodiscard]] bool due(boot_time now) const { return now >= next_; }
    // The index of the next trial in `waiting`, from `first` on. Precondition: there is one.
    [[nodiscard]] std::size_t choose(const std::vector<std::string>& waiting,
                                     std::size_t first) const;
    void refused(std::string name, boot_time now);

private:
    std::string last_{};
    duration pause_{};
    boot_time next_{};
};

class archive_round {
public:
    // `waiting` in the archiver's order. No trials: none is due.
    archive_round(std::vector<std::string> waiting, std::optional<archive_trials> trials);

    // Nothing: the round is over.
    [[nodiscard]] std::optional<std::string> next();
    void answered(const std::string& name, archive_answer answer);

    [[nodiscard]] const std::vector<std::string>& taken() const { return taken_; }
    // Refused by an archive that took another file later.
    [[nodiscard]] std::vector<std::string> passed_over() const;
    // Refused, and no file shows since whether the archive takes any.
    [[nodiscard]] std::vector<std::string> unclear() const;
    // These say nothing of single files: so many were refused in a row that the archive probably
    // takes nothing, or this host could not offer the others.
    [[nodiscard]] bool is_undecided() const;
    // The file that was to show whether the archive takes anything; empty: there was none.
    [[nodiscard]] const std::string& trial() const { return trial_; }

private:
    std::vector<std::string> waiting_;
    std::optional<archive_trials> trials_;
    std::string trial_{};
    std::size_t at_ = 0;
    std::vector<std::string> taken_{};    // sorted
    std::vector<std::string> refused_{};  // in the order of the answers
    std::size_t passed_over_ = 0;         // so many of them
    bool over_ = false;
};

// Files whose archive_command was killed, at its time limit or together with the daemon. The
// archive may contain half of such a file and then refuses the whole one. Notes in the state
// directory, one file each. Every function blocks on the disk. Errors: io.

class archive_attempts {
public:
    explicit archive_attempts(const std::filesystem::path& state_directory);

    // Call this before the command runs. True: an earlier one was cut off at this file.
    [[nodiscard]] result<bool> begin(const std::filesystem::path& file) const;
    // The archive has the whole file, or has refused it without storing anything.
    [[nodiscard]] result<void> forget(const std::string& name) const;
    [[nodiscard]] bool was_cut_off(const std::string& name) const;

    // Makes a copy, once, that no server recycles. Returns its path.
    [[nodiscard]] result<std::filesystem::path> keep(const std::filesystem::path& file) const;

private:
    std::filesystem::path notes_;
    std::filesystem::path kept_;
};

}  // namespace repld
