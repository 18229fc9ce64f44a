// Sessions of the local server that must not go on.
#pragma once

#include "async/asio.hpp"
#include "node/events.hpp"
#include "postgres/server/server_controller.hpp"

namespace repld {

class server_sessions {
public:
    // The references outlive this object.
    server_sessions(postgres::server_controller& server, event_service& events)
        : server_(server), events_(events) {}

    // R31: a statement of the daemon before this one may lie unread in a session.
    task<void> end_earlier();
    // Once more, where they may linger. Precondition: the server answers.
    task<void> end_lingering();
    // Commits that wait for a member must not pass because its copy has them.
    task<void> terminate_duplicate_walsenders(postgres::observation seen);
    // Other replication clients must not keep out the standby that commits wait for.
    task<void> free_walsenders(postgres::observation seen, postgres::member_names members);
    // R20: started as a standby by its unit, a former primary would connect under its own name, and
    // report its diverged WAL as flushed. Precondition: this node is the primary.
    task<void> forget_upstream();

private:
    [[nodiscard]] task<bool> try_to_end(duration limit);

    postgres::server_controller& server_;
    event_service& events_;
    bool may_linger_ = false;
    boot_time forget_upstream_at_{};
    boot_time duplicates_reported_{};
};

}  // namespace repld
