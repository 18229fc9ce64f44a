#include "generate.hpp"

#include <algorithm>
#include <vector>

namespace repld::sim {

namespace {

using namespace std::chrono_literals;

void put_hosts(schedule& s, topology which) {
    const auto add = [&s](unsigned count, bool data, bool is_member = true) {
        host_setup host;
        host.data = data;
        host.member = is_member;
        s.hosts.insert(s.hosts.end(), count, host);
    };
    switch (which) {
        case topology::two_and_witness: add(2, true), add(1, false); return;
        case topology::three: add(3, true); return;
        case topology::three_and_witness: add(3, true), add(1, false); return;
        case topology::three_and_two_witnesses: add(3, true), add(2, false); return;
        case topology::four: add(4, true); return;
        case topology::four_and_witness: add(4, true), add(1, false); return;
        case topology::five: add(5, true); return;
        case topology::two_then_witness: add(2, true), add(1, false, false); return;
        case topology::one_grows: add(1, true), add(2, true, false); return;
    }
}

void put_host_details(schedule& s, dice& d) {
    const auto drift = static_cast<std::int64_t>(s.settings.clock_drift_max_ppm);
    const bool extreme = d.percent(40);  // every clock at one end of the allowed range
    for (host_setup& host : s.hosts) {
        host.rate_ppm = extreme ? d.one_of({-drift, drift}) : d.between(-drift, drift);
        if (d.percent(15)) host.disk_delay = d.ms(2, 60);
    }
    const auto data =
        std::count_if(s.hosts.begin(), s.hosts.end(), [](auto& h) { return h.data && h.member; });
    if (data >= 3 && d.percent(25)) s.hosts[d.below(static_cast<std::uint64_t>(data))].priority = 0;
    for (host_setup& host : s.hosts)
        if (host.data && host.priority != 0 && d.percent(20)) host.priority = 50;
}

// Short leases, so that runs are short: only their proportion to the delays matters.
void put_settings(schedule& s, const mix& m, dice& d) {
    cluster_settings& set = s.settings;
    set.lease_duration = d.ms(10, 20) * 100;
    set.clock_drift_max_ppm = d.one_of({10000U, 10000U, 40000U, 40000U, 180000U});
    const duration room = (set.usable(set.lease_duration) - set.demote_margin()) / 2;
    set.heartbeat_interval = std::min<duration>({d.ms(20, 33) * 10, set.lease_duration / 3, room});
    set.heartbeat_interval -= set.heartbeat_interval % 10ms;
    // A limit or a policy that waits for a person would let a run end unhealed for good reasons.
    set.failover_limit.count = 0;
    set.rejoin = d.percent(70) ? rejoin_policy::rewind : rejoin_policy::clone;
    set.on_crash = d.percent(70) ? crash_policy::promote : crash_policy::restart;
    set.hold_commits = d.percent(70);
    set.degrade_delay = d.ms(4, 20) * 100;
    set.primary_wait = set.degrade_delay * 4;
    if (!d.percent(m.synchronous_percent)) return;
    const auto data = std::count_if(s.hosts.begin(), s.hosts.end(), [](auto& h) { return h.data; });
    set.synchronous = data >= 4 && d.percent(40) ? 2 : 1;
    set.strict = d.percent(25);
}

void put_noise(schedule& s, const mix& m, dice& d) {
    s.write_interval = d.one_of<duration>({5ms, 10ms, 20ms, 50ms});
    if (!d.percent(m.noise_percent)) return;
    s.loss = static_cast<unsigned>(d.one_of({0, 5, 20, 60}));
    s.duplicates = static_cast<unsigned>(d.one_of({0, 5, 30}));
    s.delay_max = d.one_of<duration>({2ms, 8ms, 30ms, 120ms});
}

fault_kind draw_kind(const mix& m, dice& d) {
    unsigned total = 0;
    for (const weighted& w : m.faults) total += w.weight;
    auto left = static_cast<unsigned>(d.below(total));
    for (const weighted& w : m.faults) {
        if (left < w.weight) return w.kind;
        left -= w.weight;
    }
    return m.faults.back().kind;
}

// Things meet more often when some of them happen close together.
void put_faults(schedule& s, const mix& m, dice& d) {
    if (m.faults.empty()) return;
    const auto count = d.between(m.faults_min, m.faults_max);
    const duration end = d.ms(4000, 8000);
    duration last = 0ms;
    for (std::int64_t i = 0; i < count; ++i) {
        auto one = random_fault(draw_kind(m, d), s, d);
        if (!one) continue;
        const bool close = last > 0ms && d.percent(40);
        one->at = close ? last + d.ms(0, 300) : 1s + d.ms(0, (end - 1s) / 1ms);
        last = one->at;
        s.faults.push_back(*one);
    }
}

void put_joining(schedule& s, dice& d) {
    for (std::size_t i = 0; i < s.hosts.size(); ++i) {
        if (s.hosts[i].member) continue;
        fault joins;
        joins.kind = fault_kind::add_node;
        joins.a = static_cast<node_id>(i + 1);
        joins.at = d.ms(1000, 4000);
        s.faults.push_back(joins);
    }
}

}  // namespace

schedule random_schedule(std::uint64_t seed, const mix& m) {
    dice d(seed);
    schedule s;
    s.seed = d.next() >> 16U;
    put_hosts(s, m.on[d.below(m.on.size())]);
    put_settings(s, m, d);
    put_host_details(s, d);
    put_noise(s, m, d);
    put_faults(s, m, d);
    put_joining(s, d);
    if (m.aim != nullptr) m.aim(s, d);
    std::stable_sort(s.faults.begin(), s.faults.end(),
                     [](const fault& a, const fault& b) { return a.at < b.at; });
    const duration last = s.faults.empty() ? 1s : s.faults.back().at;
    s.calm_at = last + d.ms(200, 4000);
    s.calm_at -= s.calm_at % 1ms;
    return s;
}

const mix* find_mix(std::string_view name) {
    const auto all = all_mixes();
    const auto found =
        std::find_if(all.begin(), all.end(), [name](const mix& m) { return m.name == name; });
    return found == all.end() ? nullptr : &*found;
}

const mix& mix_of_seed(std::uint64_t seed) {
    // Not the first draw of the schedule itself, or a mix would see only part of its schedules.
    dice d(seed ^ 0xA5A5A5A5A5A5A5A5ULL);
    std::vector<const mix*> all;
    for (const mix& m : all_mixes())
        if (m.in_all) all.push_back(&m);
    return *all[d.below(all.size())];
}

}  // namespace repld::sim
