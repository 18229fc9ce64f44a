// Random schedules. A mix says which kinds of faults meet, on which topologies, in which modes; the
// seed decides the rest. Faults of pure chance find most defects; a mix may also aim: it then puts
// a short sequence of faults to where a rare defect would show.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "generate_dice.hpp"
#include "schedule.hpp"

namespace repld::sim {

enum class topology {
    two_and_witness,
    three,
    three_and_witness,
    three_and_two_witnesses,
    four,  // three of them vote
    five,
    two_then_witness,  // n3 is a spare witness that is added
    one_grows,         // n2 and n3 are spare data nodes that are added
    four_and_witness,
};

struct weighted {
    fault_kind kind{};
    unsigned weight = 1;
};

struct mix {
    std::string_view name;
    std::string_view meaning;
    std::vector<topology> on;      // equally likely
    std::vector<weighted> faults;  // may be empty: then only `aim` makes faults
    unsigned faults_min = 1;
    unsigned faults_max = 8;
    unsigned synchronous_percent = 50;
    unsigned noise_percent = 40;
    void (*aim)(schedule&, dice&) = nullptr;
    bool in_all = true;  // false: only when it is named
};

[[nodiscard]] std::span<const mix> all_mixes();
[[nodiscard]] std::vector<mix> aimed_mixes();     // the part of them that aims
[[nodiscard]] std::vector<mix> disaster_mixes();  // the part that loses hosts for good
[[nodiscard]] std::vector<mix> member_mixes();    // locations, drained nodes, changed attributes
[[nodiscard]] std::vector<mix> origin_mixes();    // WAL that is not the cluster's
[[nodiscard]] std::vector<mix> slow_mixes();      // long links and slow disks
[[nodiscard]] std::vector<mix> damage_mixes();    // WAL that is damaged or cut short
[[nodiscard]] std::vector<mix> wait_mixes();      // who is waited for in synchronous mode
[[nodiscard]] const mix* find_mix(std::string_view name);
// For "all": the mix that this seed takes.
[[nodiscard]] const mix& mix_of_seed(std::uint64_t seed);

[[nodiscard]] schedule random_schedule(std::uint64_t seed, const mix& m);

// One fault of a kind with operands that fit the hosts; nothing when they have none for it.
// `at` is left to the caller.
[[nodiscard]] std::optional<fault> random_fault(fault_kind kind, const schedule& on, dice& d);

// Sequences for mixes that aim (generate_aimed.cpp).
void aim_at_stale_sql(schedule& s, dice& d);
void aim_at_early_timeline(schedule& s, dice& d);
void aim_at_old_heartbeats(schedule& s, dice& d);
void aim_at_late_releases(schedule& s, dice& d);
void aim_at_takeover(schedule& s, dice& d);
void aim_at_rewinds(schedule& s, dice& d);
void aim_at_hanging_stream(schedule& s, dice& d);
void aim_at_copies(schedule& s, dice& d);
void aim_at_roll_back(schedule& s, dice& d);
void aim_at_pause(schedule& s, dice& d);
void aim_at_handover(schedule& s, dice& d);
void aim_at_hand_promotion(schedule& s, dice& d);
// generate_aimed_leases.cpp
void aim_at_forgetful_voter(schedule& s, dice& d);
void aim_at_restarts_together(schedule& s, dice& d);
void aim_at_frozen_machine(schedule& s, dice& d);
void aim_at_unarmed_guard(schedule& s, dice& d);
void aim_at_old_values(schedule& s, dice& d);
void aim_at_second_reign(schedule& s, dice& d);
void aim_at_late_answers(schedule& s, dice& d);
// generate_aimed_votes.cpp
void aim_at_shrunk_lease(schedule& s, dice& d);
void aim_at_duel(schedule& s, dice& d);
void aim_at_leader_without_vote(schedule& s, dice& d);
void aim_at_hung_primary(schedule& s, dice& d);
void aim_at_late_rounds(schedule& s, dice& d);
void aim_at_lag(schedule& s, dice& d);

// generate_aimed_sets.cpp
void aim_at_steps_of_a_set(schedule& s, dice& d);
void aim_at_late_member(schedule& s, dice& d);
void aim_at_lagging_change(schedule& s, dice& d);
void aim_at_priority_zero(schedule& s, dice& d);
void aim_at_unread_wal(schedule& s, dice& d);
void aim_at_interrupted_rejoin(schedule& s, dice& d);
void aim_at_restored(schedule& s, dice& d);
void aim_at_cascades(schedule& s, dice& d);
void aim_at_stop_position(schedule& s, dice& d);
void aim_at_twin_timelines(schedule& s, dice& d);
void aim_at_shutdowns(schedule& s, dice& d);
void aim_at_flapping_voter(schedule& s, dice& d);

}  // namespace repld::sim
