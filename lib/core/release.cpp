#include "core/release.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <vector>

#include "core/previous_release.hpp"

namespace repld {

namespace {

// Major and minor number. Zeros if it is not a version.
std::pair<unsigned, unsigned> release_of(std::string_view version) {
    const char* const end = version.data() + version.size();
    std::pair<unsigned, unsigned> release;
    const auto [dot, failure] =
        std::from_chars(version.data(), version.data() + version.size(), release.first);
    if (failure != std::errc{} || dot == end || *dot != '.' ||
        std::from_chars(dot + 1, end, release.second).ec != std::errc{})
        return {};
    return release;
}

}  // namespace

std::optional<error> check_release(const std::string& node, std::string_view version) {
    if (release_of(version) >= release_of(previous_release::name)) return std::nullopt;
    // The log and the status show no hint of a refused link, so the detail has the step as well.
    return error{errc::refused, fmt::format(R"(repld {} on "{}" is too old)", version, node),
                 fmt::format("Members must run {} or later, so upgrade repld there.",
                             previous_release::name),
                 fmt::format(R"(Stop repld on "{}", upgrade it, and start it again.)", node)};
}

std::optional<error> check_setting_known(const std::string& key,
                                         const std::map<std::string, std::string>& versions) {
    if (std::ranges::count(previous_release::settings, key) > 0) return std::nullopt;
    std::vector<std::string> causes;
    for (const auto& [node, version] : versions) {
        if (release_of(version) > release_of(previous_release::name)) continue;
        causes.push_back(version.empty()
                             ? fmt::format(R"(Node "{}" has not reported its version.)", node)
                             : fmt::format(R"(Node "{}" runs {}.)", node, version));
    }
    if (causes.empty()) return std::nullopt;
    return error{errc::refused,
                 fmt::format(R"(setting "{}" needs a release later than {} on every member)", key,
                             previous_release::name),
                 fmt::to_string(fmt::join(causes, " ")), "Upgrade repld there, and start it."};
}

}  // namespace repld
