#include "operations/restore/restore_note.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

namespace repld {

namespace {

constexpr std::array step_words{"beside", "replacing", "serving", "following"};

// Notes of earlier versions have none.
std::vector<linked_folder> linked_in(const nlohmann::json& body) {
    std::vector<linked_folder> found;
    if (!body.contains("linked")) return found;
    for (const nlohmann::json& each : body["linked"]) {
        linked_folder f;
        f.label = each.at("label").get<std::string>();
        f.name = each.at("name").get<std::string>();
        f.link = each.at("link").get<std::string>();
        f.folder = each.at("folder").get<std::string>();
        f.part = each.at("part").get<std::string>();
        f.old = each.at("old").get<std::string>();
        f.fresh = each.at("fresh").get<std::string>();
        found.push_back(std::move(f));
    }
    return found;
}

}  // namespace

std::string encode(const restore_note& note) {
    nlohmann::json body{{"version", 1},
                        {"place", note.place.string()},
                        {"port", note.port},
                        {"backup", note.backup},
                        {"bad_pages", note.bad_pages},
                        {"by", note.by},
                        {"target", encode(note.target)},
                        {"ready", note.ready},
                        {"reached_timeline", note.reached_timeline},
                        {"last_commit", note.last_commit},
                        {"step", step_words.at(static_cast<std::size_t>(note.at))},
                        {"old_data", note.old_data.string()},
                        {"newest", note.newest},
                        {"cluster", note.cluster},
                        {"pause", note.pause},
                        {"work", note.work},
                        {"inspected", note.inspected},
                        {"timeline", note.timeline}};
    for (const linked_folder& f : note.linked)
        body["linked"].push_back({{"label", f.label},
                                  {"name", f.name.string()},
                                  {"link", f.link.string()},
                                  {"folder", f.folder.string()},
                                  {"part", f.part.string()},
                                  {"old", f.old.string()},
                                  {"fresh", f.fresh.string()}});
    return body.dump() + "\n";
}

result<restore_note> decode_restore_note(std::string_view text) {
    std::string wrong;
    try {
        const auto body = nlohmann::json::parse(text);
        restore_note note;
        note.place = body.at("place").get<std::string>();
        note.port = body.at("port").get<int>();
        note.backup = body.at("backup").get<std::string>();
        note.bad_pages = body.value("bad_pages", false);
        note.by = body.at("by").get<std::string>();
        note.ready = body.at("ready").get<bool>();
        note.old_data = body.at("old_data").get<std::string>();
        note.reached_timeline = body.value("reached_timeline", timeline_id{0});
        note.last_commit = body.value("last_commit", std::string());
        note.linked = linked_in(body);
        note.cluster = body.value("cluster", std::string());
        note.pause = body.value("pause", std::string());
        note.work = body.value("work", nonce{0});
        note.inspected = body.value("inspected", false);
        note.newest = body.at("newest").get<timeline_id>();
        note.timeline = body.at("timeline").get<timeline_id>();
        const auto step = body.at("step").get<std::string>();
        const auto* const known = std::find(step_words.begin(), step_words.end(), step);
        if (known == step_words.end())
            return error{errc::corrupt, "the note of restored data has a step \"" + step + "\""};
        note.at = static_cast<restore_note::step>(known - step_words.begin());
        auto target = decode_target(body.at("target"));
        if (target) {
            note.target = std::move(*target);
            return note;
        }
        wrong = target.error().message;
    } catch (const nlohmann::json::exception& e) {
        wrong = e.what();
    }
    return error{errc::corrupt, "the note of restored data cannot be read", wrong};
}

result<void> may_end(restore_note::step at, bool under_way, bool another_leads) {
    if (under_way)
        return error{errc::refused, "a restore of the cluster is under way", "",
                     "See \"replctl cluster show\"."};
    if (another_leads || at == restore_note::step::beside || at == restore_note::step::following)
        return {};
    return error{errc::refused, "these data are being put in the place of the cluster's", "",
                 "\"replctl cluster restore --finish\" brings that to its end."};
}

bool is_overtaken(const restore_note& note, const cluster_state& known) {
    if (known.last_timeline() <= note.newest) return false;
    // An election may have given out the same number.
    return std::none_of(known.timelines.begin(), known.timelines.end(),
                        [&](const auto& e) { return e.restored && e.timeline == note.timeline; });
}

bool is_paused_for(const restore_note& note, const cluster_state& known) {
    return known.paused && (note.pause.empty() || known.paused->is_for(note.work, note.pause));
}

bool needs_its_pause(const restore_note& note, nonce work) {
    using step = restore_note::step;
    return note.work == work && (note.at == step::replacing || note.at == step::serving);
}

finish_right right_to_finish(const finish_view& v) {
    // The restored data serve already. Only standbys are led back.
    if (v.at == restore_note::step::following) return finish_right::granted;
    if (v.leads && v.confirmed) return finish_right::granted;
    return v.another_leads ? finish_right::another_leads : finish_right::nobody_leads;
}

restore_end end_of(restore_note::step at, bool beside) {
    switch (at) {
        case restore_note::step::beside: return restore_end::nothing;
        case restore_note::step::replacing: return restore_end::back;
        case restore_note::step::serving: return beside ? restore_end::back : restore_end::forward;
        case restore_note::step::following: return restore_end::follow;
    }
    return restore_end::nothing;
}

}  // namespace repld
