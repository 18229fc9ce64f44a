// Mixes with long links and slow disks (R53).
#include "generate_put.hpp"

namespace repld::sim {

namespace {

using namespace std::chrono_literals;

// The envelope at default settings, in ms.
constexpr std::int64_t round_trip_max = 900;
constexpr std::int64_t fsync_max = 2000;

// The maximum itself, or any of the five octaves below it.
std::int64_t heavy_tailed(std::int64_t most, dice& d) {
    if (d.percent(25)) return most;
    most >>= d.below(5);
    return d.between(most / 2, most);
}

node_id any_host(const schedule& s, dice& d) {
    return static_cast<node_id>(1 + d.below(s.hosts.size()));
}

// Any links and one disk are slow for good, from the start or from about `at`. Returns the time
// that a failover may take.
duration put_envelope(schedule& s, duration at, dice& d) {
    s.settings = {.synchronous = std::min(s.settings.synchronous, 1U)};
    s.write_interval = 200ms;
    for (host_setup& h : s.hosts) {
        h.rate_ppm = std::clamp<std::int64_t>(h.rate_ppm, -10000, 10000);
        h.priority = std::max(h.priority, 50);
    }
    put(s, 500ms, fault_kind::expect_steady);
    const auto slow = [&](fault_kind kind, node_id id, std::int64_t most) -> duration {
        const duration from = d.percent(70) ? 1s : at - d.ms(0, 500);
        return 1ms * (put(s, from, kind, id).amount = heavy_tailed(most, d));
    };
    duration trip{}, fsync{};
    if (d.percent(75)) fsync = slow(fault_kind::slow_fsync, any_host(s, d), fsync_max);
    for (node_id id = 1; id <= s.hosts.size(); ++id)
        if (d.percent(30)) trip = std::max(trip, slow(fault_kind::far_host, id, round_trip_max));
    const duration limit = 25s + 30 * trip + 90 * fsync;
    s.patience += limit;
    return limit;
}

// A target may be overtaken if its slowness is new, or erratic (draw_up_to).
void put_switchover(schedule& s, duration at, dice& d) {
    if (s.seed % 3 != 0 && d.percent(80))
        at += 20s;
    else
        std::erase_if(s.faults, [](const fault& f) { return f.kind == fault_kind::expect_steady; });
    put(s, at, fault_kind::switchover, other_than(1, data_nodes(s), d));
}

void aim_at_slow_failover(schedule& s, dice& d) {
    const duration at = d.ms(15000, 25000);
    const duration limit = put_envelope(s, at, d);
    const auto kind = d.below(6);
    // n2 lacks WAL, which it may have to salvage, or to fetch from n3.
    if (kind != 2 && d.percent(40)) {
        put(s, at - 1s, fault_kind::cut_stream, 1, 2).lasts = 2s;
        if (d.percent(50))
            put(s, 1s, fault_kind::server_quirk, 3).amount = static_cast<int>(quirk::unfit);
    }
    switch (kind) {
        case 0: put(s, at, fault_kind::kill_postmaster, 1); return;
        case 1: put(s, at, fault_kind::reboot, 1).amount = d.between(500, 12000); break;
        case 2: return put_switchover(s, at, d);
        case 3:  // the operator has to promote, or to force a quorum
            s.settings.failover = failover_mode::manual;
            put(s, at, fault_kind::lose_hosts).amount = d.one_of({1, 3, 5});
            return;
        default:
            fault& outage = put(s, at, fault_kind::outage);
            outage.amount = 1;
            outage.lasts = limit;
    }
    // The faults end after the last one begins.
    put(s, at + limit, fault_kind::expect_steady);
}

void aim_at_slow_changes(schedule& s, dice& d) {
    duration at = d.ms(15000, 25000);
    put_envelope(s, at, d);
    // Every remaining voter is needed.
    if (s.faults.front().kind != fault_kind::add_node && d.percent(60))
        put(s, 10s, fault_kind::reboot, other_than(1, 3, d)).amount = 100000;
    for (auto left = d.between(1, 4); left > 0; --left, at += d.ms(0, 10000)) {
        switch (d.below(4)) {
            case 0: put(s, at, fault_kind::pause_cluster).amount = d.between(1000, 9000); break;
            case 1: put(s, at, fault_kind::set_synchronous).amount = d.between(0, 1); break;
            case 2: put(s, at, fault_kind::set_lease).amount = d.between(6, 12) * 1000; break;
            default: put(s, at, fault_kind::exclude_node, 2).lasts = d.ms(1000, 9000);
        }
    }
    put(s, at + 20s, fault_kind::expect_steady);
}

// Leases are 1 to 2 s here.
void aim_beyond_envelope(schedule& s, dice& d) {
    s = random_schedule(d.next(), *find_mix(d.one_of({"general", "network", "switchover"})));
    for (auto left = d.between(1, 5); left > 0; --left) {
        const fault_kind kind = d.one_of({fault_kind::far_host, fault_kind::slow_fsync});
        const node_id id = any_host(s, d);
        fault& f = put(s, d.ms(500, 12000), kind, id);
        f.amount = heavy_tailed(d.one_of({300, 3000, 20000}), d);
        f.lasts = d.ms(1000, 20000);
        s.patience += f.amount * 25ms;  // a promotion that has begun stays slow
    }
}

}  // namespace

std::vector<mix> slow_mixes() {
    using t = topology;
    const auto aimed = [](auto name, auto meaning, std::vector<topology> on, auto aim) {
        return mix{name, meaning, std::move(on), {}, 0, 0, 50, 0, aim, false};
    };
    return {
        aimed("slow_failover", "the primary changes while links and a disk stay slow",
              {t::two_and_witness, t::three, t::four, t::four_and_witness}, aim_at_slow_failover),
        aimed("slow_changes", "joins, pauses and new settings while links and a disk stay slow",
              {t::two_and_witness, t::three, t::two_then_witness, t::one_grows},
              aim_at_slow_changes),
        aimed("too_slow", "other faults, on hosts that are too slow for their lease", {t::three},
              aim_beyond_envelope)};
}

}  // namespace repld::sim
