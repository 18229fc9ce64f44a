#include "core/next_step.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/assert.hpp"

namespace repld {
namespace {

standby_step wait_for(step_cause cause) {
    return {step_action::wait, cause};
}

standby_step repair_by(step_action means, step_cause cause, const standby_facts& f) {
    standby_step step{means, cause, step_hold::none, f.allowed};
    // A rewind has discarded this server's own WAL already, so the setting has nothing to protect.
    if (cause == step_cause::wal_lost && f.rejoining) step.allowed = rejoin_policy::clone;
    const bool permitted = step.allowed == rejoin_policy::clone ||
                           (step.allowed == rejoin_policy::rewind && means == step_action::rewind);
    if (f.old_era)
        step.hold = step_hold::old_era;
    else if (f.exhausted && !f.requested)
        step.hold = step_hold::exhausted;
    else if (!permitted)
        step.hold = step_hold::setting;
    return step;
}

// Only a running server shows where its WAL ends, so nearly everything begins with a start.
standby_step step_when_down(const standby_facts& f) {
    if (f.drained && !f.requested) return wait_for(step_cause::drained);
    if (f.has_primary && f.wal_gone) return repair_by(step_action::clone, step_cause::wal_lost, f);
    if (f.has_primary && f.requested && f.rejoining && f.server == server_state::stopped &&
        f.allowed != rejoin_policy::follow)
        return repair_by(step_action::rewind, step_cause::interrupted, f);
    return {step_action::start, step_cause::not_running};
}

// R46: a reload is all that repld does to a drained server by itself.
standby_step step_when_drained(const standby_facts& f) {
    const bool follows = f.link != standby_facts::link_state::chosen && f.upstream_chosen &&
                         f.history == wal_history::shared && !f.strayed;
    return {follows ? step_action::follow : step_action::wait, step_cause::drained};
}

standby_step step_by_history(const standby_facts& f) {
    if (f.strayed) return repair_by(step_action::clone, step_cause::strayed, f);
    if (f.leaving) return wait_for(step_cause::leaving);
    switch (f.history) {
        case wal_history::unknown: return wait_for(step_cause::no_position);
        case wal_history::newer_primary: return wait_for(step_cause::newer_primary);
        case wal_history::before_upgrade: return wait_for(step_cause::upgrade_pending);
        case wal_history::past_restore:
            return repair_by(step_action::clone, step_cause::past_restore, f);
        case wal_history::diverged:
            return f.cannot_rewind ? repair_by(step_action::clone, step_cause::cannot_rewind, f)
                                   : repair_by(step_action::rewind, step_cause::diverged, f);
        case wal_history::shared: break;
    }
    const bool configured = f.link == standby_facts::link_state::chosen;
    if (configured && f.wal_gone) return repair_by(step_action::clone, step_cause::wal_removed, f);
    return {configured && !f.requested ? step_action::wait : step_action::follow,
            step_cause::not_streaming};
}

standby_step step_when_running(const standby_facts& f) {
    const bool hands_off = f.drained && !f.requested;
    // Without a leader this node may be the only one that could become the next. But a start clears
    // the upstream, and a primary without repld may be waiting for this standby (R14).
    if (f.needs_restart && !hands_off && (f.has_primary || (!f.streaming && !f.paused)))
        return {step_action::start, step_cause::needs_restart};
    if (f.foreign)
        return f.has_primary
                   ? standby_step{step_action::clone, step_cause::foreign, step_hold::confirmation}
                   : wait_for(step_cause::foreign);
    // Its upstream may be repaired, and would then overwrite the evidence.
    if (f.strayed && f.link != standby_facts::link_state::none)
        return {step_action::detach, step_cause::strayed};
    // R34: a walreceiver overwrites the last segment with whatever its upstream has.
    if (f.paused_primary == wal_match::awaited && f.points_at_primary)
        return {step_action::detach, step_cause::unmatched};
    // A paused primary runs without its daemon, and its commits may be waiting for this standby.
    if (!f.has_primary && f.primary_is_silent && f.paused_primary == wal_match::found &&
        f.link == standby_facts::link_state::none && !f.strayed)
        return {step_action::follow, step_cause::not_streaming};
    if (!f.has_primary) return wait_for(step_cause::no_primary);
    if (f.unverified) return {step_action::verify, step_cause::unverified};
    if (f.link == standby_facts::link_state::chosen && f.streaming)
        return {step_action::none, step_cause::streaming};
    if (hands_off) return step_when_drained(f);
    if (!f.upstream_chosen) return wait_for(step_cause::no_upstream);
    if (f.pinned) return {step_action::start, step_cause::pinned};
    return step_by_history(f);
}

standby_step step_by_state(const standby_facts& f) {
    if (f.server == server_state::primary || f.server == server_state::orphaned)
        return wait_for(step_cause::may_be_writable);
    const bool answers = f.server != server_state::none && f.server != server_state::unknown;
    // In a pause, an operator may have promoted a server that does not answer.
    if (!answers && (!f.clone_requested || f.paused)) return wait_for(step_cause::unresponsive);
    if (f.clone_requested && f.has_primary)
        return {step_action::clone, step_cause::requested, step_hold::none, rejoin_policy::clone};
    // This node follows no primary while its server might be writable. A start settles that.
    if (!answers) return {step_action::start, step_cause::unresponsive};
    return f.server == server_state::standby ? step_when_running(f) : step_when_down(f);
}

bool rules_out_rewind(error_kind cause) {
    return cause == error_kind::rewind_impossible || cause == error_kind::another_branch;
}

// What precedes the advice to clone. Null: this cause does not call for one.
const char* clone_condition(error_kind cause) {
    switch (cause) {
        case error_kind::rewind_impossible:
        case error_kind::another_branch:
        case error_kind::wal_mismatch: return "Run";
        case error_kind::data_damaged: return "Its data is damaged. Check the storage, then run";
        case error_kind::data_missing: return "Mount its volume. If the data is lost, run";
        case error_kind::foreign_data: return "To replace that data instead, run";
        case error_kind::wal_awaited: return "If that persists, run";
        case error_kind::edit_withheld: return "To leave file_edits off, run";
        case error_kind::rewind_lacks_wal: return "Unless an archive has that WAL, run";
        case error_kind::repair_stopped:
            return "If you have replaced the data yourself, delete repair.json in the state "
                   "directory. Otherwise repeat the repair, or run";
        default: return nullptr;
    }
}

bool awaits_rewind(const standby_step& step) {
    return step.action == step_action::rewind && !rules_out_rewind(step.fault) &&
           step.fault != error_kind::rewind_lacks_wal &&
           (step.hold == step_hold::setting || step.hold == step_hold::old_era);
}

std::string repair_command(const standby_step& step, const advice_facts& f) {
    if (step.hold == step_hold::lost_commits) return "cluster resume --accept-data-loss";
    if (awaits_rewind(step))
        return step.allowed == rejoin_policy::follow ? "node rejoin --allow rewind" : "node rejoin";
    std::string command = "standby clone";
    if (step.hold == step_hold::exhausted) command += " --from " + f.primary;
    if (step.fault == error_kind::repair_stopped || !f.has_room) command += " --discard";
    if (!f.has_room && step.cause == step_cause::past_restore) command += " --accept-data-loss";
    if (f.commits_need_it) command += " --force";
    return command;
}

// The words before the command. Null: no repair is advised.
const char* repair_condition(const standby_step& step, const advice_facts& facts) {
    if (step.fault == error_kind::slots_withheld) return nullptr;
    if (step.hold == step_hold::old_era || step.hold == step_hold::lost_commits)
        return "Copy what you need, then run";
    if (const char* known = awaits_rewind(step) ? nullptr : clone_condition(step.fault))
        return known;
    if (step.hold != step_hold::none) return "Run";
    return facts.offers_last_resort && step.action != step_action::rewind
               ? "Fix the error that PostgreSQL reports. Only if it lies in the data, run"
               : nullptr;
}

}  // namespace

standby_step decide_next_step(const standby_facts& facts) {
    standby_step step = step_by_state(facts);
    if (step.action == step_action::follow && facts.paused_primary == wal_match::awaited)
        step = wait_for(step_cause::unmatched);
    if (facts.has_lost_wal &&
        (step.action == step_action::rewind || step.action == step_action::clone))
        step.hold = step_hold::lost_commits;
    // A rewind resolves the mismatch. Without a primary no repair can be advised.
    const bool resolved =
        step.action == step_action::rewind && facts.fault == error_kind::wal_mismatch;
    if (facts.has_primary && !resolved)
        step.fault = facts.foreign && facts.fault != error_kind::repair_stopped
                         ? error_kind::foreign_data
                         : facts.fault;
    return step;
}

// Half-rewound data is of no use to anybody, so the setting has nothing left to protect.
bool clones_after_failed_rewind(rejoin_policy allowed, bool half_rewound, error_kind cause) {
    return allowed == rejoin_policy::clone || (half_rewound && rules_out_rewind(cause));
}

std::string describe_hold(const standby_step& step, const advice_facts& facts) {
    REPLD_ASSERT(step.hold != step_hold::none);
    const char* why =
        awaits_rewind(step) ? R"(, and "rejoin" is follow;)" : "; it must be re-cloned:";
    if (step.hold == step_hold::confirmation) why = "; put the right one back, or";
    if (step.hold == step_hold::old_era)
        why =
            "; it may hold writes that the cluster lost when a quorum was forced: copy what you "
            "need, then";
    if (step.hold == step_hold::lost_commits)
        why = "; it may hold confirmed commits that the primary lacks: copy what you need, then";
    if (step.hold == step_hold::exhausted)
        why =
            "; the last repair did not help, so it is not repeated: find the cause in PostgreSQL's "
            "log, then";
    const bool by_setting = step.action == step_action::clone && step.hold == step_hold::setting;
    return fmt::format(
        R"({} run "replctl {}"{})", why, repair_command(step, facts),
        by_setting ? R"(, or allow that with "replctl cluster settings rejoin clone")" : "");
}

std::string advised_repair(const standby_step& step, const advice_facts& facts) {
    return repair_condition(step, facts) != nullptr ? repair_command(step, facts) : std::string();
}

std::string advise_repair(const standby_step& step, const advice_facts& facts) {
    if (step.fault == error_kind::slots_withheld)
        return R"(Restore the earlier value, or run "replctl cluster settings file_edits on".)";
    const char* const lead = repair_condition(step, facts);
    if (lead == nullptr && facts.offers_last_resort && step.action == step_action::rewind)
        return fmt::format(
            R"(If you cannot fix that error, run "replctl node rejoin --allow clone" on "{}".)",
            facts.node);
    if (lead == nullptr) return {};
    std::string text =
        fmt::format(R"({} "replctl {}" on "{}".)", lead, repair_command(step, facts), facts.node);
    if (awaits_rewind(step) || step.hold == step_hold::lost_commits)
        return text + " That discards its diverged WAL.";
    if (facts.commits_need_it) text += " Commits lack a synchronous standby meanwhile.";
    if (!facts.has_room)
        text += " There is no room for two copies, so that deletes the old data first.";
    if (!facts.delta_restore.empty())
        text += fmt::format(
            " Given a recent backup, it is faster to overwrite only the files that differ: replctl "
            "standby clone --in-place{} --command \"{}\" (with --tablespace-map for any tablespace "
            "that is not at the primary's path).",
            facts.commits_need_it ? " --force" : "", facts.delta_restore);
    return text;
}

}  // namespace repld
