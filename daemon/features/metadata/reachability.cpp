#include "features/metadata/reachability.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include "server/inspect/json_access.hpp"

namespace repld {

namespace {

// A primary that is cut off cannot judge the others, and the majority will report its loss.
bool majority_is_active(const std::vector<schema::node_row>& nodes) {
    int margin = 0;
    for (const schema::node_row& n : nodes)
        if (n.voter) margin += n.active ? 1 : -1;
    return margin > 0;
}

note reachability_event(const schema::node_row& n, bool rebooting) {
    const std::string subject = fmt::format(
        "{} \"{}\" (ID {})", n.role == member_role::witness ? "witness" : "node", n.name, n.id);
    const decltype(note::evidence) evidence{{"member_id", fmt::to_string(n.id)},
                                            {"member", n.name}};
    if (n.active)
        return {severity::notice, "node_reachable", fmt::format("{} is reachable again", subject),
                evidence};
    return {severity::warning, "node_unreachable",
            rebooting ? fmt::format("{} has not returned from its planned shutdown", subject)
                      : fmt::format("{} is not reachable at {}", subject, n.address),
            evidence};
}

}  // namespace

reachability_tracker::reachability_tracker(std::vector<schema::event_row> earlier) {
    // By id, because the times come from the clocks of different hosts.
    std::sort(earlier.begin(), earlier.end(),
              [](const auto& a, const auto& b) { return a.id < b.id; });
    for (const schema::event_row& row : earlier) {
        const std::string text = text_in(json::parse(row.evidence, nullptr, false), "member_id");
        node_id id = 0;
        std::from_chars(text.data(), text.data() + text.size(), id);
        if (row.event == unreachable_event)
            reported_lost_.insert(id);
        else
            reported_lost_.erase(id);
    }
}

std::vector<note> reachability_tracker::update(const std::vector<schema::node_row>& nodes,
                                               const node_set& rebooting, boot_time now) {
    std::vector<note> due;
    node_set lost;
    std::map<node_id, boot_time> differing;
    const bool can_judge = majority_is_active(nodes);
    for (const schema::node_row& n : nodes) {
        bool is_lost = reported_lost_.contains(n.id);
        if (can_judge && n.active == is_lost) {
            const boot_time since = differs_since_.try_emplace(n.id, now).first->second;
            const duration delay = n.active                   ? return_delay
                                   : rebooting.contains(n.id) ? reboot_delay
                                                              : loss_delay;
            if (now - since < delay) {
                differing[n.id] = since;
            } else {
                due.push_back(reachability_event(n, rebooting.contains(n.id)));
                is_lost = !n.active;
            }
        }
        if (is_lost) lost.insert(n.id);
    }
    reported_lost_ = std::move(lost);
    differs_since_ = std::move(differing);
    return due;
}

}  // namespace repld
