// Facts of a host for `doctor`, beside those of its server: room on its disks, programs, the units
// of systemd, the service commands of repld.yaml. Travels between daemons as JSON.
#pragma once

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "async/asio.hpp"
#include "core/time.hpp"

namespace repld {

struct host_question {
    std::filesystem::path data_directory;  // empty on a witness
    std::filesystem::path bin_directory;
    std::filesystem::path state_directory;
    // postgres.service: "start" and its command line, ...; only those that are set.
    std::vector<std::pair<std::string, std::string>> service;
    std::filesystem::path root = "/";  // stands for "/" in tests
};

// Blocks on the disk. {"free": {"data", "wal", "state"}, "missing_programs": [...], "mount_point",
// "units": {"systemd", "server", "start_check", "names_data", "repld", "guard"}, "managers": other
// programs of that kind that run}; unknown members are left out. `server` is the unit that starts
// this data directory, empty when there is none; `names_data`: its files name that directory.
[[nodiscard]] nlohmann::json look_at_host(const host_question& q);

// Checks that each service command could be run, without running it. For sudo: this user needs no
// password for the command. For any other: its program exists. [{"action", "command", "ok",
// "finding"}].
[[nodiscard]] task<nlohmann::json> try_service_commands(host_question q, duration limit);

}  // namespace repld
