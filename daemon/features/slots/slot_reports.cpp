#include "features/slots/slot_reports.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>

namespace repld {

using api::copy_state;

namespace {

// The reason, and the remedy.
std::pair<std::string, std::string> explain_copy(copy_state state, const std::string& failure) {
    switch (state) {
        case copy_state::ready: return {};
        case copy_state::unknown:
            return {"the standby has not reported its copies",
                    "Check that repld and PostgreSQL are running there, and that repld is up to "
                    "date."};
        case copy_state::creating:
            return {"the copy is being created",
                    "Check again in a few seconds. If this state persists, look for a long-running "
                    "transaction on the primary."};
        case copy_state::waiting_for_consumer:
            return {"the consumer has not reached the position at which the copy starts",
                    "Start the consumer, or wait until it has caught up."};
        case copy_state::waiting_for_feedback:
            return {"the primary does not yet retain the catalog rows that the copy needs",
                    "Check that the consumer is advancing, that the standby is streaming, and that "
                    "hot_standby_feedback is on in its upstream too."};
        case copy_state::syncing:
            return {"PostgreSQL has not finished synchronizing the slot",
                    "It finishes when the consumer advances. Otherwise see the standby's server "
                    "log."};
        case copy_state::restart_required:
            return {"the standby must be restarted to load the copy",
                    "Until it is, a promotion restarts the standby first."};
        case copy_state::feedback_off: return {"hot_standby_feedback is off", ""};
        case copy_state::wal_level_too_low:
            return {"wal_level is not \"logical\" on the standby",
                    "A change of wal_level takes effect with a restart."};
        case copy_state::no_free_slot:
            return {"max_replication_slots is too low",
                    "Raise it with \"replctl cluster parameter max_replication_slots\"."};
        case copy_state::name_conflict:
            return {
                "the standby has a slot of that name that is in use, or that repld cannot manage",
                "If a consumer uses it there, connect that to the primary. Otherwise drop it with "
                "pg_drop_replication_slot(). If it is a synchronized slot on a cascading standby, "
                "re-clone the standby."};
        case copy_state::failed: return {failure, "See the standby's server log."};
        case copy_state::excluded: return {"the slot is excluded by slot_exclude", ""};
        case copy_state::disabled:
            return {"slot_failover is off", "Run \"replctl cluster settings slot_failover on\"."};
        case copy_state::invalidated:
            return {"PostgreSQL has invalidated the slot on the primary", invalid_slot_hint};
        case copy_state::plugin_missing:
            return {"the standby cannot load the slot's output plugin",
                    "Install the plugin there, and list it in output_plugin_libraries if the "
                    "server has that parameter."};
        case copy_state::over_retention:
            return {"a copy would retain more WAL than slot_retention or the standby's disk allows",
                    "Start the consumer, drop the slot, or add it to slot_exclude."};
        case copy_state::file_edits_off:
            return {
                "PostgreSQL cannot create this copy on a standby, and file_edits is off",
                "A failover would lose the slot. To make the copy once, run \"replctl cluster "
                "settings file_edits on\", follow the next hint, and turn file_edits off again."};
    }
    return {};
}

// The command of the remedy, or the restart that completes it.
std::optional<api::action> action_for(copy_state state) {
    switch (state) {
        case copy_state::feedback_off:
            return api::propose("cluster parameter hot_standby_feedback on");
        case copy_state::wal_level_too_low:
            return api::propose("cluster parameter wal_level logical");
        case copy_state::restart_required: return api::propose("cluster restart --pending");
        case copy_state::no_free_slot:
            return api::propose("cluster restart --pending", "Afterwards");
        default: return std::nullopt;
    }
}

bool resolves_in_switchover(copy_state state) {
    return is_transient(state) || state == copy_state::restart_required;
}

bool blocks_switchover(const unready_slots& group) {
    return group.any_logical && group.copy.state != copy_state::excluded &&
           group.copy.state != copy_state::invalidated;
}

}  // namespace

api::slot_copy describe_copy(std::string node, copy_state state, const std::string& failure) {
    auto [detail, hint] = explain_copy(state, failure);
    return {std::move(node), state, std::move(detail), std::move(hint), action_for(state)};
}

void describe_held_copy(api::slot_copy& copy, const std::string& original) {
    if (!is_transient(copy.state) || copy.state == copy_state::creating) return;
    copy.hint = fmt::format(
        R"(Its consumer is locked out. Check its position, as the warning about slot "{0}" says, )"
        R"(and run "replctl cluster slots --acknowledge {0}".)",
        original);
}

bool is_transient(copy_state state) {
    return state == copy_state::creating || state == copy_state::waiting_for_consumer ||
           state == copy_state::waiting_for_feedback || state == copy_state::syncing;
}

std::string unready_slots::text() const {
    constexpr std::size_t names_max = 10;
    if (names.size() == 1)
        return fmt::format(R"(replication slot "{}" is not ready on "{}": {})", names.front(),
                           copy.node, copy.detail);
    if (names.size() > names_max)
        return fmt::format(R"({} replication slots are not ready on "{}": {})", names.size(),
                           copy.node, copy.detail);
    return fmt::format(R"(replication slots "{}" are not ready on "{}": {})",
                       fmt::join(names, "\", \""), copy.node, copy.detail);
}

std::vector<unready_slots> unready_on(const std::vector<api::slot_status>& slots,
                                      const std::string& node) {
    std::vector<unready_slots> groups;
    for (const api::slot_status& slot : slots) {
        const auto copy = std::ranges::find(slot.standbys, node, &api::slot_copy::node);
        if (copy == slot.standbys.end() || copy->state == copy_state::ready) continue;
        auto group = std::ranges::find_if(groups, [&](const unready_slots& each) {
            return each.copy.state == copy->state && each.copy.hint == copy->hint;
        });
        if (group == groups.end()) group = groups.insert(groups.end(), unready_slots{*copy});
        group->names.push_back(slot.name);
        group->any_logical = group->any_logical || !slot.database.empty();
        group->all_active = group->all_active && slot.active;
    }
    return groups;
}

bool is_worth_waiting(const std::vector<unready_slots>& unready) {
    bool worth = false;
    for (const unready_slots& group : unready) {
        const bool resolves = resolves_in_switchover(group.copy.state);
        if (blocks_switchover(group) && !resolves) return false;
        worth = worth || (resolves && (group.any_logical || group.all_active));
    }
    return worth;
}

std::vector<api::finding> switchover_findings(const std::vector<api::slot_status>& slots,
                                              const std::string& target, bool preview) {
    using verdict = api::finding::verdict;
    std::vector<api::finding> findings;
    for (const unready_slots& group : unready_on(slots, target)) {
        const copy_state state = group.copy.state;
        const bool needs_consumer =
            state == copy_state::waiting_for_consumer || state == copy_state::syncing;
        api::finding found{cause_id::slots, verdict::warning, group.text(), group.copy.hint};
        if (preview && state == copy_state::restart_required) {
            found.hint =
                "The switchover restarts the standby first, while the primary serves. If it is the "
                "only synchronous standby, commits continue without it meanwhile, or wait with "
                "strict.";
        } else if (preview && is_transient(state) && (group.all_active || !needs_consumer)) {
            found.hint = "The switchover waits for that while the primary serves.";
        } else if (blocks_switchover(group)) {
            found.is = verdict::blocked;
            found.hint += " With --force, consumers may have to be resynchronized.";
        }
        findings.push_back(std::move(found));
    }
    if (findings.empty())
        findings.push_back({cause_id::slots, verdict::good,
                            fmt::format("every replication slot is ready on \"{}\"", target)});
    return findings;
}

}  // namespace repld
