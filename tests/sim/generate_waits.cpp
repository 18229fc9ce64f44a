// Mixes for who is waited for in synchronous mode (R56), adoption (R57) and pauses (R34).
#include "generate.hpp"
#include "generate_put.hpp"

namespace repld::sim {

namespace {

using namespace std::chrono_literals;
using k = fault_kind;

// Well above every expected wait, so that a needless delay shows.
constexpr duration long_delay = 4s;
// What the clients write in a second, with write_interval at 10 ms.
constexpr std::int64_t written_kb = 105;

void use_default_mode(schedule& s) {
    s.settings.synchronous = 1;
    s.settings.strict = false;
    s.settings.degrade_delay = long_delay;
    s.settings.on_crash = crash_policy::promote;
    s.write_interval = 10ms;
    for (host_setup& h : s.hosts) {
        h.priority = 100;
        h.disk_delay = 1ms;
    }
}

// The faults end after the last one begins.
void put_until(schedule& s, fault_kind kind, duration from, duration to, std::int64_t amount = 0) {
    fault& f = put(s, from, kind);
    f.lasts = to - from;
    f.amount = amount;
    put(s, to + 1ms, k::stop_drained, 1);
}

void expect_commits(schedule& s, duration from, duration to, duration within) {
    put_until(s, k::expect_commits, from, to, within / 1ms);
}

void fail_start(schedule& s, duration at, node_id id) {
    put(s, at, k::server_quirk, id).amount = static_cast<int>(quirk::cannot_start);
}

void aim_at_backlog(schedule& s, dice& d) {
    use_default_mode(s);
    if (d.percent(50))
        put(s, 1s, k::reboot, 2).amount = 10000;
    else
        put(s, 1s, k::cut_stream, 1, 2).lasts = 10s;
    put(s, 1s, k::narrow_stream, 2).amount = written_kb * d.between(16, 30) / 10;
    expect_commits(s, 7s, 30s, 1s);
    put_until(s, k::expect_copies, 28s, 30s);
}

void aim_at_steady_lag(schedule& s, dice& d) {
    use_default_mode(s);
    put(s, 1s, k::cut_stream, 1, 2).lasts = 6s;
    fault& far = put(s, 6s, k::far_host, 2);
    far.amount = d.between(1500, 1900);
    far.lasts = 40s;
    put_until(s, k::expect_copies, 40s, 44s);
}

void aim_at_slow_standby(schedule& s, dice& d) {
    use_default_mode(s);
    s.settings.max_lag_bytes = 16U << 10U;
    put(s, 1s, k::narrow_stream, 2).amount = d.between(3, 30);
    put_until(s, k::expect_copies, 1s, 15s);
}

void aim_at_unable_standby(schedule& s, dice& d) {
    use_default_mode(s);
    fail_start(s, d.ms(1000, 2000), 2);
    // It is noticed within a look, and restarted a second later.
    expect_commits(s, 1s, 8s, 2s);
}

void aim_at_failed_primary(schedule& s, dice& d) {
    use_default_mode(s);
    const duration at = d.ms(1000, 2000);
    switch (d.below(3)) {
        case 0: put(s, at, k::kill_postmaster, 1); break;
        case 1: put(s, at, k::reboot, 1).amount = 8000; break;
        // It returns at about the time of the failover.
        default: put(s, at, k::cut_node, 1).lasts = s.settings.lease_duration + d.ms(0, 1000);
    }
    // Until the lease ends, a primary that is cut off is right to wait.
    expect_commits(s, at + s.settings.lease_duration - s.settings.demote_margin(), 9s, 1s);
}

void aim_at_replacement(schedule& s, dice& d) {
    use_default_mode(s);
    put(s, 500ms, k::choose_upstream, 3, 2);
    const duration at = d.ms(4000, 5000);
    switch (d.below(3)) {
        case 0: put(s, at, k::kill_postmaster, 1); break;
        case 1: put(s, at, k::cut_stream, 1, 2); break;
        default: fail_start(s, at, 2);
    }
    put_until(s, k::expect_copies, 1s, 12s);
}

void aim_at_switchover_copies(schedule& s, dice& d) {
    use_default_mode(s);
    put(s, d.ms(1000, 2000), k::switchover, 2);
    put(s, d.ms(4000, 5000), k::switchover, 1);
    put_until(s, k::expect_copies, 1s, 9s);
}

// With two standbys, removing the first one leaves a proposal that no majority accepts.
void aim_at_lonely_pause(schedule& s, dice& d) {
    use_default_mode(s);
    put(s, 1s, k::pause_cluster);
    const duration at = d.ms(2000, 3000);
    put(s, at, k::kill_daemon, 3).amount = 30000;
    put(s, at, k::cut_node, 2);
    put(s, at + d.ms(0, 6000), k::cut_node, 3);
    expect_commits(s, 1s, 20s, long_delay + 1s);
}

// The owner's standby is excluded at first, as if it had not joined yet. A third node has joined,
// and returns with a backlog.
void aim_at_adoption(schedule& s, dice& d) {
    use_default_mode(s);
    s.settings.synchronous = 0;
    const bool has_third = s.hosts.at(2).data;
    put(s, 500ms, k::owners_list, 2);
    put(s, 500ms, k::exclude_node, 2).lasts = 10s;
    put(s, 2s, k::set_synchronous, 0, has_third && d.percent(50) ? 1 : 0).amount = 1;
    if (has_third) {
        put(s, 500ms, k::cut_stream, 1, 3).lasts = 8s;
        put(s, 500ms, k::narrow_stream, 3).amount = 2 * written_kb;
    }
    const duration at = d.ms(2500, 5000);
    if (d.percent(30))
        put(s, at, k::kill_daemon, 1).amount = d.between(5, 200);
    else if (!has_third && d.percent(40))
        put(s, at + 1s, k::kill_postmaster, 1);
    else
        expect_commits(s, 1s, 14s, 1s);
    put_until(s, k::expect_copies, 1500ms, 14s);
}

// After a failover, the pair's new primary would commit without a second copy.
void aim_at_disk_stall(schedule& s, dice& d) {
    use_default_mode(s);
    fault& stall = put(s, d.ms(1000, 2000), k::server_quirk, 1);
    stall.amount = static_cast<int>(quirk::stalled_disk);
    stall.lasts = d.ms(5000, 25000);
    put_until(s, k::expect_copies, 1s, 30s);
}

void aim_at_hung_standby(schedule& s, dice& d) {
    use_default_mode(s);
    put(s, d.ms(1000, 2000), k::hang_postgres, 2).lasts = 60s;
    put_until(s, k::expect_copies, 42s, 44s);
}

// A primary's host loses power at the end of the fault, which has to come before the calm.
void finish_shutdowns(schedule& s, dice& d) {
    duration last{};
    for (fault& f : s.faults) {
        if (f.kind != k::shut_down) continue;
        f.lasts = 1500ms;
        f.amount = d.between(1500, 9000);
        last = std::max(last, f.at + f.lasts + std::chrono::milliseconds(f.amount));
    }
    put(s, last, k::stop_drained, 1);
}

// The primary's host is back in time. The others stay up, or go down before or after it.
void aim_at_unlogged_reboot(schedule& s, dice& d) {
    use_default_mode(s);
    s.settings.synchronous = d.percent(70) ? 1 : 0;
    s.settings.primary_wait = 30s;
    put(s, 500ms, k::unlogged_rows).amount = 1;
    put(s, 4s, k::shut_down, 1);
    for (node_id id = 2; id <= s.hosts.size(); ++id)
        if (d.percent(40))
            put(s, 4s + (d.percent(50) ? d.ms(1000, 2000) : -d.ms(500, 2000)), k::shut_down, id);
    finish_shutdowns(s, d);
}

// It returns after primary_wait, while its successor is down.
void aim_at_unlogged_replaced(schedule& s, dice& d) {
    use_default_mode(s);
    s.settings.synchronous = 0;
    s.settings.primary_wait = 1s;
    put(s, 500ms, k::unlogged_rows);
    fault& stop = put(s, 2s, k::shut_down, 1);
    stop.lasts = 300ms;
    stop.amount = d.between(5000, 7000);
    put(s, 6s, k::reboot, 2).amount = 9000;
    put(s, 16s, k::stop_drained, 1);
}

void add_unlogged_rows(schedule& s, dice& d) {
    put(s, 500ms, k::unlogged_rows);
    finish_shutdowns(s, d);
}

mix aimed(std::string_view name, std::string_view meaning, std::vector<topology> on,
          void (*aim)(schedule&, dice&)) {
    return {name, meaning, std::move(on), {}, 0, 0, 100, 0, aim, false};
}

}  // namespace

std::vector<mix> wait_mixes() {
    const std::vector<topology> pair{topology::two_and_witness};
    const std::vector<topology> small{topology::two_and_witness, topology::three};
    return {
        {"waits",
         "standbys fall behind and return, in and out of pauses",
         {topology::two_and_witness, topology::two_and_witness, topology::three,
          topology::four_and_witness},
         {{k::narrow_stream, 6},
          {k::pause_cluster, 6},
          {k::resume_cluster, 3},
          {k::cut_node, 6},
          {k::cut_stream, 5},
          {k::partition, 3},
          {k::kill_postmaster, 4},
          {k::kill_daemon, 3},
          {k::reboot, 3},
          {k::set_synchronous, 3},
          {k::switchover, 2},
          {k::slow_reload, 2}},
         3,
         10,
         100},
        aimed("backlog", "a standby returns with a backlog over a narrow link", pair,
              aim_at_backlog),
        aimed("steady_lag", "a distant standby keeps pace", pair, aim_at_steady_lag),
        aimed("slow_standby", "the synchronous standby is slower than the load", pair,
              aim_at_slow_standby),
        aimed("unable_standby", "the synchronous standby cannot start", pair,
              aim_at_unable_standby),
        aimed("failed_primary", "the primary of a pair fails", pair, aim_at_failed_primary),
        aimed("replacement", "only a cascading standby is left to confirm", {topology::three},
              aim_at_replacement),
        aimed("switchover_copies", "a pair switches over and back", pair, aim_at_switchover_copies),
        aimed("lonely_pause", "a paused primary loses all other members", small,
              aim_at_lonely_pause),
        aimed("adoption", "repld takes over a server's own list of standbys", small,
              aim_at_adoption),
        aimed("disk_stall", "the primary's disk stalls for less than recovery_limit", pair,
              aim_at_disk_stall),
        aimed("hung_standby", "a standby hangs under a healthy primary", pair, aim_at_hung_standby),
        aimed("unlogged_reboot", "a primary with unlogged rows is rebooted in order", small,
              aim_at_unlogged_reboot),
        aimed("unlogged_replaced", "such a primary returns after it has been replaced", pair,
              aim_at_unlogged_replaced),
        {"unlogged",
         "primaries with unlogged rows are shut down, cut off and replaced",
         {topology::two_and_witness, topology::three, topology::four_and_witness},
         {{k::shut_down, 12},
          {k::cut_node, 6},
          {k::partition, 4},
          {k::reboot, 3},
          {k::kill_daemon, 2},
          {k::stop_daemon, 2},
          {k::kill_postmaster, 2},
          {k::failing_promotion, 1},
          {k::set_synchronous, 2},
          {k::pause_cluster, 1},
          {k::resume_cluster, 1},
          {k::switchover, 2}},
         2,
         8,
         60,
         40,
         add_unlogged_rows,
         false}};
}

}  // namespace repld::sim
