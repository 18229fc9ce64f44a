// Collects the facts of this host: free space, programs, systemd units and service commands.
#pragma once

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "api/doctor.hpp"
#include "async/asio.hpp"
#include "config/host_config.hpp"

namespace repld {

struct host_question {
    std::filesystem::path data_directory;  // empty on a witness
    std::filesystem::path bin_directory;
    std::filesystem::path state_directory;
    std::vector<std::pair<std::string, std::string>> service;  // see configured_commands()
    std::filesystem::path root = "/";                          // differs only in tests
};

// The keys under postgres.service that are set, each with its command line.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> configured_commands(
    const config::service_commands& service);

// These block on the disk.
[[nodiscard]] std::vector<std::string> missing_programs(const std::filesystem::path& bin_directory);
[[nodiscard]] api::host_facts inspect_host(const host_question& q);
[[nodiscard]] api::unit_facts inspect_units(const host_question& q);

// Checks that each service command could be run, without running it: sudo allows it without a
// password, or its program exists.
[[nodiscard]] task<std::vector<api::service_command_facts>> test_service_commands(host_question q,
                                                                                  duration limit);

}  // namespace repld
