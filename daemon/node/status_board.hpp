// The last known status of every node. No safety rule depends on it. Ages
// are by this host's clock. Whether a node can be reached is judged by its link, not by the age of
// its status: members send little while nothing changes (status_rounds.hpp).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/node.hpp"
#include "node/node_status.hpp"
#include "node/planned_work.hpp"
#include "schema/rows.hpp"

namespace repld {

class status_board {
public:
    // When anything came over the link to a node; nothing: never.
    using link_view = std::function<std::optional<boot_time>(node_id)>;
    explicit status_board(link_view links = {}) : links_(std::move(links)) {}

    void put(const node_status& status, boot_time now) { rows_[status.id] = {status, now}; }
    [[nodiscard]] const node_status* find(node_id id) const;
    // Of its last status; zero: there is none.
    [[nodiscard]] duration age(node_id id, boot_time now) const;
    // Its last status, or an empty one.
    [[nodiscard]] const node_status& last(node_id id) const;
    // Nothing: it has never reported its status.
    [[nodiscard]] std::optional<boot_time> heard_at(node_id id) const;
    // Since then; duration::max() if it has never reported its status.
    [[nodiscard]] duration silence(node_id id, boot_time now) const;
    // The members to ask for their status before this board is shown. The status of a witness does
    // not age, but its link may be quiet for longer than silence_limit().
    [[nodiscard]] std::vector<node_id> outdated(const cluster_state& state, node_id self,
                                                boot_time now) const;
    // When a majority of the voters had been heard of last; nothing: not since this daemon started.
    [[nodiscard]] std::optional<boot_time> majority_heard(const cluster_state& state, node_id self,
                                                          boot_time now) const;
    // Whether the outdated members are to be asked before `path` is answered over HTTP. A page that
    // load balancers watch never waits for others.
    [[nodiscard]] bool is_asked_for(std::string_view path, const cluster_state& state, node_id self,
                                    boot_time now) const;
    // How far a primary had written by its last status, if that came not before `since`; of two,
    // the one on the later timeline.
    [[nodiscard]] std::optional<wal_position> primary_end(boot_time since) const;
    // The nodes whose last status announced the shutdown of their host.
    [[nodiscard]] node_set shutting_down(boot_time now) const;
    // Call it after put(), and when the cluster state has changed.
    void track_planned_work(const cluster_state& state, boot_time now);
    // By this daemon's own knowledge.
    [[nodiscard]] std::vector<planned_absence> planned_absences(boot_time now) const;
    // The same for one node, or else by the leader's, since this daemon may have just started.
    [[nodiscard]] std::optional<planned_cause> planned(const cluster_state& state, node_id id,
                                                       boot_time now) const;
    [[nodiscard]] bool awaits_repair(node_id id) const { return planned_.awaits_repair(id); }

    // The replay lag that a node reported last. That of an unreachable standby keeps growing.
    [[nodiscard]] double lag_seconds(node_id id, bool reachable, boot_time now) const;

    // The rows of the metadata schema.
    [[nodiscard]] schema::snapshot snapshot(const cluster_state& state, node_id leader,
                                            boot_time now) const;
    // One row for each standby that was heard of lately and knows its position.
    [[nodiscard]] std::vector<schema::history_row> history(const cluster_state& state,
                                                           node_id leader, boot_time now) const;

    // A node that is silent for longer counts as unreachable.
    [[nodiscard]] static duration silence_limit(const cluster_state& state);

private:
    // A report that is older is requested again.
    [[nodiscard]] static duration fresh_for(const cluster_state& state);

    struct row {
        node_status status;
        boot_time received_at{};
    };
    std::map<node_id, row> rows_;
    planned_work planned_;
    link_view links_;
};

}  // namespace repld
