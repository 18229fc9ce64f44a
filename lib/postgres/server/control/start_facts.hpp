// Reads the facts that start_plan.hpp decides on. Nothing here changes a file.
#pragma once

#include <filesystem>
#include <set>
#include <string>

#include "async/asio.hpp"
#include "postgres/server/control/start_plan.hpp"

namespace repld::postgres {

struct server_base;

// Leaves the expected version and identifier to the caller. `state_directory` may be empty. Blocks
// on the disk.
[[nodiscard]] directory_facts read_directory_facts(const std::filesystem::path& data_directory,
                                                   const std::filesystem::path& state_directory);

// What repld has put into a server for replication slots, and its configuration no longer allows.
struct rejected_slots {
    std::set<std::string> names{};
    bool sync_worker = false;  // sync_replication_slots; fatal in 17 without wal_level = logical

    [[nodiscard]] bool empty() const { return names.empty() && !sync_worker; }
};

// For a stopped server. Empty also if the configuration cannot be read.
[[nodiscard]] task<rejected_slots> find_rejected_slots(server_base& server, bool as_primary);

}  // namespace repld::postgres
