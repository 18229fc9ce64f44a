// The mixes in which hosts are lost for good (disasters.cpp).
#include "generate_put.hpp"

namespace repld::sim {

namespace {

using namespace std::chrono_literals;

// Also those that leave the failover to an operator.
void draw_policies(cluster_settings& settings, dice& d) {
    if (d.percent(20)) settings.failover = failover_mode::manual;
    if (d.percent(20)) settings.failover_limit.count = 1;
    if (d.percent(20)) settings.rejoin = rejoin_policy::follow;
    if (d.percent(30)) settings.max_lag_bytes = d.one_of<std::uint64_t>({1024, 65536});
    if (d.percent(50)) settings.primary_wait = cluster_settings{}.primary_wait;
    if (d.percent(15)) {
        settings.synchronous = static_cast<unsigned>(d.between(0, 2));
        settings.strict = settings.synchronous == 1 && d.percent(50);
    }
}

// At the end of a schedule of that mix, any hosts are lost.
void lose_hosts_after(const mix& before, schedule& s, dice& d) {
    s = random_schedule(d.next(), before);
    draw_policies(s.settings, d);
    const duration last = s.faults.empty() ? 1s : s.faults.back().at;
    put(s, last + d.ms(0, 3000), fault_kind::lose_hosts).amount =
        d.between(1, (std::int64_t{1} << s.hosts.size()) - 1);
}

void aim_at_disaster(schedule& s, dice& d) {
    const mix* before = &mix_of_seed(d.next());
    while (before->name == "disasters" || before->name == "returning_hosts")
        before = &mix_of_seed(d.next());
    lose_hosts_after(*before, s, d);
}

void aim_at_disaster_after_restore(schedule& s, dice& d) {
    lose_hosts_after(*find_mix(d.percent(50) ? "restored" : "roll_back"), s, d);
}

// The primary and enough others are lost. They return, and may elect among themselves first. A
// member without a vote may be on their side, and know nothing of the forced quorum.
void aim_at_returning_hosts(schedule& s, dice& d) {
    const auto all = (std::int64_t{1} << s.hosts.size()) - 1;
    std::int64_t kept = std::int64_t{1} << (other_than(1, data_nodes(s), d) - 1);
    if (s.hosts.size() > 3 && d.percent(30)) kept |= std::int64_t{1} << (s.hosts.size() - 1);
    const duration at = d.ms(1000, 6000);
    put(s, at, fault_kind::lose_hosts).amount = all & ~kept;
    fault& boot = put(s, at, fault_kind::lost_hosts_boot);
    boot.amount = d.between(0, 3000);
    boot.lasts = d.ms(1, 12000);
}

}  // namespace

std::vector<mix> disaster_mixes() {
    using t = topology;
    return {{"disasters",
             "any other mix with any settings; then hosts are lost for good",
             {t::three},
             {},
             0,
             0,
             0,
             0,
             aim_at_disaster},
            {"restored_disasters",
             "the same after the mixes restored and roll_back",
             {t::three},
             {},
             0,
             0,
             0,
             0,
             aim_at_disaster_after_restore,
             false},
            {"returning_hosts",
             "hosts that a forced quorum has declared lost come back",
             {t::two_and_witness, t::three, t::three_and_witness, t::four, t::five},
             {{fault_kind::kill_postmaster, 2},
              {fault_kind::cut_stream, 2},
              {fault_kind::cut_node, 2},
              {fault_kind::kill_daemon, 1}},
             0,
             3,
             40,
             40,
             aim_at_returning_hosts}};
}

}  // namespace repld::sim
