#include "core/edit_distance.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace repld {

std::size_t edit_distance(std::string_view a, std::string_view b) {
    // No typo is this long, and the caller may be on the event loop.
    constexpr std::size_t length_max = 64;
    if (const auto longer = std::max(a.size(), b.size()); longer > length_max)
        return a == b ? 0 : longer;
    std::vector<std::size_t> before_last(b.size() + 1), last(b.size() + 1), row(b.size() + 1);
    for (std::size_t j = 0; j <= b.size(); ++j) last[j] = j;
    for (std::size_t i = 1; i <= a.size(); ++i) {
        row[0] = i;
        for (std::size_t j = 1; j <= b.size(); ++j) {
            const std::size_t differs = a[i - 1] == b[j - 1] ? 0 : 1;
            row[j] = std::min({last[j] + 1, row[j - 1] + 1, last[j - 1] + differs});
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                row[j] = std::min(row[j], before_last[j - 2] + 1);
        }
        std::swap(before_last, last);
        std::swap(last, row);
    }
    return last[b.size()];
}

}  // namespace repld
