#include "operations/restore/journal.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "api/stored.hpp"

namespace repld {

namespace {

// operation::phase, under its names in the file.
enum class restore_step { beside, replacing, serving, following };
constexpr auto wire_names(restore_step) {
    return std::array{"beside", "replacing", "serving", "following"};
}

struct stored_restore_link {
    linked_dir dir{};
    std::string part{};  // the only one of old_parts and new_parts

    void fields(auto& field) {
        field.required("label", dir.label);
        field.required("name", dir.name);
        field.required("link", dir.link);
        field.required("folder", dir.target);
        field.required("part", part);
        field.required("old", dir.old);
        field.required("fresh", dir.staged);
    }
};

struct stored_restore {
    restore_journal journal{};
    restore_step step{};
    json target{};
    std::vector<stored_restore_link> linked{};
    int version = 1;

    void fields(auto& field) {
        field("version", version);
        field.required("step", step);
        field.required("target", target);
        field.required("place", journal.place);
        field.required("port", journal.port);
        field.required("backup", journal.backup);
        field.required("by", journal.by);
        field.required("ready", journal.ready);
        field.required("old_data", journal.old_data);
        field.required("newest", journal.newest);
        field.required("timeline", journal.timeline);
        // Journals of earlier releases lack these.
        field("bad_pages", journal.bad_pages);
        field("reached_timeline", journal.reached_timeline);
        field("last_commit", journal.last_commit);
        field("cluster", journal.cluster);
        field("pause", journal.pause);
        field("work", journal.work);
        field("inspected", journal.inspected);
        field.if_set("archive_grew", journal.archive_grew);
        field.if_set("incomplete", journal.incomplete);
        field.if_set("linked", linked);
    }
};

}  // namespace

std::string encode(const restore_journal& journal) {
    stored_restore stored{journal, static_cast<restore_step>(journal.at)};
    stored.target = encode(journal.target);
    for (const linked_dir& dir : journal.linked)
        stored.linked.push_back({dir, dir.old_parts.empty() ? "" : dir.old_parts.front().string()});
    return api::encode(stored).dump() + "\n";
}

result<restore_journal> decode_restore_journal(std::string_view text) {
    constexpr const char* failure = "could not parse the restore journal";
    auto stored = api::decode_stored<stored_restore>(text, failure);
    if (!stored) return stored.error();
    auto target = decode_target(stored->target);
    if (!target) return error{errc::corrupt, failure, target.error().message};
    restore_journal journal = std::move(stored->journal);
    journal.at = static_cast<operation::phase>(stored->step);
    journal.target = std::move(*target);
    for (auto& [dir, part] : stored->linked) {
        if (!part.empty()) dir.old_parts = dir.new_parts = {part};
        journal.linked.push_back(std::move(dir));
    }
    return journal;
}

bool is_midway(operation::phase at) {
    return at == operation::phase::replacing || at == operation::phase::serving;
}

result<void> check_may_remove(operation::phase at, bool in_use, bool another_leads) {
    if (in_use)
        return error{errc::refused, "a restore of the cluster is in progress", "",
                     "See \"replctl cluster show\"."};
    if (another_leads || !is_midway(at)) return {};
    return error{errc::refused, "the restored data is being swapped into place", "",
                 "Run \"replctl cluster restore --finish\" to complete the restore."};
}

bool is_overtaken(const restore_journal& journal, const cluster_state& known) {
    if (known.last_timeline() <= journal.newest) return false;
    // An election may have given out the same number.
    return std::none_of(known.timelines.begin(), known.timelines.end(), [&](const auto& e) {
        return e.restored && e.timeline == journal.timeline;
    });
}

bool is_paused_for(const restore_journal& journal, const cluster_state& known) {
    return known.paused &&
           (journal.pause.empty() || known.paused->is_for(journal.work, journal.pause));
}

bool needs_its_pause(const restore_journal& journal, nonce work) {
    return journal.work == work && is_midway(journal.at);
}

finish_right right_to_finish(const finish_view& v) {
    // The restored data is in service; only the standbys are left.
    if (v.at == operation::phase::finishing) return finish_right::granted;
    if (v.leads && v.confirmed) return finish_right::granted;
    return v.another_leads ? finish_right::another_leads : finish_right::nobody_leads;
}

}  // namespace repld
