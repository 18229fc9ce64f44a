#include "asked_switchovers.hpp"

#include <utility>

namespace repld {

std::shared_ptr<asked_switchover> asked_switchovers::add(node_id to, std::string by) {
    std::erase_if(all_, [](const auto& one) { return one.expired(); });
    auto asked = std::make_shared<asked_switchover>();
    asked->to = to;
    asked->by = std::move(by);
    all_.push_back(asked);
    return asked;
}

node_set asked_switchovers::at(asked_switchover::stage stage) const {
    node_set targets;
    for (const auto& one : all_)
        if (const auto asked = one.lock(); asked && asked->at == stage) targets.insert(asked->to);
    return targets;
}

std::vector<waiting_switchover> asked_switchovers::waiting() const {
    std::vector<waiting_switchover> all;
    for (const auto& one : all_) {
        const auto asked = one.lock();
        if (!asked || asked->at != asked_switchover::stage::waits) continue;
        const waiting_switchover& seen = *asked;
        all.push_back(seen);
    }
    return all;
}

void asked_switchovers::abort(const std::string& by) {
    for (const auto& one : all_) {
        const auto asked = one.lock();
        if (!asked || asked->at != asked_switchover::stage::waits) continue;
        asked->at = asked_switchover::stage::aborted;
        asked->aborted_by = by;
    }
}

}  // namespace repld
