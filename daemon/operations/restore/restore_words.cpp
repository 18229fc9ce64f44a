#include "operations/restore/restore_words.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/units.hpp"
#include "operations/restore/restored_standbys.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

std::string about(std::uint64_t bytes) {
    constexpr std::uint64_t mega = 1024 * 1024;
    constexpr std::uint64_t giga = 1024 * mega;
    const std::uint64_t unit = bytes >= 10 * giga ? giga : mega;
    return format_size(std::max(unit, (bytes + unit / 2) / unit * unit));
}

json bytes_or_null(const std::optional<std::uint64_t>& bytes) {
    return bytes ? json(*bytes) : json();
}

// Rounded down to minutes. A span of less than ten minutes keeps its seconds.
std::string span_text(duration span) {
    const auto seconds = std::chrono::floor<std::chrono::seconds>(span);
    if (seconds < std::chrono::minutes(10)) return format_duration(seconds);
    const auto minutes = std::chrono::floor<std::chrono::minutes>(span);
    const auto hours = std::chrono::floor<std::chrono::hours>(span);
    const std::string rest = format_duration(minutes - hours);
    return hours.count() == 0 ? rest : format_duration(hours) + " " + rest;
}

const char* fate_word(standby_fate fate) {
    switch (fate) {
        case standby_fate::stays: return "stays";
        case standby_fate::cloned: return "cloned";
        case standby_fate::perhaps: return "cloned if it has more";
        case standby_fate::by_person: return "left to a person";
    }
    return "";
}

std::string fate_text(standby_fate fate) {
    switch (fate) {
        case standby_fate::stays: return "has nothing from after that moment, and stays as it is";
        case standby_fate::cloned:
            return "has more, and is cloned; its present data are kept beside the new ones";
        case standby_fate::perhaps:
            return "is cloned if it has more; its present data are kept beside the new ones then";
        case standby_fate::by_person:
            return "is not cloned by itself, since \"rejoin\" is follow; if it has more, type "
                   "\"replctl standby clone\" there";
    }
    return {};
}

// A backup has no slots. repld makes only its own again.
std::string slots_of_others(const postgres::observation& seen) {
    std::string names;
    for (const postgres::slot_facts& slot : seen.slots)
        if (!slot.name.starts_with("repld_"))
            names += (names.empty() ? "\"" : ", \"") + slot.name + "\"";
    return names;
}

std::string bad_pages_warning(const std::string& label) {
    return fmt::format(
        "WARNING: backup \"{}\" has pages with checksum errors, which are restored as they are; "
        "--backup selects another one",
        label);
}

json steps_of_restore(const std::string& node, const restore_target& target,
                      const restore_plan& plan) {
    json steps = json::array();
    if (plan.taken) {
        steps.push_back("the data that \"--inspect\" shows on \"" + node +
                        "\" are taken, with all changes made there");
        return steps;
    }
    if (!plan.in_the_way.empty())
        steps.push_back("restored data of " + plan.in_the_way + " are on \"" + node +
                        "\" already: first type \"replctl cluster restore --inspect --end\" there");
    const backup& first = plan.backups.front();
    steps.push_back("backup \"" + first.label + "\" of " + utc_text(first.ended_us) +
                    (first.bytes != 0 ? ", " + about(first.bytes) + "," : "") +
                    " is restored to \"" + plan.place.root.string() + "\", where " +
                    about(plan.free_bytes) + " are free");
    if (first.bad_pages) steps.push_back(bad_pages_warning(first.label));
    if (plan.backups.size() > 1)
        steps.push_back("if it does not lead to the target, the backup before it is tried");
    if (target.is == restore_target::kind::name)
        steps.push_back(fmt::format(
            "WARNING: only the replay can show whether restore point \"{}\" exists", target.name));
    if (plan.timeline != 0)
        steps.push_back(fmt::format("recovery follows timeline {}", plan.timeline));
    std::string wal = plan.replayed_bytes
                          ? "about " + about(*plan.replayed_bytes) + " of WAL are replayed"
                          : std::string("WAL is replayed; how much cannot be told");
    if (plan.wal_room_bytes)
        wal += "; it takes up to " + about(*plan.wal_room_bytes) + " there at a time";
    steps.push_back(std::move(wal));
    if (first.seconds > 0)
        steps.push_back("the backup took " + format_duration(std::chrono::seconds(first.seconds)) +
                        ": expect as much for the restore, and the replay on top");
    return steps;
}

// The part that is the same for a restore beside the cluster and for one in its place.
json describe_both(const node_parts& here, const restore_wish& wish, const restore_plan& plan) {
    const backup& first = plan.backups.front();
    return {{"node", here.config.node.name},
            {"dry_run", true},
            {"target", describe(wish.target)},
            {"backup", first.label},
            {"target_timeline", plan.timeline != 0 ? json(plan.timeline) : json()},
            {"backup_bytes", first.bytes},
            {"free_bytes", plan.free_bytes},
            {"wal_bytes", bytes_or_null(plan.replayed_bytes)},
            {"wal_room_bytes", bytes_or_null(plan.wal_room_bytes)},
            {"later_wal_bytes", bytes_or_null(plan.later_bytes)},
            {"directory", plan.place.root.string()},
            {"steps", steps_of_restore(here.config.node.name, wish.target, plan)}};
}

}  // namespace

