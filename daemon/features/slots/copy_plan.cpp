#include "features/slots/copy_plan.hpp"

#include <fnmatch.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <sstream>
#include <utility>

namespace repld {

namespace {

using action_kind = slot_action::kind;
using drop_cause = slot_action::cause;

constexpr std::string_view seed_prefix = "repld_seed_";

bool is_same_kind(const slot_info& a, const slot_info& b) {
    return a.database_oid == b.database_oid && a.plugin == b.plugin && a.two_phase == b.two_phase;
}

class copy_planner {
public:
    explicit copy_planner(const copy_inputs& in) : in_(in), local_(in.local) {
        plan_.record = in.record;
        const auto own = std::ranges::count_if(local_.slots, [](const slot_info& slot) {
            return is_repld_slot(slot.name) && !is_helper_slot(slot.name);
        });
        // The slots for the other members and for a rewind come first.
        free_slots_ = static_cast<std::ptrdiff_t>(local_.max_slots) - std::ssize(local_.slots) -
                      std::max<std::ptrdiff_t>(static_cast<std::ptrdiff_t>(in.data_nodes) - own, 0);
    }

    copy_plan run() {
        update_ownership();
        hand_over_ = can_hand_over() && seed_hand_over();
        for (const slot_info& slot : in_.primary.slots) {
            copy_state& state = plan_.states[slot.name] = plan_slot(slot);
            if (is_managed(slot) && in_.evidence.missing_plugins.contains(slot.plugin))
                state = copy_state::plugin_missing;
        }
        for (const slot_info& slot : local_.slots) {
            plan_leftover(slot);
            if (awaits_worker(slot)) plan_.awaiting_worker[slot.name] = slot.confirmed;
        }
        plan_staged_wal();
        // A copy may be made from a slot that is about to be advanced or dropped.
        std::stable_partition(
            plan_.actions.begin(), plan_.actions.end(),
            [](const slot_action& each) { return each.what == action_kind::copy; });
        if (!in_.streaming)
            std::erase_if(plan_.actions, [](const slot_action& each) {
                return each.what != action_kind::drop || each.why == drop_cause::replaced_by_sync;
            });
        return std::move(plan_);
    }

private:
    [[nodiscard]] bool is_managed(const slot_info& slot) const {
        return in_.enabled && !slot.excluded;
    }
    [[nodiscard]] bool is_synced_natively(const slot_info& slot) const {
        // PostgreSQL only synchronizes from a primary.
        return slot.failover && local_.version >= slot_sync_version && !in_.cascaded;
    }

    // Where nobody has enabled the worker, a job may be calling pg_sync_replication_slots().
    [[nodiscard]] bool awaits_worker(const slot_info& copy) const {
        if (!copy.synced || copy.temporary || !in_.streaming ||
            !(in_.enabled || local_.sync_worker))
            return false;
        const slot_info* original = find_slot(in_.primary.slots, copy.name);
        if (original == nullptr) return !in_.primary.invalid.contains(copy.name);
        return copy.confirmed < original->confirmed && original->confirmed <= local_.wal_end;
    }

    // With a margin, so that a copy that copy_limits has dropped does not come back at once.
    [[nodiscard]] bool is_too_far_behind(const slot_info& slot) const {
        return bytes_between(slot.restart, local_.wal_end) >
               std::min(in_.retention_bytes, in_.free_bytes / 2);
    }

