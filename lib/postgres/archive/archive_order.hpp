// Chooses the archiver's next file on a primary, so that a restore finds the newest timeline. Takes
// refused files from the archiver, so that one file never holds up all others. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.hpp"

namespace repld::postgres {

enum class archive_state {
    open,   // the archiver was never told of it
    ready,  // it waits for the archiver
    done    // archived, or another server's to archive
};

struct archived_file {
    std::string name{};
    archive_state state = archive_state::open;
    bool operator==(const archived_file&) const = default;
};

struct archiver_view {
    timeline_id timeline = 0;              // the current one
    std::vector<archived_file> history{};  // up to the current timeline's, newest first
    std::vector<std::string> waiting{};    // all files that wait for the archiver
    std::string failed_on{};               // its last attempt failed, on this file
    bool works = false;                    // its last attempt succeeded; neither: there was none
    std::string archived{};                // the file that it archived last
    std::uint64_t failures = 0;            // its failed attempts so far, on any file
    std::string counted_since{};           // changes when a crash or a person resets the count
    bool file_edits = true;                // the cluster setting
};

struct archive_step {
    enum class act {
        nothing,   // every history file is in the archive
        wait,      // for the archiver
        wake,      // the archiver, which rests for a minute after three failures
        offer,     // tell the archiver of `name`
        withdraw,  // take `name` back: others wait behind it
        settle,    // count `name` as archived: the archive takes others, never this one
        compare,   // look whether the archive has `name`, whole; compared() takes the answer
        confirm,   // if the archive still has the same `name`, that counts as archived
        note       // `name` was archived while it was taken back
    };
    act what = act::nothing;
    std::string name{};
    bool rest = false;  // the archive is down: look again after a while
    bool operator==(const archive_step&) const = default;
};

// Remembers its earlier answers. One object for each time that this server is the primary.
class archive_order {
public:
    [[nodiscard]] archive_step next(archiver_view seen);
    // The archive's file of that name is the same as this server's; false also where nobody knows.
    void compared(const std::string& name, bool same);
    // compared() is to be told of this file before the archiver is: its own attempts may store one.
    // Empty: of none.
    [[nodiscard]] const std::string& asks_for() const { return asked_; }
    // That file is withdrawn, and the archive has not been seen to accept another one since.
    [[nodiscard]] bool suspects_outage(const std::string& failed_on) const;

private:
    archive_step offer(const archiver_view& seen, const std::string& name);
    [[nodiscard]] bool has_copy_of_asked() const;
    void count_failures(const archiver_view& seen);
    archive_step take_back(const archiver_view& seen);
    archive_step find_proof(const archiver_view& seen);
    [[nodiscard]] bool may_be_of_crash(const archiver_view& seen) const;
    void forget_proof();
    archive_step after_refusal(const archiver_view& seen);
    archive_step after_two_refusals(const archiver_view& seen);

    std::vector<std::string> withdrawn_{};  // in the order in which they were refused
    bool puts_back_ = false;                // all of them: the archive is down
    unsigned idle_polls_ = 0;               // in a row, with every file withdrawn
    std::size_t reach_ = 1;  // so many at once; doubled each time that nothing behind them passed
    std::string offered_{};
    std::string waited_for_{};  // a history file that the archiver had at the last look
    std::string asked_{};       // offered when the archive had just accepted another file
    std::string confirmed_{};   // refused by an archive that works, and had the same
    std::map<std::string, unsigned> refusals_{};
    std::map<std::string, bool> compared_{};
    std::string proof_{};            // the archive did not have it before the archiver tried it
    bool stores_and_fails_ = false;  // archive_command, since it last succeeded
    std::string failing_{};
    std::uint64_t failures_before_ = 0;  // it began to fail on that file
    std::uint64_t failures_seen_ = 0;
    std::string counted_since_{};
};

// A segment of the current timeline. Only this server can have archived it.
[[nodiscard]] bool is_own_segment(std::string_view name, timeline_id living);

// archive_command or restore_command as PostgreSQL runs it: each of `words` takes the place of a
// percent sign and its letter, and %% is a percent sign. Other letters stay as they are.
[[nodiscard]] std::string command_for_file(std::string_view command,
                                           const std::map<char, std::string>& words);
// archive_command for one file in pg_wal.
[[nodiscard]] std::string archive_command_for(std::string_view command, const std::string& name);

}  // namespace repld::postgres
