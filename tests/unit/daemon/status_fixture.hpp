// A healthy cluster as its statuses describe it: the primary n1, the standbys n2 and n3, and w.
#pragma once

#include <map>

#include "core/node_view.hpp"
#include "policy/snapshot.hpp"

namespace repld::test {

struct status_fixture {
    cluster_state state;
    node_view view;
    std::map<node_id, node_status> statuses;

    status_fixture() {
        state.members = {{1, 11, "m", "n1"},
                         {2, 22, "m", "n2"},
                         {3, 33, "m", "n3"},
                         {9, 99, "m", "w", node_role::witness}};
        state.voters = {1, 2, 9};
        state.leader = view.leader = 1;
        view.writable = true;
        for (const member& m : state.members) {
            node_status& s = statuses[m.id];
            s.id = m.id;
            s.leader = 1;
            s.state = node_status::running;
            s.program_version = "0.7.0";
            s.role = m.id == 1   ? member_role::primary
                     : m.id == 9 ? member_role::witness
                                 : member_role::standby;
            if (m.id == 9) continue;
            s.receive = s.replay = lsn{0x3000000};
            s.leads = s.writable = m.id == 1;
            s.reached = s.leads ? 3 : 0;
            s.streaming = !s.leads;
            s.upstream = s.leads ? 0 : 1;
            (s.leads ? s.commits : s.takeover).emplace();
        }
    }
    void delay(node_id id) {
        statuses[id].replay_delay_seconds = 3600;
        statuses[id].takeover->push_back(
            {.cause = api::obstacle_cause::held_back, .partial = true});
    }
    [[nodiscard]] cluster_snapshot snapshot() const {
        cluster_snapshot now{state, view.leader};
        for (const auto& [id, status] : statuses) now.reachable[id] = &status;
        return now;
    }
};

}  // namespace repld::test