    // A synchronized slot belongs to PostgreSQL. One that a consumer reads on this standby becomes
    // that consumer's only when there is no original to follow.
    void update_ownership() {
        const auto is_gone_or_used = [this](const std::string& name) {
            const slot_info* slot = find_slot(local_.slots, name);
            if (slot == nullptr) return !in_.evidence.staged.contains(name);
            const slot_info* original = find_slot(in_.primary.slots, name);
            const bool has_original =
                original != nullptr && is_managed(*original) && is_same_kind(*original, *slot);
            return slot->synced || (!slot->consumer.empty() &&
                                    (!has_original || plan_.record.made_here.contains(name)));
        };
        // Remembered here, because the next primary will not know them.
        plan_.record.dropped = in_.primary.dropped;
        plan_.record.at_risk = in_.primary.at_risk;
        plan_.record.lost.insert(in_.primary.lost.begin(), in_.primary.lost.end());
        const auto is_known = [this](const std::string& name) {
            return find_slot(in_.primary.slots, name) != nullptr ||
                   in_.primary.dropped.contains(name);
        };
        for (slot_names* owned : {&plan_.record.copies, &plan_.record.left}) {
            for (const std::string& name : *owned)
                if (in_.enabled && !is_known(name) && plan_.record.lost.insert(name).second)
                    plan_.newly_lost.insert(name);
            std::erase_if(*owned, is_gone_or_used);
        }
        std::erase_if(plan_.record.lost, [&](const std::string& name) {
            return !plan_.record.owns(name) || is_known(name);
        });
        // Such a slot gets an original if this node is the primary for a while.
        std::erase_if(plan_.record.made_here, [this](const auto& name) {
            return find_slot(local_.slots, name) == nullptr;
        });
        for (const slot_info& slot : local_.slots)
            if (!slot.synced && !slot.temporary && !slot.name.starts_with("repld_") &&
                !plan_.record.owns(slot.name) && !is_known(slot.name))
                plan_.record.made_here.insert(slot.name);
        plan_.record.expected = expected_slots(in_.primary);
        plan_.record.logical = in_.primary.invalid_logical;
        for (const slot_info& slot : in_.primary.slots)
            if (slot.is_logical() && !slot.excluded) plan_.record.logical.insert(slot.name);
    }

    // One slot that is not synchronized stops the sync worker for all (synchronize_one_slot() in
    // slotsync.c). So they are dropped together, when every consumer has moved to the primary.
    [[nodiscard]] bool can_hand_over() const {
        return local_.feedback && std::ranges::all_of(in_.primary.slots, [this](const auto& slot) {
                   const slot_info* copy = find_slot(local_.slots, slot.name);
                   if (!is_synced_natively(slot) || copy == nullptr || copy->synced) return true;
                   return copy->consumer.empty() && slot.confirmed >= copy->confirmed &&
                          (slot.active || slot.confirmed > in_.fork);
               });
    }

    // True if each copy to be handed over has a seed that can stand in for it. A missing seed is
    // copied from the slowest copy of its database.
    bool seed_hand_over() {
        std::map<std::string, const slot_info*> slowest;
        std::map<std::string, lsn> needed;
        for (const slot_info& slot : in_.primary.slots) {
            const slot_info* copy = find_slot(local_.slots, slot.name);
            if (!is_managed(slot) || !is_synced_natively(slot) || copy == nullptr || copy->synced ||
                copy->invalid || !copy->consumer.empty() || !plan_.record.owns(slot.name) ||
                !is_same_kind(slot, *copy))
                continue;
            const slot_info*& source = slowest.try_emplace(seed_name(slot), copy).first->second;
            if (copy->confirmed < source->confirmed) source = copy;
            lsn& position = needed.try_emplace(seed_name(slot), slot.confirmed).first->second;
            position = std::min(position, slot.confirmed);
        }
        bool seeded = true;
        for (const auto& [name, source] : slowest) {
            const slot_info* seed = find_slot(local_.slots, name);
            const bool is_ahead = seed != nullptr && seed->confirmed > needed.at(name);
            if (seed == nullptr || seed->invalid || !seed->confirmed.valid() || is_ahead)
                seeded = false;
            if (seed == nullptr && !take_free_slot()) continue;
            seeds_[name] = needed.at(name);
            if (seed == nullptr)
                plan_.actions.push_back({.what = action_kind::copy,
                                         .slot = name,
                                         .database = source->database,
                                         .source = source->name,
                                         .plugin = "pgoutput"});
            else if (is_ahead && !seed->invalid)
                drop(*seed);
        }
        return seeded;
    }

