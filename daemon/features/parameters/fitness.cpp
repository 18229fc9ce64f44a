#include "features/parameters/fitness.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

fitness fitness_of(const std::vector<api::difference>& differences, bool complete) {
    const auto any = [&differences](api::difference::impact least) {
        return std::ranges::any_of(differences,
                                   [least](const auto& d) { return d.counts_as(least); });
    };
    if (any(api::difference::impact::blocking)) return fitness::unfit;
    if (!complete) return fitness::unknown;
    return any(api::difference::impact::warning) ? fitness::drawback : fitness::fit;
}

std::string difference_group::clause() const {
    return fmt::format("{} ({})", consequence, fmt::join(names, "; "));
}

std::string difference_group::sentence() const {
    return fmt::format(R"(if "{}" were promoted, {})", node, clause());
}

std::vector<difference_group> groups_of(const std::vector<api::difference>& differences) {
    constexpr std::size_t names_max = 3;
    std::vector<difference_group> groups;
    for (const api::difference& d : differences) {
        if (!d.counts_as(api::difference::impact::warning)) continue;
        auto group = std::find_if(groups.begin(), groups.end(), [&](const difference_group& g) {
            return g.node == d.node && g.consequence == d.consequence;
        });
        if (group == groups.end())
            group = groups.insert(group, {d.node, d.is, d.consequence,
                                          fmt::format(R"({}{}See "replctl cluster diff".)", d.hint,
                                                      d.hint.empty() ? "" : " ")});
        group->needs_restart = group->needs_restart && d.needs_restart;
        if (group->names.size() < names_max)
            group->names.push_back(d.kind.ends_with(".conf") ? fmt::format("{}: {}", d.kind, d.name)
                                                             : d.name);
        else if (group->names.size() == names_max)
            group->names.emplace_back("...");
    }
    return groups;
}

}  // namespace repld
