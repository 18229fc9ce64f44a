// The rules of a pg_hba.conf that concern TCP connections, read without a server.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

struct host_rule {
    std::string type{};
    std::vector<std::string> databases{};
    std::vector<std::string> users{};
    std::string address{};  // in CIDR notation, a host name or a keyword
    std::string method{};
    std::string place{};  // "FILE:LINE"
    bool is_from_setup = false;

    // By its name, not through "all" or a group. Rules that reject it do not count.
    [[nodiscard]] bool admits_role(const std::string& role) const;
    // Other hosts match it, and log in on their word alone.
    [[nodiscard]] bool trusts_other_hosts() const;
    // It matches one private address in one of these networks, and nothing else.
    [[nodiscard]] bool names_one_host_in(const std::vector<std::string>& networks) const;
    // Its place and its fields, without the options, which may contain a password.
    [[nodiscard]] std::string describe() const;
};

// Follows include directives. Blocks on the disk. Errors: those of platform::read_file().
[[nodiscard]] result<std::vector<host_rule>> read_host_rules(const std::filesystem::path& file);

}  // namespace repld::postgres
