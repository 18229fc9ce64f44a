// Watches the register from outside: which value is committed, that none is lost, and that a
// durable promise never goes back.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/durable_state.hpp"

namespace repld::sim {

class register_watch {
public:
    // The state file of `id` holds `now` instead of `before`. Returns the fault in that, if any.
    [[nodiscard]] std::optional<std::string> state_written(node_id id, const durable_state& before,
                                                           const durable_state& now);
    // A fault put another state file in the place of the present one.
    void put_back(node_id id, const durable_state& older);

    // The newest value that a majority of its voters has had on disk.
    [[nodiscard]] const std::optional<accepted_value>& committed() const { return committed_; }
    // The present values of the voters that are not older than that: any may be adopted.
    [[nodiscard]] std::vector<const accepted_value*> adoptable() const;
    // Raised whenever an accepted value changed on some disk.
    [[nodiscard]] std::uint64_t changes() const { return changes_; }
    void member_may_go(node_id id) { may_go_.insert(id); }
    [[nodiscard]] bool may_go(node_id id) const { return may_go_.contains(id); }

private:
    [[nodiscard]] std::optional<std::string> commits(const accepted_value& value);
    // R24: an old state file holds no vote until its node has been admitted again or has accepted
    // something newer. The votes that it had given before still count.
    [[nodiscard]] bool is_stale(node_id id, const durable_state& now);
    std::map<node_id, accepted_value> held_;
    std::map<node_id, bool> stale_;  // put back; whether its daemon has noticed
    std::optional<accepted_value> committed_;
    std::set<node_id> may_go_;
    std::uint64_t changes_ = 0;
};

}  // namespace repld::sim
