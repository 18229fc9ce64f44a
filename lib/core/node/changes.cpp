#include "core/node/changes.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/admission.hpp"
#include "core/assert.hpp"
#include "core/next_step.hpp"
#include "core/quorum.hpp"
#include "core/restored.hpp"
#include "core/units.hpp"
#include "core/upstream.hpp"

namespace repld {

namespace {

// A shorter lease waits so long for a round that is young enough for it.
constexpr duration shrink_limit = std::chrono::seconds(2);

// "priority = 0, location = west"
std::string describe_change(const member& before, const member& after) {
    std::vector<std::string> parts;
    const auto add = [&](const char* key, const auto& from, const auto& to) {
        if (from != to) parts.push_back(fmt::format("{} = {}", key, to));
    };
    const auto unless = [](bool off) { return std::string_view(off ? "off" : "on"); };
    add("name", before.name, after.name);
    add("location", before.location, after.location);
    add("priority", before.priority, after.priority);
    add("synchronous", unless(before.no_sync), unless(after.no_sync));
    add("reads", unless(before.no_reads), unless(after.no_reads));
    return fmt::format("{}", fmt::join(parts, ", "));
}

}  // namespace

changes::changes(const node_config& config, outbox& out, const own_server& postgres, rounds& rounds,
                 reign& reign, const commit_rules& rules)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      postgres_(postgres),
      server_(postgres.seen()),
      rounds_(rounds),
      reign_(reign),
      rules_(rules) {}

void changes::request(std::uint64_t id, const add_member& r) {
    if (!reign_.may_change(id, r)) return;
    if (auto conflict = membership_conflict(*rounds_.committed(), r.added))
        return out_.put(reply{id, std::move(*conflict)});
    cluster_state next = *rounds_.committed();
    member added = r.added;
    if (auto conflict = wish_conflict(next, added.id, added.upstream)) {
        if (next.find(added.id) != nullptr) return out_.put(reply{id, std::move(*conflict)});
        // It was possible when the copy began, which may be hours ago.
        out_.say(
            severity::warning, "upstream_chosen",
            fmt::format("\"{}\" will stream from the primary instead of the requested upstream: {}",
                        added.name, conflict->detail));
        added.upstream = 0;
    }
    for (member& known : next.members) {
        if (known.id != added.id) continue;
        // repld.yaml does not have these.
        added.drained = known.drained;
        added.no_sync = known.no_sync;
        added.no_reads = known.no_reads;
        if (known == added) return out_.put(reply{id, {}});
        known = added;  // it moved, or its settings changed
        return rounds_.propose(std::move(next), {id});
    }
    next.members.push_back(added);
    out_.say(severity::notice, "node_join",
             fmt::format("adding node \"{}\" to the cluster", added.name),
             {{"node_id", std::to_string(added.id)}, {"address", added.address}});
    rounds_.propose(std::move(next), {id});
}

void changes::request(std::uint64_t id, const remove_member& r) {
    const auto refuse = [&](const std::string& why, const std::string& hint) {
        out_.put(
            reply{id, error{errc::refused, fmt::format("cannot remove {}", durable_.name_of(r.id)),
                            why, hint}});
    };
    // The caller has removed the mark and restores it if this fails. So the cluster must end now or
    // not at all.
    const std::optional<cluster_state>& agreed = rounds_.committed();
    if (r.id == config_.id && agreed && agreed->members.size() == 1 && rounds_.proposal())
        return refuse("Another change is in progress.", "Try again.");
    if (!reign_.may_change(id, r)) return;
    cluster_state next = *rounds_.committed();
    const auto it = std::find_if(next.members.begin(), next.members.end(),
                                 [&](const member& m) { return m.id == r.id; });
    if (it == next.members.end()) return out_.put(reply{id, {}});
    // Witnesses and leaving nodes are members too.
    if (r.id == config_.id && next.members.size() == 1 && next.voters == voter_set{config_.id})
        return reign_.end_cluster(id);
    if (it->leaving) return out_.put(reply{id, {}});
    if (r.id == config_.id) return refuse("It is the primary.", "Switch over to a standby first.");
    it->leaving = true;
    const voter_set wanted =
        wanted_voters(next, [this](node_id m) { return rounds_.answered_lately(m); });
    if (!rounds_.majority_answered_lately(wanted))
        return refuse("A majority of the remaining voters is unreachable.",
                      "Wait until they are reachable, or remove the permanently lost nodes first.");
    if (!r.force && it->role == node_role::data && blocks_commits(next))
        return refuse(fmt::format("Commits would block indefinitely, because \"synchronous\" is {} "
                                  "and \"strict\" is on.",
                                  next.settings.synchronous),
                      "Add another data node first, lower \"synchronous\", or use --force.");
    out_.say(severity::notice, "node_remove",
             fmt::format("removing {} from the cluster", durable_.name_of(r.id)));
    rounds_.propose(std::move(next), {id});
}

// A member that leaves is dropped when neither a vote nor S depends on it.
bool changes::finish_removal() {
    REPLD_ASSERT(rounds_.committed() && !rounds_.proposal());
    const cluster_state& agreed = *rounds_.committed();
    for (const member& m : agreed.members) {
        if (!m.leaving || m.id == config_.id || agreed.is_voter(m.id) ||
            (agreed.sync && agreed.sync->members.contains(m.id)))
            continue;
        cluster_state next = agreed;
        std::erase_if(next.members, [&](const member& other) { return other.id == m.id; });
        for (member& other : next.members)
            if (other.upstream == m.id) other.upstream = 0;
        out_.say(severity::notice, "node_removed",
                 fmt::format("{} is no longer a member", durable_.name_of(m.id)));
        rounds_.forget(m.id);
        rounds_.propose(std::move(next), {});
        return true;
    }
    return false;
}

void changes::request(std::uint64_t id, const choose_voter& r) {
    if (!reign_.may_change(id, r)) return;
    cluster_state next = *rounds_.committed();
    const auto it = std::find_if(next.members.begin(), next.members.end(),
                                 [&](const member& m) { return m.id == r.id; });
    if (it == next.members.end())
        return out_.put(
            reply{id, error{errc::refused, fmt::format("node {} is not a member", r.id)}});
    if (it->votes == r.votes) return out_.put(reply{id, {}});
    it->votes = r.votes;
    const voter_set wanted =
        wanted_voters(next, [this](node_id m) { return rounds_.answered_lately(m); });
    if (wanted.empty() || !rounds_.majority_answered_lately(wanted))
        return out_.put(reply{id, error{errc::refused, "cannot change the voters",
                                        "A majority of the new voters is unreachable."}});
    rounds_.propose(std::move(next), {id});
}

void changes::request(std::uint64_t id, const change_member& r) {
    if (!reign_.may_change(id, r)) return;
    const cluster_state& agreed = *rounds_.committed();
    auto next = with_change(agreed, r);
    if (!next) return out_.put(reply{id, std::move(next).error()});
    if (*next == agreed) return out_.put(reply{id, {}});
    const member& before = *agreed.find(r.id);
    const member& after = *next->find(r.id);
    // PostgreSQL would take this node's confirmations for those of the previous owner of the name.
    if (rules_.lists_as_another(after.name, r.id))
        return out_.put(reply{
            id,
            error{errc::refused, fmt::format("cannot rename \"{}\" yet", before.name),
                  fmt::format("synchronous_standby_names may still contain \"{}\".", after.name),
                  "Try again in a moment."}});
    if (const std::string text = describe_change(before, after); !text.empty())
        out_.say(severity::notice, "node_changed",
                 fmt::format("changing node \"{}\": {}", before.name, text));
    if (after.drained && !before.drained)
        out_.say(severity::notice, "node_drained",
                 fmt::format("taking node \"{}\" out of service", after.name));
    if (before.drained && !after.drained)
        out_.say(severity::notice, "node_undrained",
                 fmt::format("returning node \"{}\" to service", after.name));
    rounds_.propose(std::move(*next), {id});
}

// R22, R23: true when a change was proposed.
bool changes::change_voters() {
    REPLD_ASSERT(rounds_.committed() && !rounds_.proposal());
    if (!in_force(rule::odd_voters) || rounds_.committed()->switchover) return false;
    const voter_set wanted = wanted_voters(
        *rounds_.committed(), [this](node_id id) { return rounds_.answered_lately(id); });
    if (wanted.empty() || wanted == rounds_.committed()->voters) return false;
    // R22: refused unless the nodes that the new majority needs answered the last heartbeat; a
    // voter is only added while it answers, or the change itself would take a vote away.
    for (const node_id id : wanted)
        if (!rounds_.committed()->voters.contains(id) && !rounds_.answered_lately(id)) return false;
    if (!rounds_.majority_answered_lately(wanted)) return false;
    cluster_state next = *rounds_.committed();
    if (in_force(rule::joint_voters))
        next.next_voters = wanted;
    else
        next.voters = wanted;
    out_.say(severity::notice, "voters",
             fmt::format("changing the voters to {}", quoted_names(next, wanted)));
    rounds_.propose(std::move(next), {});
    return true;
}

bool changes::note_timelines() {
    const cluster_state& agreed = *rounds_.committed();
    timeline_id shown = agreed.shown;
    timeline_id contested = agreed.contested;
    for (const member& m : agreed.members) {
        const timeline_id told = rounds_.report_of(m.id).shown;
        if (told > agreed.last_timeline()) shown = std::max(shown, told);
        contested = std::max(contested, rounds_.report_of(m.id).strayed);
    }
    timeline_id tainted = agreed.tainted;
    if (const auto found = server_.archive.tainted;
        found && in_force(rule::tainted_archive_unread)) {
        if (*found)
            tainted = agreed.last_timeline();
        else if (tainted == agreed.last_timeline())
            tainted = 0;
    }
    if (agreed.switchover ||
        (shown == agreed.shown && contested == agreed.contested && tainted == agreed.tainted))
        return false;
    cluster_state next = agreed;
    next.shown = shown;
    next.contested = contested;
    next.tainted = tainted;
    rounds_.propose(std::move(next), {});
    return true;
}

bool changes::note_loss() {
    const cluster_state& agreed = *rounds_.committed();
    std::optional<wal_position> lost = unaccepted_loss(agreed);
    for (const member& m : agreed.members)
        lost = std::max(lost, unaccepted_loss(agreed, {rounds_.report_of(m.id).lost}));
    if (!lost || *lost == agreed.lost_wal || agreed.switchover) return false;
    const wal_position fork = locate(agreed, *lost).counts;
    const auto recorded = unaccepted_loss(agreed);
    if (recorded && !has_lost_wal(agreed, *lost, *recorded)) return false;  // the first one stays
    if (!recorded)
        out_.say(severity::error, "confirmed_wal_lost",
                 fmt::format("a failover has lost {}; members that have it are not rewound until "
                             "you run \"{}\"",
                             describe_lost_wal(agreed, *lost), accept_loss_command),
                 {{"confirmed", to_string(*lost)}, {"fork", to_string(fork)}});
    cluster_state next = agreed;
    next.lost_wal = *lost;
    rounds_.propose(std::move(next), {});
    return true;
}

void changes::request(std::uint64_t id, const accept_lost_commits& r) {
    if (!reign_.may_change(id, r)) return;
    cluster_state next = *rounds_.committed();
    if (!unaccepted_loss(next)) return out_.put(reply{id, {}});
    accept_losses(next);
    rounds_.propose(std::move(next), {id});
}

void changes::request(std::uint64_t id, const choose_upstream_of& r) {
    if (!reign_.may_change(id, r)) return;
    cluster_state next = *rounds_.committed();
    const auto it = std::find_if(next.members.begin(), next.members.end(),
                                 [&](const member& m) { return m.id == r.id; });
    if (it == next.members.end() || it->role != node_role::data)
        return out_.put(
            reply{id, error{errc::refused, fmt::format("{} is not a data node of this cluster",
                                                       durable_.name_of(r.id))}});
    if (it->upstream == r.upstream) return out_.put(reply{id, {}});
    if (auto conflict = wish_conflict(next, r.id, r.upstream))
        return out_.put(reply{id, std::move(*conflict)});
    it->upstream = r.upstream;
    out_.say(severity::notice, "upstream_chosen",
             fmt::format("{} will stream from {}", durable_.name_of(r.id),
                         r.upstream == 0 ? "the primary" : durable_.name_of(r.upstream)));
    rounds_.propose(std::move(next), {id});
}

// --- settings -----------------------------------------------------------------------------------

void changes::request(std::uint64_t id, const change_settings& r) {
    if (!reign_.may_change(id, r)) return;
    cluster_settings settings = rounds_.committed()->settings;
    std::string text;
    for (const auto& [key, value] : r.changes) {
        auto changed = with_setting(settings, key, value);
        if (!changed) return out_.put(reply{id, changed.error()});
        settings = *changed;
        text += (text.empty() ? "" : ", ") + key + " = " + value;
    }
    if (auto relations = check_relations(settings); !relations)
        return out_.put(reply{id, relations.error()});
    if (const timeline_id now_on = rounds_.committed()->last_timeline();
        settings.gap_acknowledged > now_on)
        return out_.put(reply{
            id,
            error{errc::refused,
                  fmt::format(R"("gap_acknowledged" is above the current timeline, {})", now_on),
                  "That would hide later gaps."}});
    if (settings == rounds_.committed()->settings) return out_.put(reply{id, {}});
    if (!lease_survives(settings)) return ask_a_round_first(id, r, settings);
    shrinking_since_ = {};
    cluster_state next = *rounds_.committed();
    next.settings = settings;
    // A cluster that was created strict may still be waiting for its standbys to join.
    const bool no_worse = blocks_commits(*rounds_.committed()) &&
                          settings.synchronous <= rounds_.committed()->settings.synchronous;
    if (blocks_commits(next) && !no_worse)
        return out_.put(reply{
            id, error{errc::refused, "commits would block indefinitely",
                      fmt::format(
                          "\"strict\" is on, and fewer than {} nodes can be synchronous standbys.",
                          settings.synchronous),
                      "Join more data nodes first."}});
    out_.say(severity::notice, "settings_changed",
             fmt::format("changing cluster settings: {}", text));
    rounds_.propose(std::move(next), {id});
}

// R8: as soon as the shorter lease is sent, the lease is counted by it. The last answered round may
// be too old for that, if heartbeats were rarer before.
bool changes::lease_survives(const cluster_settings& next) const {
    if (next.lease_duration >= rounds_.committed()->settings.lease_duration) return true;
    return now_ - rounds_.majority_answered_at() <
           next.usable(next.lease_duration) - next.demote_margin() - next.heartbeat_interval;
}

void changes::ask_a_round_first(std::uint64_t id, const change_settings& r,
                                const cluster_settings& next) {
    if (shrinking_since_ == boot_time{}) {
        shrinking_since_ = now_;
        rounds_.send_next_round_at(now_);
    } else if (now_ - shrinking_since_ >= shrink_limit) {
        shrinking_since_ = {};
        return out_.put(
            reply{id, error{errc::refused, "cannot shorten the lease that much",
                            fmt::format("A majority of the voters does not respond quickly enough "
                                        "for \"lease_duration\" {} with \"heartbeat_interval\" {}.",
                                        format_duration(next.lease_duration),
                                        format_duration(next.heartbeat_interval)),
                            "Choose a longer lease, or find out why the voters respond slowly."}});
    }
    rounds_.send_next_round_by(now_ + std::chrono::milliseconds(100));
    reign_.wait({id, r});
}

// --- a pause, and work of a person meanwhile ----------------------------------------------------

void changes::request(std::uint64_t id, const pause_cluster& r) {
    if (!reign_.may_change(id, r)) return;
    if (rounds_.committed()->switchover)
        return out_.put(reply{
            id, error{errc::refused, "cannot pause the cluster", "A switchover is in progress."}});
    cluster_state next = *rounds_.committed();
    next.paused = r.note;
    if (may_continue_alone(next) && in_force(rule::pause_asks_all))
        next.sync->quorum = static_cast<unsigned>(next.sync->members.size());
    const std::string limit =
        r.note.for_at_most > duration::zero()
            ? fmt::format("for at most {}", format_duration(r.note.for_at_most))
            : "until resumed";
    out_.say(severity::warning, "paused",
             fmt::format("automatic failover paused by {} {}: {}",
                         r.note.by.empty() ? "an operator" : r.note.by, limit,
                         r.note.reason.empty() ? "no reason given" : r.note.reason));
    rounds_.propose(std::move(next), {id});
}

// R40: the old data do not count any more, as after a restore to a time before them. That holds in
// synchronous mode too: only this server has the new data.
void changes::request(std::uint64_t id, const adopt_upgrade& r) {
    if (!reign_.may_change(id, r)) return;
    const cluster_state& agreed = *rounds_.committed();
    if (agreed.upgraded == r.data) return out_.put(reply{id, {}});
    const auto refuse = [&](const char* why) {
        out_.put(
            reply{id, error{errc::refused, "cannot switch the cluster to the upgraded data", why}});
    };
    if (!agreed.paused) return refuse("The cluster is not paused.");
    const bool listed = agreed.last_timeline() == r.data.since && agreed.timelines.back().restored;
    if (!listed && r.data.since <= agreed.last_timeline())
        return refuse("The cluster has already used that timeline.");
    cluster_state next = agreed;
    next.upgraded = r.data;
    if (!listed) next.timelines.push_back({r.data.since, 0, lsn{}, rounds_.under(), true});
    if (next.sync) next.sync = synchronous_set{{config_.id}, 1, {}, next.sync->keeps_owners_list};
    out_.say(severity::warning, "upgraded",
             fmt::format("the cluster now runs PostgreSQL {} on timeline {}; a standby cannot be "
                         "promoted until it has the upgraded data",
                         r.data.version, r.data.since),
             {{"version", std::to_string(r.data.version)},
              {"timeline", std::to_string(r.data.since)},
              {"system_identifier", std::to_string(r.data.system_identifier)}});
    rounds_.propose(std::move(next), {id});
}

bool changes::adopt_restored() {
    if (server_.state != server_state::primary || !server_.position || postgres_.is_busy() ||
        rounds_.committed()->switchover || !in_force(rule::timelines_from_register))
        return false;
    restored_history found =
        judge_restored(*rounds_.committed(), *server_.position, server_.ancestors, {});
    if (found.is != restored_history::verdict::adopted) return false;
    found.entry.by = rounds_.under();
    cluster_state next = *rounds_.committed();
    next.timelines.push_back(found.entry);
    out_.say(
        severity::warning, "restored",
        fmt::format(
            "the primary was restored to {} and continues on timeline {}; standbys beyond that "
            "point cannot be promoted until they are re-cloned",
            found.entry.fork.valid() ? to_string(wal_position{found.entry.parent, found.entry.fork})
                                     : "an earlier point in time",
            found.entry.timeline),
        {{"timeline", std::to_string(found.entry.timeline)},
         {"parent", std::to_string(found.entry.parent)},
         {"fork", to_string(found.entry.fork)}});
    rounds_.propose(std::move(next), {});
    return true;
}

std::optional<error> changes::why_restore_not_done() const {
    const auto refused = [](std::string detail, std::string hint) {
        return error{errc::refused, "cannot resume: the restore of the primary is not complete",
                     std::move(detail), std::move(hint)};
    };
    if (server_.state == server_state::standby && server_.restores)
        return refused(
            "PostgreSQL is still in recovery.",
            "If it is paused at the recovery target, run SELECT pg_wal_replay_resume();");
    if (server_.state != server_state::primary || !server_.position) return std::nullopt;
    const restored_history found = judge_restored(*rounds_.committed(), *server_.position,
                                                  server_.ancestors, durable_.written);
    if (found.is != restored_history::verdict::unusable) return std::nullopt;
    return refused(fmt::format("This server cannot remain the primary: {}.", found.why),
                   "See docs/restore.md.");
}

}  // namespace repld