json describe_plan(const node_parts& here, const restore_wish& wish, const restore_plan& plan) {
    json result = describe_both(here, wish, plan);
    result["steps"].push_back(
        "a read-only server of its own shows the data; nothing of the cluster is changed");
    result["text"] = "would show " + describe(wish.target) + " beside the cluster";
    return result;
}

json describe_replacement(const node_parts& here, const restore_wish& wish,
                          const restore_plan& plan) {
    json result = describe_both(here, wish, plan);
    json& steps = result["steps"];
    steps.push_back(
        "the cluster serves meanwhile; then the primary is stopped, and started with the restored "
        "data");
    std::string gone = "writes after that moment are gone from the cluster";
    if (wish.target.is == restore_target::kind::time) {
        const duration since =
            platform::realtime_since_epoch() - std::chrono::microseconds(wish.target.time_us);
        gone += ": " + span_text(since);
        result["gone_seconds"] = since / std::chrono::seconds(1);
    }
    if (plan.later_bytes) gone += ", about " + about(*plan.later_bytes) + " of WAL";
    steps.push_back(std::move(gone));
    if (const std::string slots = slots_of_others(here.server->last()); !slots.empty())
        steps.push_back("replication slots of other tools and of subscribers are gone: " + slots);
    steps.push_back("the present data are set aside, and kept until you remove them");
    result["standbys"] = json::array();
    for (const member& m : here.state()->members) {
        if (m.role != node_role::data || m.id == here.id()) continue;
        const standby_fate fate =
            fate_of(here.state()->settings.rejoin, wish.target, here.board.find(m.id));
        steps.push_back("standby \"" + m.name + "\" " + fate_text(fate));
        result["standbys"].push_back({{"node", m.name}, {"outcome", fate_word(fate)}});
    }
    result["text"] = "would restore the cluster to " + describe(wish.target);
    return result;
}

json describe_beginning(const node_parts& here, const restore_wish& wish, const restore_plan& plan,
                        const std::string& cluster) {
    json result = describe_both(here, wish, plan);
    json& steps = result["steps"];
    steps.push_back("data that are in \"" + here.config.postgres->data_directory.string() +
                    "\" now are set aside, and kept until you remove them");
    steps.push_back("the restored data are the first node of cluster \"" + cluster +
                    "\"; the one that the backup was made of is not touched");
    result["cluster"] = cluster;
    result["text"] = "would begin cluster \"" + cluster + "\" with " + describe(wish.target);
    return result;
}

std::string standbys_afterwards(rejoin_policy allowed) {
    if (allowed == rejoin_policy::follow)
        return "standbys that have more need \"replctl standby clone\" there, since \"rejoin\" is "
               "follow";
    return "standbys that have more are cloned, one after the other: see \"replctl cluster show\"";
}

void add_reached(json& result, const restore_note& note) {
    if (note.bad_pages) result["steps"].push_back(bad_pages_warning(note.backup));
    if (note.reached_timeline == 0) return;
    result["reached_timeline"] = note.reached_timeline;
    result["last_commit"] = note.last_commit;
    result["steps"].push_back(
        note.last_commit.empty()
            ? fmt::format("recovery stopped on timeline {}; no transaction ended between the "
                          "backup and the target",
                          note.reached_timeline)
            : fmt::format(
                  "recovery stopped on timeline {}; the last replayed transaction ended at {}",
                  note.reached_timeline, note.last_commit));
}

json describe_restored(const node_parts& here, const restore_note& note,
                       const result<side_view>& seen) {
    const side_server s = here.restores->server_of(note);
    const std::string where =
        "-h " + s.socket_directory.string() + " -p " + std::to_string(s.port) + " -U " + s.user;
    json result = {{"node", here.config.node.name},
                   {"target", describe(note.target)},
                   {"backup", note.backup},
                   {"by", note.by},
                   {"directory", note.place.string()},
                   {"conninfo", s.conninfo()},
                   {"running", seen.has_value()},
                   {"ready", seen && seen->ready}};
    result["steps"] = json::array();
    json& steps = result["steps"];
    if (seen) {
        result["reached_lsn"] = to_string(seen->reached);
        result["last_commit"] = seen->last_commit;
        add_reached(result, note);
        steps.push_back("look at it: psql " + where + " DATABASE");
        steps.push_back("fetch a table: pg_dump " + where +
                        " -t TABLE DATABASE | psql -h PRIMARY DATABASE");
    } else {
        steps.push_back(seen.error().message +
                        (seen.error().detail.empty() ? "" : ": " + seen.error().detail));
    }
    steps.push_back("end it and remove its files: replctl cluster restore --inspect --end");
    result["text"] = seen ? "a read-only server beside the cluster shows " + describe(note.target)
                          : "restored data of " + describe(note.target) + " lie in \"" +
                                note.place.string() + "\", and no server shows them";
    return result;
}

}  // namespace repld
