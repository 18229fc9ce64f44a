// A standby's next step, for every combination of its inputs.
#include "core/next_step.hpp"

#include <array>
#include <set>

#include "catch.hpp"

using namespace repld;

namespace {

constexpr std::array standby_flags{
    &standby_facts::requested,       &standby_facts::clone_requested, &standby_facts::has_primary,
    &standby_facts::paused,          &standby_facts::drained,         &standby_facts::leaving,
    &standby_facts::upstream_chosen, &standby_facts::streaming,       &standby_facts::needs_restart,
    &standby_facts::pinned,          &standby_facts::foreign,         &standby_facts::strayed,
    &standby_facts::unverified,      &standby_facts::wal_gone,        &standby_facts::cannot_rewind,
    &standby_facts::rejoining,       &standby_facts::old_era,         &standby_facts::exhausted};

const char* flaw_of_repair(const standby_facts& f, const standby_step& step) {
    if (!f.has_primary) return "a repair without a primary";
    if (f.clone_requested) return nullptr;
    if (f.old_era) return "R41: the writes of an earlier era are discarded";
    if (!f.requested && (f.exhausted || f.drained)) return "R25, R46: an unattended repair";
    const bool runs = f.server == server_state::standby;
    if (runs && (f.foreign || f.unverified)) return "data of unknown origin is replaced";
    if (step.action == step_action::clone)
        return f.allowed == rejoin_policy::clone || (!runs && f.rejoining && f.wal_gone)
                   ? nullptr
                   : "a clone against the setting";
    if (f.allowed == rejoin_policy::follow) return "a rewind against the setting";
    return runs && (f.strayed || f.cannot_rewind || f.history != wal_history::diverged)
               ? "a rewind that cannot work"
               : nullptr;
}

// Null: the step is sound.
const char* flaw_of_step(const standby_facts& f, const standby_step& step) {
    if (f.server == server_state::primary || f.server == server_state::orphaned)
        return step.action == step_action::wait ? nullptr
                                                : "a writable server is not left to the fence";
    if (f.clone_requested && f.has_primary && !f.paused &&
        (step.action != step_action::clone || step.hold != step_hold::none))
        return "a confirmed clone is refused";
    if (f.server == server_state::stopped && !f.has_primary && !f.drained &&
        step.action != step_action::start)
        return "a start needs a primary";
    if (f.paused_primary == wal_match::awaited && f.points_at_primary &&
        (step.action == step_action::none || step.action == step_action::follow))
        return "R34: it streams from a paused primary before their WAL is compared";
    const bool is_matched = f.paused_primary == wal_match::found && !f.has_primary;
    const bool is_shared = is_matched || (f.history == wal_history::shared && !f.unverified);
    if (step.action == step_action::follow && (!is_shared || f.strayed || f.foreign))
        return "R18, R26: it follows with WAL that is not the cluster's";
    const bool repairs = step.action == step_action::rewind || step.action == step_action::clone;
    return repairs && step.hold == step_hold::none ? flaw_of_repair(f, step) : nullptr;
}

}  // namespace

TEST_CASE("P7 the next step is sound for all inputs") {
    std::uint32_t causes = 0;
    for (std::uint32_t bits = 0; bits < 1U << standby_flags.size(); ++bits) {
        standby_facts f;
        for (std::size_t i = 0; i < standby_flags.size(); ++i)
            f.*standby_flags.at(i) = ((bits >> i) & 1U) != 0;
        if (f.clone_requested && !f.requested) continue;
        const auto check = [&](int rest) {
            const standby_step step = decide_next_step(f);
            causes |= 1U << static_cast<unsigned>(step.cause);
            if (const char* flaw = flaw_of_step(f, step))
                FAIL(flaw << ": flags " << bits << ", case " << rest);
        };
        for (int rest = 0; rest < 7 * 6 * 3 * 3; ++rest) {
            f.server = static_cast<server_state>(rest % 7);
            f.history = static_cast<wal_history>(rest / 7 % 6);
            f.allowed = static_cast<rejoin_policy>(rest / 42 % 3);
            f.link = static_cast<standby_facts::link_state>(rest / 126);
            check(rest);
        }
        // Only a running standby compares its WAL with a paused primary's.
        f.server = server_state::standby;
        for (int rest = 0; rest < 2 * 2 * 2 * 3 * 6; ++rest) {
            f.paused_primary = rest % 2 == 0 ? wal_match::awaited : wal_match::found;
            f.points_at_primary = rest / 2 % 2 != 0;
            f.primary_is_silent = rest / 4 % 2 != 0;
            f.link = static_cast<standby_facts::link_state>(rest / 8 % 3);
            f.history = static_cast<wal_history>(rest / 24);
            check(-1 - rest);
        }
    }
    CHECK(causes == (2U << static_cast<unsigned>(step_cause::foreign)) - 1);
}

TEST_CASE("a fault never causes a repair, and only some lead to advice") {
    using enum error_kind;
    const std::set advised{data_missing,   data_damaged,   foreign_data,      wal_mismatch,
                           wal_awaited,    edit_withheld,  rewind_impossible, rewind_lacks_wal,
                           another_branch, repair_stopped, slots_withheld};
    for (int i = 0; i <= static_cast<int>(wraparound); ++i) {
        const auto fault = static_cast<error_kind>(i);
        standby_facts f{
            .server = server_state::stopped, .fault = fault, .allowed = rejoin_policy::clone};
        CHECK(advise_repair(decide_next_step(f), {"n2"}).empty());
        f.has_primary = true;
        CHECK(decide_next_step(f).action == step_action::start);
        CHECK(advise_repair(decide_next_step(f), {"n2"}).empty() != advised.contains(fault));
        CHECK_FALSE(clones_after_failed_rewind(rejoin_policy::rewind, false, fault));
        CHECK(clones_after_failed_rewind(rejoin_policy::rewind, true, fault) ==
              (fault == rewind_impossible || fault == another_branch));
    }
}

TEST_CASE("R34 a standby streams from a paused primary only after a match") {
    standby_facts f{.server = server_state::standby, .history = wal_history::shared};
    f.paused = f.upstream_chosen = true;
    f.has_primary = GENERATE(false, true);
    f.primary_is_silent = !f.has_primary;
    f.drained = GENERATE(false, true);
    f.paused_primary = wal_match::awaited;
    f.link = standby_facts::link_state::chosen;
    f.points_at_primary = true;
    CHECK(decide_next_step(f).action == step_action::detach);
    f.link = standby_facts::link_state::none;
    f.points_at_primary = false;
    CHECK(decide_next_step(f).action == step_action::wait);
    f.paused_primary = wal_match::found;
    CHECK(decide_next_step(f).action == step_action::follow);
    f.has_primary = f.primary_is_silent = false;
    CHECK(decide_next_step(f).action == step_action::wait);
}
