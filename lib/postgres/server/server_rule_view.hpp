// One look at the progress of a changed synchronous_standby_names.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "core/result.hpp"
#include "postgres/client/row_set.hpp"
#include "postgres/server/server_types.hpp"

namespace repld::postgres {

struct rule_view {
    bool in_recovery = false;
    int server_version = 0;
    std::string setting{};  // the value in a session that has read the file
    std::string loaded{};   // when it was read; compared, never interpreted
    pid_t checkpointer = 0;
    std::string checkpointer_wait{};
    std::string probe_wait{};
    long long commits_waiting = 0;  // for a standby
    std::vector<sender_facts> senders{};

    [[nodiscard]] bool probe_waits() const { return probe_wait == "SyncRep"; }
};

// `probe`: the backend of a commit_probe; 0: none.
[[nodiscard]] std::string rule_view_sql(pid_t probe);
// Error: protocol.
[[nodiscard]] result<rule_view> read_rule_view(const row_set& rows);

// The walsenders that still use another list than the one with `names`. The view's sync_priority is
// each walsender's own copy. Without names every walsender must show none. Walsenders that have not
// begun to stream are ignored.
[[nodiscard]] std::vector<sender_facts> behind(const rule_view& view,
                                               const std::vector<std::string>& names);

// "walsender of \"n2\" (process 17)", several joined; for people.
[[nodiscard]] std::string describe(const std::vector<sender_facts>& senders);

}  // namespace repld::postgres