    void drop(const slot_info& slot, drop_cause why = drop_cause::routine) {
        if (!slot.active) plan_.actions.push_back({.slot = slot.name, .why = why});
    }
    void advance(const slot_info& slot, lsn to) {
        if (!slot.active)
            plan_.actions.push_back({.what = action_kind::advance,
                                     .slot = slot.name,
                                     .database = slot.database,
                                     .to = to});
    }
    bool take_free_slot() { return free_slots_-- > 0; }
    void adopt(const std::string& name) {
        plan_.record.left.erase(name);
        plan_.record.copies.insert(name);
    }

    copy_state plan_slot(const slot_info& slot) {
        const slot_info* copy = find_slot(local_.slots, slot.name);
        const bool synced = copy != nullptr && copy->synced;
        const bool usable = synced && !copy->temporary && !copy->invalid && !in_.cascaded;
        if (!is_managed(slot)) {
            if (usable && local_.sync_worker && local_.feedback) return copy_state::ready;
            return slot.excluded ? copy_state::excluded : copy_state::disabled;
        }
        if (slot.is_logical() && !local_.logical_wal) return copy_state::wal_level_too_low;
        // Only the sync worker can move or drop such a slot.
        if (synced && in_.cascaded) return copy_state::name_conflict;
        if (synced || is_synced_natively(slot)) {
            plan_.wants_sync_worker = local_.feedback;
            if (!local_.feedback && (copy == nullptr || synced)) return copy_state::feedback_off;
            if (usable && slot.failover)
                return has_mappings(in_.primary, local_, slot, *copy)
                           ? copy_state::ready
                           : copy_state::waiting_for_consumer;
            if (copy == nullptr || synced) return await_sync_worker(slot);
        }
        if (copy != nullptr) return plan_existing(slot, *copy);
        if (is_too_far_behind(slot)) return copy_state::over_retention;
        if (!slot.is_logical()) return create_physical(slot);
        // pg_copy_logical_replication_slot() does not copy two_phase.
        if (local_.version < standby_decoding_version || slot.two_phase) return stage(slot);
        return create_logical(slot);
    }

    copy_state plan_existing(const slot_info& slot, const slot_info& copy) {
        // No consumer can read a logical slot on such a standby, so it was put there as a copy.
        const bool is_copy = copy.is_logical() && local_.version < standby_decoding_version &&
                             is_same_kind(slot, copy);
        if (!plan_.record.owns(slot.name) && !is_copy)
            return !slot.is_logical() && !copy.is_logical() && has_wal_for(slot, copy)
                       ? copy_state::ready
                       : copy_state::name_conflict;
        adopt(slot.name);
        if (copy.invalid || !copy.restart.valid() || !is_same_kind(slot, copy)) {
            drop(copy);
            return copy_state::creating;
        }
        const bool in_use = !copy.consumer.empty();
        if (in_use && copy.position() < std::min(slot.position(), local_.wal_end))
            plan_.overtaken.insert(slot.name);
        if (!slot.is_logical()) return follow_physical(slot, copy);
        if (in_use && !plan_.overtaken.contains(slot.name)) plan_.current.insert(slot.name);
        if (in_use) return copy_state::name_conflict;
        if (!is_synced_natively(slot) || !hand_over_) return follow_logical(slot, copy);
        drop(copy, drop_cause::replaced_by_sync);
        return copy_state::syncing;
    }

    // WAL is removed in whole segments.
    [[nodiscard]] bool keeps_segment_of(lsn kept_from, lsn needed) const {
        return kept_from.valid() && local_.wal_segment_size != 0 &&
               kept_from.value / local_.wal_segment_size <= needed.value / local_.wal_segment_size;
    }
    [[nodiscard]] bool has_wal_for(const slot_info& slot, const slot_info& copy) const {
        return !copy.invalid &&
               (!slot.restart.valid() || keeps_segment_of(copy.restart, slot.restart));
    }

    copy_state create_physical(const slot_info& slot) {
        if (!take_free_slot()) return copy_state::no_free_slot;
        adopt(slot.name);
        plan_.actions.push_back({.what = action_kind::create_physical, .slot = slot.name});
        return copy_state::creating;
    }

