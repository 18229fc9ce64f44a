// Somebody promotes a standby without repld. It archives the history file of the number after the
// cluster's timeline, and is fenced. A restore takes the highest number for the newest history, so
// it would follow that server. The next election skips that number.
#pragma once

#include <filesystem>
#include <string>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "core/event.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/gate/gate_decision.hpp"
#include "postgres/server/server.hpp"

namespace repld {

inline constexpr timeline_id foreign_timelines_max = 16;  // that are searched in a row

class foreign_timeline {
public:
    // From time to time. Precondition for look(): the archive has every history file up to
    // `living`.
    [[nodiscard]] bool is_due(timeline_id living) const;
    task<void> look(postgres::local_server& server, std::string restore_command,
                    timeline_id living);
    // A member's server is on this timeline. If that is news, looks are due for a while.
    void suspect(timeline_id timeline);
    // 0: none above `living`, as far as is known.
    [[nodiscard]] timeline_id above(timeline_id living) const {
        return found_ > living ? found_ : 0;
    }
    // Its segments may outlive its history file, so the number stays reserved.
    [[nodiscard]] timeline_id highest() const { return highest_; }

private:
    timeline_id highest_ = 0;
    timeline_id found_ = 0;
    timeline_id suspected_ = 0;
    boot_time suspected_until_{};
    timeline_id asked_for_ = 0;
    boot_time next_{};
    duration pause_{};  // after a question without an answer
};

// The timeline of another server that recovery at `own` is heading for; 0: none. A promotion would
// name it as the parent, and every later recovery would read its segments. Blocks on the disk.
[[nodiscard]] result<timeline_id> foreign_target(const std::filesystem::path& data,
                                                 const wal_position& own,
                                                 const cluster_state& known);

struct timeline_check {
    // The result of the promotion if the number is taken, or the archive does not answer.
    std::optional<server_task_done> skip{};
    bool hangs = false;
    bool has_more = false;  // the archive has the segment in which this server's WAL ends
};

// R26, before a promotion.
[[nodiscard]] task<timeline_check> check_new_timeline(postgres::local_server& server,
                                                      promote_server wanted,
                                                      postgres::promotion_facts own);

}  // namespace repld
