// The mixes of pure chance: which faults meet.
#include "generate.hpp"

namespace repld::sim {

namespace {

using k = fault_kind;
using t = topology;

const std::vector<topology> everywhere{t::two_and_witness,
                                       t::two_and_witness,
                                       t::three,
                                       t::three,
                                       t::three_and_witness,
                                       t::three_and_two_witnesses,
                                       t::four,
                                       t::five,
                                       t::two_then_witness,
                                       t::one_grows};
const std::vector<topology> settled{
    t::two_and_witness,         t::three, t::three, t::three_and_witness,
    t::three_and_two_witnesses, t::four,  t::five};

std::vector<weighted> network_faults() {
    return {{k::cut_link, 6},  {k::cut_one_way, 4}, {k::cut_node, 6},
            {k::partition, 4}, {k::flap_link, 3},   {k::slow_link, 3},
            {k::storm, 2},     {k::delay_kind, 3},  {k::cut_stream, 3}};
}

std::vector<weighted> process_faults() {
    return {{k::kill_daemon, 6},  {k::stop_daemon, 3},     {k::pause_daemon, 5},
            {k::pause_guard, 2},  {k::pause_both, 3},      {k::kill_guard, 2},
            {k::kill_both, 2},    {k::kill_postmaster, 6}, {k::hang_postgres, 2},
            {k::kill_backend, 3}, {k::reboot, 4},          {k::suspend_machine, 2}};
}

std::vector<weighted> with(std::vector<weighted> some, const std::vector<weighted>& more) {
    some.insert(some.end(), more.begin(), more.end());
    return some;
}

std::vector<weighted> general_faults() {
    auto all = with(network_faults(), process_faults());
    return with(all, {{k::pause_machine, 2},     {k::power_cut_all, 1},  {k::wall_jump, 1},
                      {k::disk_fails, 2},        {k::disk_slow, 2},      {k::disk_lies, 2},
                      {k::disk_full, 1},         {k::pause_replay, 2},   {k::slow_promotion, 1},
                      {k::failing_promotion, 1}, {k::slow_reload, 1},    {k::slow_stop, 1},
                      {k::promote_by_hand, 1},   {k::start_by_hand, 1},  {k::set_lease, 1},
                      {k::set_synchronous, 2},   {k::remove_node, 1},    {k::choose_voter, 1},
                      {k::pause_cluster, 1},     {k::resume_cluster, 1}, {k::switchover, 3},
                      {k::fence_command, 1}});
}

std::vector<mix> mixes_of_hosts() {
    return {
        {"general", "every kind of fault", everywhere, general_faults()},
        {"network", "cuts, one-way links, partitions, flapping, delays", settled, network_faults(),
         1, 8, 50, 70},
        {"pauses",
         "hanging daemons, guards and machines",
         settled,
         {{k::pause_daemon, 6},
          {k::pause_both, 5},
          {k::pause_guard, 3},
          {k::suspend_machine, 3},
          {k::kill_daemon, 3},
          {k::kill_both, 2},
          {k::kill_guard, 3},
          {k::hang_postgres, 2},
          {k::cut_node, 3},
          {k::cut_link, 2}}},
        {"restarts", "daemons, servers and hosts that die and come back", settled,
         with(process_faults(), {{k::reboot, 6},
                                 {k::power_cut_all, 2},
                                 {k::cut_link, 3},
                                 {k::cut_node, 3},
                                 {k::disk_lies, 3},
                                 {k::pause_replay, 2}})},
    };
}

std::vector<mix> mixes_of_values() {
    return {
        {"disk",
         "slow, failing, full disks; state files that went back",
         settled,
         {{k::disk_fails, 4},
          {k::disk_slow, 6},
          {k::disk_lies, 4},
          {k::disk_full, 3},
          {k::state_corrupt, 1},
          {k::kill_daemon, 4},
          {k::kill_postmaster, 3},
          {k::reboot, 3},
          {k::cut_link, 4},
          {k::cut_node, 2}}},
        {"servers",
         "PostgreSQL that is slow, hangs, fails, or is handled by hand",
         settled,
         {{k::kill_postmaster, 6},
          {k::kill_backend, 4},
          {k::hang_postgres, 3},
          {k::pause_replay, 4},
          {k::slow_promotion, 4},
          {k::failing_promotion, 3},
          {k::slow_reload, 3},
          {k::slow_stop, 3},
          {k::promote_by_hand, 3},
          {k::start_by_hand, 3},
          {k::disk_full, 2},
          {k::cut_stream, 3},
          {k::cut_node, 3},
          {k::switchover, 2}}},
        {"membership",
         "members and voters change while links fail",
         everywhere,
         {{k::remove_node, 5},
          {k::choose_voter, 8},
          {k::cut_link, 6},
          {k::cut_node, 6},
          {k::cut_one_way, 3},
          {k::partition, 4},
          {k::kill_daemon, 3},
          {k::reboot, 2},
          {k::delay_kind, 3},
          {k::kill_postmaster, 2}}},
        {"settings",
         "the lease changes while links fail",
         settled,
         {{k::set_lease, 10},
          {k::cut_link, 6},
          {k::cut_node, 5},
          {k::cut_one_way, 4},
          {k::partition, 3},
          {k::kill_daemon, 5},
          {k::reboot, 3},
          {k::pause_both, 2}}},
    };
}

std::vector<mix> mixes_of_people() {
    return {
        {"synchronous",
         "synchronous mode comes, goes and degrades while hosts die",
         settled,
         {{k::set_synchronous, 6},
          {k::cut_stream, 5},
          {k::slow_reload, 4},
          {k::cut_node, 5},
          {k::kill_postmaster, 5},
          {k::reboot, 4},
          {k::kill_daemon, 3},
          {k::pause_daemon, 2},
          {k::cut_link, 3},
          {k::pause_replay, 2},
          {k::switchover, 2},
          {k::partition, 2}},
         2,
         9,
         100},
        {"switchover",
         "planned moves while things fail",
         settled,
         {{k::switchover, 10},
          {k::cut_link, 4},
          {k::cut_node, 3},
          {k::kill_daemon, 4},
          {k::stop_daemon, 2},
          {k::kill_postmaster, 3},
          {k::slow_stop, 3},
          {k::delay_kind, 4},
          {k::slow_promotion, 2},
          {k::failing_promotion, 2},
          {k::pause_daemon, 3},
          {k::cut_stream, 2},
          {k::reboot, 2}}},
        {"cascades",
         "standbys that stream from standbys, while any of them fails",
         {t::three, t::three_and_witness, t::three_and_two_witnesses, t::four, t::five, t::five},
         {{k::choose_upstream, 8},
          {k::cut_link, 4},
          {k::cut_node, 4},
          {k::cut_one_way, 3},
          {k::cut_stream, 4},
          {k::partition, 3},
          {k::delay_kind, 3},
          {k::kill_postmaster, 5},
          {k::kill_daemon, 3},
          {k::pause_daemon, 2},
          {k::hang_postgres, 2},
          {k::pause_replay, 2},
          {k::reboot, 4},
          {k::remove_node, 1},
          {k::set_synchronous, 3},
          {k::switchover, 4}},
         1,
         8,
         50,
         40,
         aim_at_cascades},
        {"clocks",
         "wall clocks that jump, machines that stand still",
         settled,
         {{k::wall_jump, 5},
          {k::pause_machine, 6},
          {k::suspend_machine, 4},
          {k::cut_node, 4},
          {k::cut_link, 4},
          {k::kill_daemon, 2}}},
        {"people",
         "pause, resume and everything else a person does",
         everywhere,
         {{k::pause_cluster, 6},
          {k::resume_cluster, 6},
          {k::resume_by_force, 2},
          {k::switchover, 4},
          {k::set_lease, 2},
          {k::set_synchronous, 3},
          {k::choose_voter, 2},
          {k::promote_by_hand, 2},
          {k::start_by_hand, 2},
          {k::remove_node, 1},
          {k::fence_command, 3},
          {k::cut_node, 5},
          {k::cut_link, 3},
          {k::kill_postmaster, 4},
          {k::reboot, 4},
          {k::kill_daemon, 3}}},
    };
}

std::vector<mix> mixes_of_features() {
    const std::vector<weighted> failures{
        {k::kill_postmaster, 5}, {k::cut_node, 4},      {k::cut_link, 3},  {k::reboot, 4},
        {k::kill_daemon, 3},     {k::switchover, 2},    {k::slow_stop, 1}, {k::hang_postgres, 1},
        {k::pause_cluster, 2},   {k::resume_cluster, 2}};
    return {{"features", "features stop, start and repoint servers while primaries fail", settled,
             with(failures, {{k::features_ask, 20}, {k::server_quirk, 4}}), 3, 12},
            {"quirks", "servers that do not open, replay or start as usual", settled,
             with(failures, {{k::server_quirk, 20}, {k::features_ask, 2}}), 3, 12}};
}

const std::vector<mix>& mix_table() {
    static const std::vector<mix> all = [] {
        std::vector<mix> mixes;
        for (const auto& part :
             {mixes_of_hosts(), mixes_of_values(), mixes_of_people(), aimed_mixes(),
              disaster_mixes(), member_mixes(), mixes_of_features(), origin_mixes(), slow_mixes(),
              damage_mixes(), wait_mixes()})
            mixes.insert(mixes.end(), part.begin(), part.end());
        return mixes;
    }();
    return all;
}

}  // namespace

std::span<const mix> all_mixes() {
    return mix_table();
}

}  // namespace repld::sim