    copy_state follow_physical(const slot_info& slot, const slot_info& copy) {
        // A slot that has never been used reserves no WAL. Its consumer will start at the beginning
        // of the primary's current segment, which is not before this server's.
        const lsn to =
            slot.restart.valid() ? std::min(slot.restart, local_.wal_end) : local_.wal_end;
        if (to > copy.restart) advance(copy, to);
        return has_wal_for(slot, copy) ? copy_state::ready : copy_state::waiting_for_consumer;
    }

    copy_state follow_logical(const slot_info& slot, const slot_info& copy) {
        // PostgreSQL 16 invalidates a slot that loses WAL or catalog rows. Before that, both have
        // to be established here.
        const bool self_checking = local_.version >= standby_decoding_version;
        const bool readable = in_.evidence.readable.contains(slot.name);
        // The primary's slot has protected the rows so far, and the feedback does from now on.
        const bool held = local_.feedback && xid_at_most(in_.primary.held_xmin, copy.catalog_xmin);
        const bool complete = self_checking || in_.evidence.guarded.contains(slot.name) ||
                              xid_at_most(slot.catalog_xmin, copy.catalog_xmin);
        if (held && complete) plan_.guarded.insert(slot.name);

        // restart_lsn and catalog_xmin move one step behind the confirmed position, so it takes a
        // second call to catch up with the primary.
        const lsn to = std::max(std::min(slot.confirmed, local_.wal_end), copy.confirmed);
        const bool trails =
            copy.restart < slot.restart || !xid_at_most(slot.catalog_xmin, copy.catalog_xmin);
        if (to <= local_.wal_end && (to > copy.confirmed || trails || !readable)) advance(copy, to);
        if (to == copy.confirmed) plan_.current.insert(slot.name);

        // Up to the fork the consumer may have confirmed more to an earlier primary than this one
        // knows. Beyond it, the slot has gone back and this copy would skip changes.
        if (copy.confirmed > std::max(slot.confirmed, in_.fork) ||
            !has_mappings(in_.primary, local_, slot, copy))
            return copy_state::waiting_for_consumer;
        if (!local_.feedback) return copy_state::feedback_off;
        if (!readable) return copy_state::creating;
        return held && complete ? copy_state::ready : copy_state::waiting_for_feedback;
    }

    // A slot that is created on a standby starts at the present, and would skip what the consumer
    // has not read yet. So it gets a private name, and is copied once the consumer has passed it.
    copy_state create_logical(const slot_info& slot) {
        const slot_info* source = find_source(local_, plan_.record, slot);
        if (source == nullptr) return request_seed(slot);
        if (is_helper_slot(source->name)) keep_seed(slot);
        if (!take_free_slot()) return copy_state::no_free_slot;
        adopt(slot.name);
        plan_.actions.push_back({.what = action_kind::copy,
                                 .slot = slot.name,
                                 .database = slot.database,
                                 .source = source->name,
                                 .plugin = slot.plugin});
        return copy_state::creating;
    }

    // The seed stands in for the slot if this server is promoted before the worker has finished.
    copy_state await_sync_worker(const slot_info& slot) {
        if (find_slot(local_.slots, slot.name) == nullptr && !take_free_slot())
            return copy_state::no_free_slot;
        plan_.wants_snapshot = plan_.wants_snapshot || slot.active;
        if (is_too_far_behind(slot)) return copy_state::over_retention;
        const bool behind_seed = request_seed(slot) == copy_state::waiting_for_consumer;
        return behind_seed ? copy_state::waiting_for_consumer : copy_state::syncing;
    }

