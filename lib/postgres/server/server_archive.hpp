// Takes restore_command away from a server for a while, because it hangs or leads to another
// server's WAL.
#pragma once

#include "postgres/server/server_inside.hpp"
#include "postgres/server/server_settings.hpp"

namespace repld::postgres {

// The value of restore_command while it is bypassed. Not "": a standby that lacks WAL and has no
// restore_command is cloned, and the archive may have that WAL.
inline constexpr const char* no_archive = "false";

// These four block on the disk. Errors: io, corrupt.
// The operator's value, also while it is bypassed. Empty: there is none.
[[nodiscard]] result<std::string> configured_restore_command(const std::filesystem::path& data);
[[nodiscard]] result<bool> has_archive(const std::filesystem::path& data);
// Disables restore_command, if there is one, until give_archive_back().
[[nodiscard]] result<void> bypass_archive(const std::filesystem::path& data);
// Empty: the next start as a standby has none.
[[nodiscard]] result<std::string> restore_command_at_start(const std::filesystem::path& data);

class archive_bypass {
public:
    archive_bypass(server_base& server, inside_view& inside, running_settings& running)
        : server_(server), inside_(inside), running_(running) {}

    void begin() { since_ = platform::boot_now(); }
    [[nodiscard]] bool lasts() const { return since_ != boot_time{}; }
    // The next give_back() does not wait.
    void cut_short();
    // Restores the command once the server streams, or after a while. Errors: those of a statement,
    // io.
    task<result<void>> give_back(boot_time deadline);
    // R26: recovery from the last checkpoint would find another server's files in the archive.
    task<bool> is_tainted(duration limit, bool if_unreadable = true);
    // Takes the command away from a running standby. Errors: those of a statement, io.
    task<result<void>> take(boot_time deadline);

private:
    server_base& server_;
    inside_view& inside_;
    running_settings& running_;
    boot_time since_{};  // zero: the command is in use
};

}  // namespace repld::postgres
