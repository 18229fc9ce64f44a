// What the host's package manager is doing to PostgreSQL's programs. All of it blocks on the disk.
// `root` stands for "/" in tests.
#pragma once

#include <filesystem>

namespace repld::postgres {

enum class package_state {
    settled,  // also if no known package manager owns the programs
    being_replaced,
    interrupted,  // half installed, and no package manager is running
};

// Of the server package that owns `bin_directory`.
[[nodiscard]] package_state server_package_state(const std::filesystem::path& bin_directory,
                                                 const std::filesystem::path& root = "/");

// Whether dpkg, one of its front ends or rpm holds its lock. Takes tens of milliseconds.
[[nodiscard]] bool package_manager_is_running(const std::filesystem::path& root = "/");

}  // namespace repld::postgres
