#include "features/slots/slot_outcome.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>

namespace repld {

namespace {

using outcome_kind = slot_outcome::kind;

// A primary sends only WAL that it has written, and with synchronized_standby_slots a failover slot
// gets only what the named standbys have flushed. Synchronous commit alone proves nothing: a
// walsender does not wait for it.
bool consumer_is_behind(const slot_info& slot, const api::sync_slots_request& report,
                        const promotion_facts& facts) {
    if (report.wal_end.timeline != facts.fork.timeline) return false;
    if (facts.former && facts.former->wal_end.timeline == facts.fork.timeline &&
        facts.former->wal_end.end <= facts.fork.end)
        return true;
    return slot.failover && facts.synchronized && report.wal_end.end <= facts.fork.end;
}

bool copy_is_verified(const slot_info& copy, bool ours, const promotion_facts& facts) {
    const auto known = facts.states.find(copy.name);
    const copy_state state = known == facts.states.end() ? copy_state::unknown : known->second;
    if (state == copy_state::waiting_for_consumer || state == copy_state::plugin_missing)
        return false;
    if (!copy.is_logical() && facts.ends_at_boundary) return false;
    if (!copy.is_logical() && facts.unserved_before.valid() &&
        copy.restart <= facts.unserved_before)
        return false;
    if (state == copy_state::ready || copy.synced) return true;
    // A consumer on the standby may have moved it past changes that the primary never sent.
    if (state == copy_state::name_conflict) return false;
    if (!ours || !copy.is_logical() || !facts.readable.contains(copy.name)) return false;
    if (facts.version >= standby_decoding_version) return true;
    // The former primary's slot has protected the catalog rows to the end.
    return facts.former && facts.former->catalog_xmin.contains(copy.name) &&
           xid_at_most(facts.former->catalog_xmin.at(copy.name), copy.catalog_xmin);
}

std::string outcome_text(const slot_outcome& outcome) {
    switch (outcome.is) {
        case outcome_kind::intact: return "intact";
        case outcome_kind::ahead:
            return outcome.drop ? fmt::format(
                                      "consumer ahead by {} bytes (the slot would skip changes "
                                      "and is dropped; resynchronize the consumer)",
                                      outcome.ahead_bytes)
                                : fmt::format(
                                      "consumer ahead by {} bytes (it has WAL that the new primary "
                                      "does not have)",
                                      outcome.ahead_bytes);
        case outcome_kind::unknown_position:
            return "unknown (the consumer may have received changes that the new primary does not "
                   "have, and then skips others; see \"replctl cluster show\")";
        case outcome_kind::unverified:
            return "unknown (the slot may lack WAL, catalog rows or its plugin; check the "
                   "consumer)";
        case outcome_kind::absent: return "unknown (the consumer has not resumed; check its log)";
        case outcome_kind::lost:
            return "lost (the new primary had no usable copy; create the slot again and "
                   "resynchronize the consumer)";
    }
    return {};
}

}  // namespace

slot_outcome judge_slot(const std::string& name, const slot_info* copy, bool ours,
                        const promotion_facts& facts) {
    if (copy == nullptr || copy->invalid || copy->temporary)
        return {name, outcome_kind::lost, 0, copy != nullptr && ours};
    const slot_info* slot = facts.report ? find_slot(facts.report->slots, name) : nullptr;
    if (!facts.report || slot == nullptr)
        return {name, outcome_kind::unverified, 0, false, copy->is_logical()};
    // A logical consumer would ask to start at its own position, and never see what the new primary
    // commits before that. A physical one gets an error instead.
    if (slot->position() > facts.fork.end)
        return {name, outcome_kind::ahead, slot->position().value - facts.fork.end.value,
                ours && copy->is_logical(), copy->is_logical()};
    // The slot on this node would skip what the consumer has not read yet.
    if (const auto state = facts.states.find(name);
        copy->is_logical() && copy->confirmed > slot->confirmed && state != facts.states.end() &&
        (state->second == copy_state::name_conflict ||
         state->second == copy_state::waiting_for_consumer))
        return {name, outcome_kind::unverified, 0, false, true, copy->confirmed, slot->failover};
    const bool behind = consumer_is_behind(*slot, *facts.report, facts);
    const outcome_kind if_verified = behind ? outcome_kind::intact : outcome_kind::unknown_position;
    return {name,
            copy_is_verified(*copy, ours, facts) ? if_verified : outcome_kind::unverified,
            0,
            false,
            !behind && copy->is_logical(),
            lsn{},
            slot->failover};
}

note failover_event(const std::vector<slot_outcome>& outcomes) {
    note summary{severity::notice, "slot_failover", ""};
    std::map<std::string, std::vector<std::string>> groups;
    for (const slot_outcome& outcome : outcomes) {
        const std::string text = outcome_text(outcome);
        groups[text].push_back(fmt::format("\"{}\"", outcome.slot));
        summary.evidence.emplace_back(outcome.slot, text.substr(0, text.find(" (")));
        if (outcome.is == outcome_kind::lost || outcome.is == outcome_kind::ahead)
            summary.level = severity::error;
        else if (outcome.is != outcome_kind::intact && summary.level != severity::error)
            summary.level = severity::warning;
    }
    std::vector<std::string> parts;
    parts.reserve(groups.size());
    for (const auto& [text, slots] : groups)
        parts.push_back(fmt::format("{}: {}", fmt::join(slots, ", "), text));
    summary.text = fmt::format("replication slots after the promotion: {}", fmt::join(parts, "; "));
    return summary;
}

}  // namespace repld
