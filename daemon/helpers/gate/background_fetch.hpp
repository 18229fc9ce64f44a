// Runs the user's command for one file under a detached supervisor, so that recovery can go on
// without it. The working directory is the data directory.
#pragma once

#include <filesystem>
#include <string>

#include "platform/unique_fd.hpp"
#include "postgres/gate/gate_state.hpp"

namespace repld::gate {

struct request {
    std::string command{};
    std::string name{};           // %f
    std::string destination{};    // %p
    std::string restart_point{};  // %r
    [[nodiscard]] std::string line(const std::string& file, const std::string& path) const;
};

// Returns when a running supervisor has recorded any request for a promotion that it has seen.
void ask_for_promotion();

// One fetch of each kind runs at a time, however it misbehaves.
class background_fetch {
public:
    background_fetch(postgres::fetch_kind kind, request wanted);

    // Whether a supervisor is alive. It may be working on another request.
    [[nodiscard]] bool is_busy();
    // The record is of this file and this command.
    [[nodiscard]] bool matches(const postgres::fetch_record& record) const;
    // Precondition: not busy. A history fetch goes on to the following numbers until one fails.
    [[nodiscard]] bool start(const postgres::fetch_record& previous);
    // The supervisor ends its command, and then wakes recovery.
    void cancel(const postgres::fetch_record& running) const;
    // Returns when a fetch of this process ends, and within a few milliseconds otherwise.
    void pause() const;

    [[nodiscard]] postgres::fetch_record record() const;
    void save(const postgres::fetch_record& record) const;
    // Where a file is once the command has succeeded.
    [[nodiscard]] std::filesystem::path fetched(const std::string& name) const;
    // Copies the command's output to PostgreSQL's log, once.
    void log_output() const;

private:
    postgres::fetch_kind kind_;
    request wanted_;
    platform::unique_fd lock_{};
    platform::unique_fd ended_{};
};

}  // namespace repld::gate
