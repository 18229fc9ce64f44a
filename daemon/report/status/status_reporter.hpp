// `cluster show` and `daemon status`. Event loop only.
#pragma once

#include <functional>

#include "api/status.hpp"
#include "node/commands/table.hpp"
#include "node/join_state.hpp"
#include "node/services.hpp"
#include "node/status_board.hpp"

namespace repld {

class status_reporter {
public:
    // `complete` adds what only the wiring knows: guard, HTTP endpoint, upstream probe.
    status_reporter(const node_services& services, const status_board& board,
                    const join_state& joining, std::function<void(api::daemon_report&)> complete);
    void add_commands(command_table& table);

    // From the statuses at hand; peer_service::refresh_statuses() first makes them current.
    [[nodiscard]] api::reply<api::cluster_report> show() const;
    // The same with every warning, and not just the root causes. For monitoring and `doctor`.
    [[nodiscard]] api::reply<api::cluster_report> show_all() const;
    [[nodiscard]] api::cluster_summary summary() const;
    [[nodiscard]] api::daemon_report daemon() const;

private:
    task<api::reply<api::cluster_report>> refresh_and_show();
    [[nodiscard]] status_board current_board() const;

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    const status_board& board_;
    const join_state& joining_;
    std::function<void(api::daemon_report&)> complete_;
};

}  // namespace repld
