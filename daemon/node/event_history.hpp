// The decisions and reports of this node: for the log, `explain`, repld.events and the hooks.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/action.hpp"
#include "core/time.hpp"
#include "logging/log.hpp"
#include "schema/rows.hpp"

namespace repld {

class event_history {
public:
    struct entry {
        boot_time at{};
        note what{};
    };

    event_history(logging::logger& log, node_id self) : log_(log), self_(self) {}
    // `listener` gets every event that record() makes from now on.
    void subscribe(std::function<void(const schema::event_row&)> listener) {
        listeners_.push_back(std::move(listener));
    }

    void record(const note& n);
    // For the outcome of a hook, which is no decision and must not trigger another hook.
    void record_quietly(const note& n) { write(n); }
    // An event that another node has sent to this one, the leader.
    void add_remote(const schema::event_row& row) { remember(row); }

    // The last ones, the oldest first.
    [[nodiscard]] const std::deque<entry>& decisions() const { return decisions_; }
    // The last events, the oldest first, without their evidence.
    [[nodiscard]] const std::deque<schema::event_row>& recent() const { return recent_; }
    // Why this node leads, by the name of the event.
    [[nodiscard]] const std::map<std::string, entry>& reign() const { return reign_; }
    [[nodiscard]] unsigned clock_jumps() const { return clock_jumps_; }
    // Why the last switchover of this node was undone.
    [[nodiscard]] const std::string& switchover_undone() const { return switchover_undone_; }
    void begin_switchover() { switchover_undone_.clear(); }
    // Events that no leader has taken yet.
    [[nodiscard]] std::deque<schema::event_row>& pending() { return pending_; }
    // Hands them over, the oldest first, until `send` returns false for one, which stays.
    void hand_over(const std::function<bool(const schema::event_row&)>& send);

private:
    // The event that it makes, if any; valid until the next.
    const schema::event_row* write(const note& n);
    void remember(schema::event_row row);

    logging::logger& log_;
    node_id self_;
    std::deque<entry> decisions_;
    std::map<std::string, entry> reign_;
    unsigned clock_jumps_ = 0;
    std::string switchover_undone_;
    std::deque<schema::event_row> pending_;
    std::deque<schema::event_row> recent_;
    std::vector<std::function<void(const schema::event_row&)>> listeners_;
};

}  // namespace repld
