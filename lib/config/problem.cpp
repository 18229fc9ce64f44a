#include "config/problem.hpp"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "core/edit_distance.hpp"

namespace repld::config {

void add_problem(std::vector<problem>& problems, problem p) {
    if (problems.size() < problems_max) problems.push_back(std::move(p));
}

std::string to_string(const std::string& file, const problem& p) {
    return file + ":" + std::to_string(p.line) + ": " + (p.key.empty() ? "" : p.key + ": ") +
           p.text;
}

error to_error(const std::string& file, std::vector<problem> problems) {
    std::stable_sort(problems.begin(), problems.end(),
                     [](const problem& a, const problem& b) { return a.line < b.line; });
    std::string detail;
    for (const auto& p : problems) {
        if (!detail.empty()) detail += '\n';
        detail += to_string(file, p);
    }
    return {errc::configuration, fmt::format("configuration file \"{}\" contains errors", file),
            std::move(detail), ""};
}

std::string_view nearest(std::string_view typed, const std::vector<std::string_view>& known) {
    std::string_view best;
    std::size_t best_distance = std::max<std::size_t>(1, typed.size() / 3) + 1;
    for (const auto candidate : known) {
        // The distance is at least the difference in length, and slow to compute for a long word.
        if (typed.size() >= candidate.size() + best_distance) continue;
        const auto distance = edit_distance(typed, candidate);
        if (distance < best_distance) {
            best_distance = distance;
            best = candidate;
        }
    }
    return best;
}

}  // namespace repld::config
