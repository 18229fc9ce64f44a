#include "node/damage_record.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/utf8.hpp"

namespace repld {
namespace {

auto damage_key(const api::damage_entry& entry) {
    return std::tie(entry.kind, entry.subject);
}

// Of two concurrent changes, one that reports damage wins. The text only breaks the tie.
auto damage_rank(api::damage_entry entry) {
    entry.acknowledged = 0;
    return std::tuple(entry.revision, !entry.repaired, api::encode(entry).dump());
}

}  // namespace

std::shared_ptr<damage_record> make_damage_record() {
    return std::make_shared<damage_record>();
}

const api::damage_entry* damage_record::find(api::damage_kind kind,
                                             const std::string& subject) const {
    const auto found =
        std::ranges::find(entries_, std::tie(std::as_const(kind), subject), damage_key);
    return found == entries_.end() ? nullptr : &*found;
}

void damage_record::put(api::damage_entry entry) {
    const auto at = std::ranges::lower_bound(entries_, damage_key(entry), {}, damage_key);
    if (at != entries_.end() && damage_key(*at) == damage_key(entry))
        *at = std::move(entry);
    else
        entries_.insert(at, std::move(entry));
}

// FNV-1a.
void damage_record::update_digest() {
    digest_ = 0;
    if (entries_.empty()) return;
    digest_ = 2166136261U;
    for (const char byte : api::encode(entries_).dump())
        digest_ = (digest_ ^ static_cast<unsigned char>(byte)) * 16777619U;
}

void damage_record::raise(api::damage_entry entry) {
    // JSON cannot carry anything else.
    entry.text = valid_utf8(entry.text);
    entry.hint = valid_utf8(entry.hint);
    const api::damage_entry* const old = find(entry.kind, entry.subject);
    entry.revision = old != nullptr ? old->revision : 0;
    entry.acknowledged = old != nullptr ? old->acknowledged : 0;
    if (old != nullptr && *old == entry) return;
    ++entry.revision;
    put(std::move(entry));
    update_digest();
}

void damage_record::repair(api::damage_kind kind, const std::string& subject) {
    if (const api::damage_entry* const old = find(kind, subject))
        raise({.kind = kind, .subject = subject, .timeline = old->timeline, .repaired = true});
}

void damage_record::acknowledge(api::damage_kind kind, const std::string& subject) {
    const api::damage_entry* const old = find(kind, subject);
    if (old == nullptr) return;
    api::damage_entry entry = *old;
    entry.acknowledged = entry.revision;
    put(std::move(entry));
    update_digest();
}

void damage_record::merge(const std::vector<api::damage_entry>& others) {
    for (api::damage_entry entry : others) {
        if (entry.kind == api::damage_kind::other) continue;
        if (const api::damage_entry* const own = find(entry.kind, entry.subject)) {
            const std::uint64_t acknowledged = std::max(own->acknowledged, entry.acknowledged);
            if (damage_rank(*own) > damage_rank(entry)) entry = *own;
            entry.acknowledged = acknowledged;
        }
        put(std::move(entry));
    }
    update_digest();
}

void damage_record::load(const std::vector<api::damage_entry>& stored) {
    const std::vector<api::damage_entry> early = std::exchange(entries_, {});
    merge(stored);
    saved_ = digest_;
    loaded_ = true;
    for (const api::damage_entry& entry : early) raise(entry);
}

void damage_record::forget(const std::function<bool(const api::damage_entry&)>& is_obsolete) {
    std::vector<api::damage_entry> kept;  // the predicate may look at the record
    for (const api::damage_entry& entry : entries_)
        if (!is_obsolete(entry)) kept.push_back(entry);
    entries_ = std::move(kept);
    update_digest();
}

std::vector<api::damage_entry> damage_record::unrepaired(api::damage_kind kind) const {
    std::vector<api::damage_entry> found;
    for (const api::damage_entry& entry : entries_)
        if (entry.kind == kind && !entry.repaired) found.push_back(entry);
    return found;
}

std::vector<api::damage_entry> open_archive_damage(const damage_record& record,
                                                   const cluster_state& state) {
    // No backup from before a major upgrade restores the present data.
    const timeline_id since =
        std::max(state.settings.gap_acknowledged, state.upgraded ? state.upgraded->since : 0);
    std::vector<api::damage_entry> open;
    for (const auto kind : {api::damage_kind::archive_hole, api::damage_kind::archive_left})
        for (api::damage_entry& entry : record.unrepaired(kind))
            if (entry.timeline >= since) open.push_back(std::move(entry));
    return open;
}

task<bool> await_saved(node_services node, duration limit) {
    node.cluster.changes.notify();  // starts the job that saves it
    const auto is_saved = [&record = node.events.damage] { return record.is_saved(); };
    co_return co_await node.cluster.changes.until(is_saved, platform::boot_now() + limit);
}

}  // namespace repld
