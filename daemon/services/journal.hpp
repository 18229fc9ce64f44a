// The decisions and reports of this node: for the log, for people, for the table of events, and for
// the owner's hooks.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "core/action.hpp"
#include "core/time.hpp"
#include "hooks/hook_host.hpp"
#include "logging/log.hpp"
#include "schema/rows.hpp"

namespace repld {

class journal {
public:
    struct entry {
        boot_time at{};
        note what{};
    };

    journal(logging::logger& log, node_id self) : log_(log), self_(self) {}
    // From now on the owner's hooks are told of events. `around.tell` is filled in here.
    void begin_hooks(const asio::any_io_executor& executor, config::hooks_section hooks,
                     hook_surroundings around);
    // Precondition: begin_hooks().
    [[nodiscard]] hook_host& hooks() { return *hooks_; }

    void tell(const note& n);
    // An event that another node has told this one, which leads.
    void hear(const schema::event_row& row) { remember(row); }

    // The last ones, the oldest first.
    [[nodiscard]] const std::deque<entry>& decisions() const { return decisions_; }
    // The last events, the oldest first, without their evidence.
    [[nodiscard]] const std::deque<schema::event_row>& lately() const { return lately_; }
    // Why this node leads, by the name of the event.
    [[nodiscard]] const std::map<std::string, entry>& reign() const { return reign_; }
    [[nodiscard]] unsigned clock_jumps() const { return clock_jumps_; }
    // Why the last switchover of this node was undone.
    [[nodiscard]] const std::string& switchover_undone() const { return switchover_undone_; }
    void begin_switchover() { switchover_undone_.clear(); }
    // Events that no leader has taken yet.
    [[nodiscard]] std::deque<schema::event_row>& events() { return events_; }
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
    std::deque<schema::event_row> events_;
    std::deque<schema::event_row> lately_;
    std::optional<hook_host> hooks_;
};

}  // namespace repld