    copy_state request_seed(const slot_info& slot) {
        const std::string name = seed_name(slot);
        const slot_info* seed = find_slot(local_.slots, name);
        if (seed == nullptr && !seeds_.contains(name)) {
            if (!take_free_slot()) return copy_state::no_free_slot;
            plan_.actions.push_back(
                {.what = action_kind::create_seed, .slot = name, .database = slot.database});
        }
        keep_seed(slot);
        if (seed != nullptr && seed->confirmed.valid())
            return seed->confirmed > slot.confirmed ? copy_state::waiting_for_consumer
                                                    : copy_state::creating;
        plan_.wants_snapshot = true;
        return copy_state::creating;
    }

    void keep_seed(const slot_info& slot) {
        lsn& slowest = seeds_.try_emplace(seed_name(slot), slot.confirmed).first->second;
        slowest = std::min(slowest, slot.confirmed);
    }

    copy_state stage(const slot_info& slot) {
        if (!in_.file_edits) return copy_state::file_edits_off;
        const slot_info* keeper = find_slot(local_.slots, staged_wal_slot);
        if (keeper == nullptr && !staged_from_.valid()) {
            if (!take_free_slot()) return copy_state::no_free_slot;
            plan_.actions.push_back(
                {.what = action_kind::create_physical, .slot = staged_wal_slot});
        }
        const auto files = in_.evidence.staged.find(slot.name);
        const bool has_files = files != in_.evidence.staged.end();
        const lsn needed = has_files ? std::min(files->second, slot.restart) : slot.restart;
        staged_from_ = staged_from_.valid() ? std::min(staged_from_, needed) : needed;
        if (!take_free_slot()) return copy_state::no_free_slot;
        plan_.from_files.insert(slot.name);
        if (has_files) adopt(slot.name);
        if (keeper == nullptr || keeper->invalid) return copy_state::creating;
        if (!keeps_segment_of(keeper->restart, needed)) return copy_state::waiting_for_consumer;
        if (!has_files) return copy_state::creating;
        return local_.feedback ? copy_state::restart_required : copy_state::feedback_off;
    }

    void plan_staged_wal() {
        const slot_info* keeper = find_slot(local_.slots, staged_wal_slot);
        if (keeper == nullptr) return;
        if (!staged_from_.valid() || keeper->invalid) return drop(*keeper);
        const lsn to = std::min(staged_from_, local_.wal_end);
        if (to > keeper->restart) advance(*keeper, to);
    }

    void plan_seed(const slot_info& seed) {
        const auto wanted = seeds_.find(seed.name);
        if (wanted == seeds_.end() || seed.invalid) return drop(seed);
        const lsn to = std::min(wanted->second, local_.wal_end);
        if (seed.confirmed.valid() && to > seed.confirmed)
            advance(seed, to);
        else
            plan_.current.insert(seed.name);
    }

    // It kept the position of a consumer that the primary has admitted again.
    [[nodiscard]] bool is_released_hold(const slot_info& held) const {
        return std::ranges::any_of(in_.primary.slots, [&](const slot_info& slot) {
            return held_name(slot.name) == held.name && slot.is_logical() &&
                   is_same_kind(slot, held) && !in_.primary.at_risk.contains(slot.name);
        });
    }

    void plan_leftover(const slot_info& slot) {
        if (slot.name.starts_with(seed_prefix)) return plan_seed(slot);
        // Nothing else can advance or drop such a slot, so repld's worker outlasts slot_failover.
        // A node that leaves has no primary.
        if (slot.synced &&
            (in_.enabled || (in_.record.sets_parameters && in_.primary.primary != 0))) {
            plan_.manages_sync_worker = true;
            plan_.wants_sync_worker = local_.feedback && !in_.cascaded;
        }
        if (slot.synced) plan_.synced.insert(slot.name);
        if (slot.synced || !plan_.record.owns(slot.name)) return;
        const slot_info* original = find_slot(in_.primary.slots, slot.name);
        if (original != nullptr && is_managed(*original)) return;
        // The placeholder of a lost slot. The next promotion makes it again.
        if (original == nullptr && !slot.is_logical() && !slot.restart.valid() &&
            in_.primary.at_risk.contains(slot.name))
            return drop(slot);
        const bool managed = in_.enabled && original == nullptr;
        // If the primary has lost the slot, this one is the consumer's only way back.
        const bool last_instance =
            managed && plan_.record.lost.contains(slot.name) && !is_released_hold(slot);
        if (managed && !last_instance) return drop(slot, drop_cause::not_on_primary);
        if (!last_instance && !plan_.record.left.contains(slot.name)) return drop(slot);
        if (last_instance && bytes_between(slot.restart, local_.wal_end) > in_.retention_bytes)
            return drop(slot, drop_cause::over_retention);
        plan_.orphans.insert(slot.name);
    }

