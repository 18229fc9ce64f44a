// Mixes in which WAL that is not the cluster's, or not all of it, reaches a member.
#include "generate_put.hpp"

namespace repld::sim {

namespace {

void fail_server(schedule& s, duration at, node_id who, dice& d) {
    put(s, at, d.one_of({fault_kind::kill_postmaster, fault_kind::reboot}), who).amount =
        d.between(300, 900);
}

// Foreign files appear around one change of primary, and a second one follows.
void aim_at_archive(schedule& s, dice& d) {
    using enum fault_kind;
    s.settings.rejoin = rejoin_policy::clone;
    const duration at = d.ms(1500, 4000);
    const duration appears = at - d.ms(0, d.one_of({300, 3000}));
    put(s, appears, d.one_of({restore_archives, twin_archives}));
    if (d.percent(40)) put(s, at - d.ms(0, 1500), archive_down).lasts = d.ms(1000, 4000);
    if (d.percent(40)) put(s, at - d.ms(0, 500), archive_purged).amount = d.between(0, 1);
    fail_server(s, at, 1, d);
    if (d.percent(60)) put(s, at + d.ms(1000, 3000), twin_archives).amount = 1;
    const node_id second = other_than(1, data_nodes(s), d);
    fail_server(s, at + d.ms(3000, 6000), second, d);
}

// The primary changes during the drill, and again around the join.
void aim_at_drill(schedule& s, dice& d) {
    using enum fault_kind;
    const duration at = d.ms(1000, 2000);
    const duration back = at + d.ms(2500, 4000);
    put(s, at, drill, 3).lasts = back - at;
    s.faults.back().amount = d.between(0, 1);
    const duration moves = at + d.ms(-1000, 1000);
    if (d.percent(60))
        for (const node_id up : {1U, 2U}) put(s, moves, cut_stream, up, 3).lasts = d.ms(1500, 2500);
    put(s, moves, switchover, 2);
    if (d.percent(60)) put(s, back + d.ms(0, 150), kill_daemon, 3).amount = d.between(500, 2500);
    fail_server(s, back + d.ms(0, 500), 2, d);
}

// Only n3 receives the next timeline, whose primary is soon lost too. While its daemon is down, n3
// keeps its name and its upstream n1.
void aim_at_gap(schedule& s, dice& d) {
    using enum fault_kind;
    const duration at = d.ms(2500, 3000);
    const node_id next = d.one_of({1U, 2U});
    s.settings.on_crash = crash_policy::promote;
    s.hosts[next - 1].priority = 200;
    put(s, at, torn_record, 3);
    if (next == 1) {
        s.hosts[1].priority = 0;
        put(s, at, kill_daemon, 3).amount = d.between(500, 2500);
    }
    put(s, at, kill_postmaster, 1);
    put(s, at + d.ms(0, 500), cut_stream, 1, 2).lasts = d.ms(3000, 6000);
    take_away(s, at + d.ms(500, 4000), next, d);
}

void aim_at_repairs(schedule& s, dice& d) {
    using enum fault_kind;
    if (d.percent(60)) s.settings.rejoin = rejoin_policy::clone;
    put(s, {}, repairs_diverge, 1).amount = d.between(0, 1);
    put(s, d.ms(1000, 2000), cut_node, 1).lasts = d.ms(2500, 4000);
}

}  // namespace

std::vector<mix> origin_mixes() {
    using enum fault_kind;
    const std::vector on{topology::three, topology::three_and_witness,
                         topology::three_and_two_witnesses, topology::four};
    const auto failures_and = [](std::vector<weighted> own) {
        for (const fault_kind kind : {kill_postmaster, kill_daemon, reboot, power_cut_all, cut_node,
                                      cut_stream, switchover})
            own.push_back({kind});
        return own;
    };
    return {
        {"foreign_archive", "outside servers write to an archive that may be unreachable", on,
         failures_and({{archive_down}, {twin_archives}, {archive_purged}}), 0, 4, 70, 20,
         aim_at_archive},
        {"drills", "a member leaves, is promoted and joins again", on,
         failures_and({{restore_archives}}), 0, 3, 50, 20, aim_at_drill},
        {"gaps", "a standby skips the beginning of a timeline", on,
         failures_and({{torn_record, 2}}), 0, 3, 100, 20, aim_at_gap},
        {"bad_repairs", "rewinds and clones end diverged", on, failures_and({{repairs_diverge, 3}}),
         0, 4, 50, 20, aim_at_repairs},
    };
}

}  // namespace repld::sim
