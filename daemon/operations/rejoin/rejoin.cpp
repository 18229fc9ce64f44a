#include "operations/rejoin/rejoin.hpp"

#include <algorithm>
#include <array>

#include "checks/server_facts.hpp"
#include "core/units.hpp"
#include "operations/rejoin/clone.hpp"
#include "operations/rejoin/rejoin_wait.hpp"
#include "platform/boottime.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/rewind/rewind_run.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/node_status.hpp"

namespace repld {

using rung = rejoin_outlook::rung;

namespace {

// One of the commands that bring this node back.
struct way_back {
    const char* command;  // as people type it
    const char* verb;
    rejoin_now wish;  // before --allow
};
constexpr way_back by_rejoin{"node rejoin", "rejoin", {}};
constexpr way_back by_clone{"standby clone", "clone", {std::nullopt, true}};
constexpr way_back by_follow{"standby follow", "follow", {rejoin_policy::follow, false}};

constexpr duration rejoin_report_interval = std::chrono::seconds(1);
constexpr duration rejoin_disk_limit = std::chrono::seconds(2);
constexpr duration count_limit = std::chrono::seconds(15);
constexpr std::int64_t rejoin_seconds_max = 48 * 3600;
// News of the cluster may still be on their way to this node.
constexpr duration halted_for = std::chrono::seconds(1);

const char* word_of(rung r) {
    switch (r) {
        case rung::none: return "none";
        case rung::start: return "start";
        case rung::follow: return "follow";
        case rung::rewind: return "rewind";
        case rung::clone: return "clone";
        case rung::refused: return "refused";
    }
    return "refused";
}

// Events of the core that say that this node did not come back.
bool is_failure(const note& n) {
    constexpr std::array names{"rejoin_failed", "rejoin_given_up", "follow_failed", "start_failed"};
    return std::find(names.begin(), names.end(), n.name) != names.end();
}
std::string loss_text(const json& lost) {
    if (!lost.is_object() || lost["bytes"].is_null())
        return "how much of its own WAL is given up is not known yet";
    std::string text =
        "gives up " + std::to_string(lost["bytes"].get<std::uint64_t>()) + " bytes of its own WAL";
    if (!lost["transactions"].is_null())
        text +=
            " with " + std::to_string(lost["transactions"].get<std::uint64_t>()) + " transactions";
    return text;
}

// Half rewound: it is only rewound again, or cloned.
task<bool> half_rewound(node_parts& here) {
    const auto marked = std::make_shared<bool>(false);
    std::function<result<void>()> look = [marked, state = here.config.paths.state] {
        *marked = postgres::rewind_interrupted(state);
        return result<void>();
    };
    const auto looked = co_await here.server->server().on_disk(std::move(look), rejoin_disk_limit);
    co_return looked.has_value() && *marked;
}

// Whether the settings of the server allow pg_rewind, as far as they are known.
task<std::string> why_not_rewind(node_parts& here) {
    const bool half = co_await half_rewound(here);
    if (half) co_return std::string();
    const postgres::observation& seen = here.server->last();
    if (!seen.in_recovery || seen.server_version == 0 || seen.wal_log_hints || seen.data_checksums)
        co_return std::string();
    co_return std::string("neither wal_log_hints nor data checksums are on here");
}

// The data that will be lost, as far as they can be counted beforehand.
task<json> count_divergence(node_parts& here, rejoin_outlook found) {
    json lost = {{"bytes", nullptr}, {"transactions", nullptr}};
    if (!found.branch.end.valid() || !found.own.end.valid() || found.own.end < found.branch.end)
        co_return lost;
    lost["bytes"] = found.own.end.value - found.branch.end.value;
    // Transactions can be counted only in WAL files of one timeline: the one that was left, or the
    // next one.
    const auto& ancestors = here.server->last().core.ancestors;
    const bool same = found.own.timeline == found.branch.timeline;
    const bool next = !ancestors.empty() && ancestors.back().timeline == found.branch.timeline;
    const std::uint64_t segment = here.server->last().wal_segment_size;
    if ((!same && !next) || segment == 0) co_return lost;
    const wal_position from{found.own.timeline, found.branch.end};
    const postgres::server_settings& s = here.server->server().settings();
    const std::filesystem::path wal = s.data_directory / "pg_wal";
    const auto counted =
        co_await postgres::count_wal(s.bin_directory, wal, from, segment, count_limit);
    if (counted && !counted->missing) lost["transactions"] = counted->commits;
    co_return lost;
}

// The steps and the cost of this way of rejoining, for a person.
task<json> describe_rejoin(node_parts& here, rejoin_outlook found, std::string source) {
    json result = {
        {"node", here.config.node.name},
        {"rung", word_of(found.next)},
        {"reason", found.reason},
        {"leader", found.leader != 0 ? json(here.state()->find(found.leader)->name) : json()},
        {"position", found.own.end.valid() ? json(to_string(found.own)) : json()},
        {"left_at", found.branch.end.valid() ? json(to_string(found.branch)) : json()}};
    json steps = json::array();
    const std::string leader = here.quoted_name(found.leader);
    std::function<repld::result<std::string>()> look = [data =
                                                            here.config.postgres->data_directory] {
        return repld::result<std::string>(postgres::clone_place(data).string());
    };
    const auto place = co_await here.server->server().read_disk(std::move(look), rejoin_disk_limit);
    const std::string grown =
        place ? *place : here.config.postgres->data_directory.string() + ".repld-clone";
    const std::string copied =
        "the data directory is copied from " + source + " to \"" + grown + "\"";
    const std::string aside = "the old one is kept as \"" + grown.substr(0, grown.size() - 5) +
                              "old-N\"; remove it when nobody needs it";
    switch (found.next) {
        case rung::none: steps.push_back("nothing has to be done"); break;
        case rung::start:
            steps.push_back(
                "PostgreSQL is started as a standby; further steps follow where they are needed");
            break;
        case rung::follow:
            steps.push_back("it is pointed at " + here.quoted_name(found.upstream) +
                            " by a reload; nothing is lost");
            break;
        case rung::rewind: {
            json lost = co_await count_divergence(here, found);
            const std::string why_not = co_await why_not_rewind(here);
            if (why_not.empty()) {
                steps.push_back("PostgreSQL is stopped and rewound to the branch of " + leader);
            } else {
                result["rung"] = found.allowed == rejoin_policy::clone ? "clone" : "refused";
                steps.push_back("it cannot be rewound: " + why_not);
            }
            if (found.allowed == rejoin_policy::clone) {
                if (why_not.empty()) steps.push_back("if that fails:");
                steps.push_back(copied + "; PostgreSQL is stopped when that is done");
                steps.push_back(aside);
            }
            steps.push_back(loss_text(lost) + "; that WAL is kept in \"" +
                            (here.config.paths.state / "divergent").string() + "\"");
            result["lost"] = std::move(lost);
            break;
        }
        case rung::clone:
            steps.push_back(copied + ", while PostgreSQL of this node runs on");
            steps.push_back("it is stopped only while the copy is put in its place");
            steps.push_back(aside);
            if (found.branch.end.valid()) {
                json lost = co_await count_divergence(here, found);
                steps.push_back(loss_text(lost));
                result["lost"] = std::move(lost);
            }
            break;
        case rung::refused: break;
    }
    result["steps"] = std::move(steps);
    co_return result;
}

// "n2" streams from "n1" on timeline 3, 0 bytes behind.
std::string verified_text(const node_parts& here) {
    const postgres::observation& seen = here.server->last();
    const std::uint64_t behind =
        seen.wal_end > seen.replay ? seen.wal_end.value - seen.replay.value : 0;
    return "\"" + here.config.node.name + "\" streams from " +
           here.quoted_name(seen.core.upstream) + " on timeline " +
           std::to_string(seen.received_timeline) + "; " +
           (seen.replay_paused ? "replay is paused, with " : "") + std::to_string(behind) +
           " bytes left to replay";
}

// Streaming, from the leader or as agreed from a standby, on the timeline that the members agreed
// on.
bool streams_as_it_should(const node_parts& here) {
    const postgres::observation& seen = here.server->last();
    return here.server->doing().empty() && seen.core.streaming && here.leader() != 0 &&
           (seen.core.upstream == here.leader() ||
            seen.core.upstream == here.core.core().view().upstream) &&
           seen.received_timeline == here.state()->last_timeline();
}

task<json> rejoin_failed(node_parts& here, std::string text) {
    const bool half = co_await half_rewound(here);
    error why{half ? errc::needs_person : errc::failed_undone, "could not bring this node back",
              text + ".",
              half ? "The data directory is half rewound: \"replctl node rejoin --allow clone\" "
                     "copies it afresh."
                   : "repld retries as far as the setting \"rejoin\" allows. If the cause is "
                     "permanent, run \"replctl standby clone\"."};
    co_return refuse(why);
}

json rejoin_report(const node_parts& here) {
    const std::string doing = here.server->doing();
    if (!doing.empty() && here.server->copies().under_way()) return copy_report(here);
    return {
        {"step", doing.empty() ? "waiting" : doing},
        {"text", doing.empty() ? "waits until it streams from " + here.quoted_name(here.leader())
                               : "its PostgreSQL"}};
}

error why_refused(const way_back& way, const rejoin_outlook& found) {
    std::string hint = "See \"replctl cluster explain\".";
    if (found.branch.end.valid() && way.wish.allow == rejoin_policy::follow)
        hint = "\"replctl node rejoin --allow rewind --dry-run\" shows the cost.";
    else if (found.branch.end.valid())
        hint = "For this one time: --allow rewind, or --allow clone.";
    return {errc::refused, std::string("cannot ") + way.verb + " now",
            "The reason: " + found.reason + ".", hint};
}

// The setting `rejoin` forbids the next step, so the node takes none by itself.
bool needs_permission(const node_parts& here) {
    rejoin_now by_itself;
    rejoin_now permitted;
    permitted.allow = rejoin_policy::clone;
    const node& core = here.core.core();
    return core.outlook(by_itself).next == rung::refused &&
           core.outlook(permitted).next != rung::refused;
}

// `patience` counts while nothing is done to the server: a copy takes as long as it takes.
task<json> watch_rejoin(node_parts& here, json result, way_back way, rejoin_now wish,
                        duration patience, net::progress_sink progress) {
    co_await await_outlook(here, wish, patience, progress);
    boot_time begun = platform::boot_now();
    const auto ordered = co_await here.core.request(wish, commit_limit);
    if (!ordered && wish.afresh) co_await here.server->copies().drop();
    if (!ordered) co_return refuse(ordered.error());
    boot_time deadline = begun + patience;
    boot_time told_at{};
    boot_time moved_at = begun;
    bool rejoins = result["rung"] == "rewind" || result["rung"] == "clone";
    for (;;) {
        const boot_time now = platform::boot_now();
        if (!here.server->doing().empty()) deadline = now + patience;
        const auto failed =
            std::find_if(here.notes.decisions().begin(), here.notes.decisions().end(),
                         [begun](const event_history::entry& told) {
                             return told.at >= begun && is_failure(told.what);
                         });
        // Streaming that was seen before the task began is not its result.
        const auto done =
            std::find_if(here.notes.decisions().begin(), here.notes.decisions().end(),
                         [begun](const event_history::entry& told) {
                             return told.at >= begun && told.what.name == "node_rejoin";
                         });
        if (done != here.notes.decisions().end()) result["done"] = done->what.text;
        if (failed != here.notes.decisions().end()) {
            const std::string text = failed->what.text;
            if (wish.afresh) co_await here.server->copies().drop_outdated();
            co_return co_await rejoin_failed(here, text);
        }
        if (streams_as_it_should(here) && (!rejoins || done != here.notes.decisions().end())) break;
        // Only a server that runs shows where its WAL ends, and that it cannot just follow.
        if (wish.afresh || !here.server->doing().empty() || !needs_permission(here)) moved_at = now;
        if (now - moved_at >= halted_for) {
            const rejoin_outlook found = here.core.core().outlook(wish);
            if (found.next == rung::refused) co_return refuse(why_refused(way, found));
            begun = now;
            const auto more = co_await here.core.request(wish, commit_limit);
            if (!more) co_return refuse(more.error());
            result["rung"] = word_of(found.next);
            rejoins = found.next == rung::rewind || found.next == rung::clone;
            moved_at = now;
        }
        if (now >= deadline)
            co_return refuse(
                {errc::timed_out, "this node does not stream yet; it goes on",
                 here.server->doing().empty() ? own_status(here).reason : here.server->doing(),
                 "See \"replctl cluster show\"."});
        if (progress && now - told_at >= rejoin_report_interval) {
            told_at = now;
            progress(rejoin_report(here));
        }
        co_await here.changes.next(deadline);
    }
    result["text"] = verified_text(here);
    result["steps"] = result.contains("done") ? json::array({result["done"]}) : json::array();
    co_return answer(std::move(result));
}

}  // namespace

std::optional<error> commits_would_wait(const local_node& here) {
    const cluster_state& s = *here.state();
    if (!s.sync || !s.sync->members.contains(here.config.node.id) || s.settings.synchronous == 0)
        return std::nullopt;
    unsigned others = 0;
    for (const node_id id : s.sync->members) {
        const node_status* seen = here.board.find(id);
        if (id != here.config.node.id && id != here.leader() && seen != nullptr && seen->streaming)
            ++others;
    }
    if (others >= s.settings.synchronous) return std::nullopt;
    return error{errc::refused, "cannot clone this node now",
                 "Commits wait for " + std::to_string(s.settings.synchronous) +
                     " synchronous standby(s), and without this one only " +
                     std::to_string(others) + " would be left.",
                 "Use --force where that is meant, or lower \"synchronous\" first."};
}

namespace {

task<json> bring_back(node_parts& here, command_call call, way_back way) {
    const bool dry_run = call.args.value("dry_run", false);
    const auto allow = call.args.value("allow", std::string());
    const auto wait = call.args.value("wait_seconds", wait_seconds_default);
    if (wait < 1 || wait > rejoin_seconds_max)
        co_return refuse({errc::usage, "--wait lies between 1s and 2d"});
    if (!here.server)
        co_return refuse({errc::refused, "this node is a witness", "",
                          "A witness has no PostgreSQL that could rejoin."});
    if (here.joining.under_way())
        co_return refuse({errc::refused, "this node is joining", here.joining.step()});
    rejoin_now wish = way.wish;
    if (allow == "rewind") wish.allow = rejoin_policy::rewind;
    if (allow == "clone") wish.allow = rejoin_policy::clone;
    if (!allow.empty() && !wish.allow)
        co_return refuse(
            {errc::usage, "--allow is \"rewind\" or \"clone\", not \"" + allow + "\""});
    const auto missing = co_await prepare_data_directory(here, wish, dry_run);
    if (!missing) co_return refuse(missing.error());
    rejoin_outlook found = here.core.core().outlook(wish);
    if (!*missing)
        found = co_await await_outlook(here, wish, std::chrono::seconds(wait), call.progress);
    if (*missing && found.leader != 0) {
        found.next = rung::clone;
        found.reason = "its data directory does not exist";
    }
    if (found.next == rung::refused) co_return refuse(why_refused(way, found));
    if (wish.afresh && !call.args.value("force", false))
        if (const auto why = commits_would_wait(here)) co_return refuse(*why);
    std::string source = here.quoted_name(found.leader);
    if (wish.afresh) {
        const auto how = clone_wish_of(here, call.args);
        if (!how) co_return refuse(how.error());
        if (!how->command.empty()) source = "a backup, by the clone command,";
        if (const auto from = call.args.value("from", std::string()); !from.empty())
            source = "\"" + from + "\"";
    }
    json result = co_await describe_rejoin(here, found, std::move(source));
    result["dry_run"] = dry_run;
    if (result["rung"] == "refused") {
        const std::string reason = co_await why_not_rewind(here);
        error why{errc::refused, "this node cannot be rewound", reason + ".",
                  "For this one time: --allow clone."};
        co_return refuse(why);
    }
    const bool in_order = found.next == rung::none && streams_as_it_should(here);
    if (in_order || dry_run) {
        result["text"] =
            found.next == rung::none
                ? verified_text(here)
                : std::string("would ") + result["rung"].get<std::string>() + ": " + found.reason;
        if (in_order) result.erase("steps");
        co_return answer(std::move(result));
    }
    here.tell(
        {severity::notice,
         "",
         call.args.value("by", std::string()) + " asks for \"" + way.command + "\" of this node",
         {}});
    if (wish.afresh) {
        const auto copied = co_await copy_member(here, std::move(call.args), call.progress);
        if (!copied) co_return refuse(copied.error());
    }
    co_return co_await watch_rejoin(here, std::move(result), way, wish, std::chrono::seconds(wait),
                                    std::move(call.progress));
}

}  // namespace

task<json> api_rejoin(node_parts& here, command_call call) {
    return bring_back(here, std::move(call), by_rejoin);
}

task<json> api_clone(node_parts& here, command_call call) {
    return bring_back(here, std::move(call), by_clone);
}

task<json> follow_by_hand(node_parts& here, command_call call) {
    return bring_back(here, std::move(call), by_follow);
}

}  // namespace repld