    const copy_inputs& in_;
    const server_slots& local_;
    copy_plan plan_;
    std::ptrdiff_t free_slots_ = 0;
    bool hand_over_ = false;
    std::map<std::string, lsn>
        seeds_;  // that are needed, with the position of the slowest consumer
    lsn staged_from_{};
};

}  // namespace

// The copy of an invalidated slot may be its consumer's only way back. A copy beyond the report's
// WAL is of a newer slot with the same name.
bool is_obsolete_synced_copy(const slot_info& copy, const api::sync_slots_request& report) {
    return copy.synced && report.dropped.contains(copy.name) &&
           !report.invalid.contains(copy.name) && find_slot(report.slots, copy.name) == nullptr &&
           copy.position() <= report.wal_end.end;
}

std::string held_name(const std::string& slot) {
    constexpr std::size_t stem_max = 58;  // a name has up to 63 bytes
    return slot.substr(0, stem_max) + "_held";
}

copy_plan plan_copies(const copy_inputs& in) {
    return copy_planner(in).run();
}

bool has_mappings(const api::sync_slots_request& primary, const server_slots& local,
                  const slot_info& slot, const slot_info& copy) {
    const lsn needed_from = std::max(slot.restart, copy.restart);
    return std::ranges::all_of(primary.mappings, [&](const auto& rewrite) {
        const lsn at = parse_lsn(rewrite.first).value_or(lsn{});
        const auto here = local.mappings.find(rewrite.first);
        return at < needed_from || at >= local.wal_end ||
               (here == local.mappings.end() ? 0 : here->second) >= rewrite.second;
    });
}

// Only within one database: a recovery conflict does not invalidate the slots of the others.
const slot_info* find_source(const server_slots& local, const slot_record& record,
                             const slot_info& wanted) {
    const slot_info* best = nullptr;
    for (const slot_info& slot : local.slots) {
        const bool ours = record.copies.contains(slot.name) || is_helper_slot(slot.name);
        if (!ours || slot.database_oid != wanted.database_oid || slot.invalid || slot.synced ||
            !slot.consumer.empty() || !slot.confirmed.valid() || slot.confirmed > wanted.confirmed)
            continue;
        if (best == nullptr || is_helper_slot(slot.name)) best = &slot;
    }
    return best;
}

const slot_info* find_slot(const std::vector<slot_info>& slots, std::string_view name) {
    const auto found = std::ranges::find(slots, name, &slot_info::name);
    return found == slots.end() ? nullptr : &*found;
}

slot_names expected_slots(const api::sync_slots_request& report) {
    slot_names names;
    for (const slot_info& slot : report.slots)
        if (!slot.excluded) names.insert(slot.name);
    return names;
}

std::string seed_name(const slot_info& slot) {
    return fmt::format("{}{}", seed_prefix, slot.database_oid);
}

bool is_helper_slot(std::string_view name) {
    return name == staged_wal_slot || name.starts_with(seed_prefix);
}

bool is_excluded(std::string_view patterns, const std::string& name) {
    if (patterns.empty()) return false;
    std::istringstream list{std::string(patterns)};
    for (std::string pattern; std::getline(list, pattern, ',');)
        if (::fnmatch(pattern.c_str(), name.c_str(), 0) == 0) return true;
    return false;
}

bool xid_at_most(std::uint32_t xid, std::uint32_t limit) {
    return xid != 0 && limit != 0 && static_cast<std::int32_t>(xid - limit) <= 0;
}

}  // namespace repld
