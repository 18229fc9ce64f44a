// A look at a server through the kept connection: its answer, and the end of a
// standby's WAL. Owns the facts about recovery from earlier looks.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "postgres/server/observe/outside.hpp"
#include "postgres/server/observe/position.hpp"

namespace repld::postgres {

class inside_view {
public:
    inside_view(server_base& server, kept_link& link, outside_view& outside)
        : server_(server), link_(link), outside_(outside) {}

    // Errors: those of a statement.
    task<result<observation>> answer(boot_time deadline);
    // The same query in another session. It leaves no trace in later observations.
    task<result<observation>> answer_on(kept_link& session, boot_time deadline) const;
    // Whether recovery has taken up a promotion. Errors: those of a statement.
    task<result<bool>> promotion_taken_up(boot_time deadline);
    // Fills core.position or core.position_unknown, and timeline, of a standby.
    task<void> locate(observation& seen, boot_time deadline);
    // Adds the ancestors of the position's timeline, from its history file, which never changes.
    task<void> add_ancestors(server_observation& core, duration limit);

    // WAL up to `end` came without a walreceiver, and is being replayed.
    void salvaged(wal_position end) { memory_.salvaged = end; }
    // The startup process at the last answer of a standby, and its wait event at the last answer.
    [[nodiscard]] pid_t startup() const { return memory_.startup; }
    [[nodiscard]] const std::string& startup_wait() const { return startup_wait_; }

private:
    task<void> locate_by_files(observation& seen, boot_time deadline);
    task<result<timeline_id>> replayed_timeline(const observation& seen, boot_time deadline);
    task<timeline_id> newest_local_history(duration limit);
    void begin_scan(const observation& seen);

    server_base& server_;
    kept_link& link_;
    outside_view& outside_;
    position_memory memory_{};
    std::string startup_wait_{};
    std::string started_at_{};  // of the postmaster that answered last
    std::uint64_t system_identifier_ = 0;
    bool scanning_ = false;
    std::shared_ptr<login_attempt> identity_{};  // of a replication connection
    timeline_id ancestors_of_ = 0;
    std::vector<wal_position> ancestors_{};
};

}  // namespace repld::postgres
