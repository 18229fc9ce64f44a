// Compares a file that the archive refuses with the archive's file of that name. An archive_command
// that is killed, with its server or its host, may leave half of the file there.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "postgres/server/server.hpp"
#include "process/runner.hpp"

namespace repld {

enum class archived_copy {
    unknown,  // there is no restore_command, or it does not get the file
    same,
    half,  // the archive's ends too early
    other
};

// A complete segment is the same if it has every valid record of `own`. Blocks on the disk. Errors:
// io.
[[nodiscard]] result<archived_copy> compare_copies(const std::filesystem::path& own,
                                                   const std::filesystem::path& archived);

[[nodiscard]] task<archived_copy> compare_with_archive(postgres::local_server& server,
                                                       std::string restore_command,
                                                       std::filesystem::path own);

struct examined_copy {
    archived_copy is = archived_copy::unknown;
    bool absent = false;  // restore_command failed, which an outage also causes
    std::uint32_t checksum = 0;
};

// Gets the archive's file `name`, of up to `size` bytes, and removes it after `judge` has read it
// off the event loop.
using copy_judge = std::function<result<archived_copy>(const std::filesystem::path& got)>;
[[nodiscard]] task<examined_copy> examine_archived(postgres::local_server& server,
                                                   std::string restore_command, std::string name,
                                                   std::uintmax_t size, copy_judge judge);

// Whether the archive gives out a file of that name; nothing: it does not answer in time.
[[nodiscard]] task<std::optional<bool>> archive_has(postgres::local_server& server,
                                                    std::string restore_command, std::string name,
                                                    duration limit);
// The same for any of the files that it is `known` to have. True if there is nothing to ask for.
[[nodiscard]] task<std::optional<bool>> archive_answers(postgres::local_server& server,
                                                        std::string restore_command,
                                                        std::vector<std::string> known,
                                                        duration limit);
// Runs the command for its outcome alone.
[[nodiscard]] task<result<process::command_outcome>> try_restore_command(
    postgres::local_server& server, std::string restore_command, std::string name, duration limit);
// All of these fetch into the data directory, and pg_rewind fails if a file appears or disappears
// there. Waits for those that are running, for as long as an ordinary one may take.
[[nodiscard]] task<void> await_fetches();

// Decides when the archive's copies of refused files are fetched, and the messages about them.
// Pure.

class copy_inquiry {
public:
    // Each fetch brings a whole segment, and an archive that is down keeps its caller waiting.
    [[nodiscard]] bool due(const std::string& name, boot_time now) const;
    struct verdict {
        bool certain = false;  // the answer has come often enough to act on it
        bool news = false;     // for the first time
    };
    // After each fetch.
    verdict found(const std::string& name, archived_copy there, boot_time now);

private:
    struct inquiry {
        archived_copy there = archived_copy::same;
        unsigned times = 0;  // in a row
        duration pause{};
        boot_time next{};
    };
    std::map<std::string, inquiry> asked_;
};

// The archive has a segment of the current timeline in this state, or nobody knows.
[[nodiscard]] std::string refusal_text(const std::string& name, archived_copy there,
                                       bool has_restore_command);
[[nodiscard]] std::string same_copy_text(const std::string& name);

}  // namespace repld
