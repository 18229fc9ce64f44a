// The fitness verdict that follows from a standby's differences, and their description. Pure.
#pragma once

#include <string>
#include <vector>

#include "api/parameters.hpp"
#include "core/fitness.hpp"

namespace repld {

// `complete`: every check has run.
[[nodiscard]] fitness fitness_of(const std::vector<api::difference>& differences, bool complete);

// The differences of one standby that have the same consequence.
struct difference_group {
    std::string node;
    api::difference::impact is = api::difference::impact::warning;
    std::string consequence{};
    std::string hint{};
    std::vector<std::string> names{};
    bool needs_restart = true;  // a restart ends all of them

    // "WAL archiving would stop (archive_command)"
    [[nodiscard]] std::string clause() const;
    [[nodiscard]] std::string sentence() const;
};

// Leaves out harmless and accepted differences.
[[nodiscard]] std::vector<difference_group> groups_of(
    const std::vector<api::difference>& differences);

}  // namespace repld
