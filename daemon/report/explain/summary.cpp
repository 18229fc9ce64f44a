#include "report/explain/summary.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/status.hpp"
#include "core/units.hpp"
#include "node/commands/table.hpp"
#include "node/commit_waits.hpp"
#include "node/damage_record.hpp"
#include "node/gather.hpp"
#include "node/reporting.hpp"
#include "platform/parse_number.hpp"
#include "policy/losses.hpp"
#include "report/whatif/whatif.hpp"

namespace repld {

namespace {

constexpr duration summary_limit = std::chrono::milliseconds(500);
// After degrade_delay. If commits are still blocked then, the event does not wait for them.
constexpr duration summary_event_patience = std::chrono::seconds(2);

// The first criterion of ranked() in which the winner and the runner-up differ.
std::string reason_for_choice(const election_record& won, node_id winner) {
    if (won.requested) return "an operator requested it";
    if (won.ranking.size() < 2) return "it was the only eligible standby that responded";
    const contender& first = won.ranking[0];
    const contender& second = won.ranking[1];
    const member* own = won.before.find(first.id);
    const member* other = won.before.find(second.id);
    if (first.id != winner || own == nullptr || other == nullptr)
        return "the preferred standby did not take over in time";
    if (first.position != second.position) return "it had received the most WAL";
    if (won.before.switchover && won.before.switchover->to == winner)
        return fmt::format("it had the same WAL as \"{}\" and was the target of a switchover",
                           other->name);
    if (is_much_sooner(won.before.settings, first.replay_time, second.replay_time))
        return fmt::format("it had the same WAL as \"{}\" and less of it to replay", other->name);
    if (first.fit != fitness::unfit && second.fit == fitness::unfit)
        return fmt::format("it had the same WAL as \"{}\", which was unfit", other->name);
    if (first.refuses != second.refuses)
        return fmt::format("it had the same WAL as \"{}\" and accepts more of the standbys",
                           other->name);
    if (own->priority != other->priority)
        return fmt::format("it had the same WAL as \"{}\" and a higher priority", other->name);
    if (first.slot_readiness != second.slot_readiness)
        return fmt::format("it had the same WAL as \"{}\" and more of the replication slots",
                           other->name);
    const member* old = won.before.find(won.before.leader);
    if (old != nullptr && own->location == old->location && other->location != old->location)
        return fmt::format("it had the same WAL as \"{}\" and is in the old primary's location",
                           other->name);
    if (first.fit == fitness::fit && second.fit != fitness::fit)
        return fmt::format("it had the same WAL as \"{}\" and no drawback", other->name);
    return fmt::format("it had the same WAL and priority as \"{}\", and the lower id", other->name);
}

std::string loss_sentence(const api::failover_summary& s) {
    if (s.loss == failover_loss::none) return "No acknowledged commit was lost.";
    if (s.loss == failover_loss::known && s.lost_bytes == 0)
        return fmt::format("Commits that had not reached \"{}\" are lost.", s.promoted);
    if (s.loss == failover_loss::unknown && s.synchronous)
        return fmt::format(
            "No acknowledged commit was lost, unless its client cancelled or skipped the wait for "
            "a standby{}.",
            s.resolved ? "" : fmt::format("; that is unknown until \"{}\" returns", s.failed));
    if (s.loss == failover_loss::known)
        return fmt::format(
            "The last {} of WAL that \"{}\" wrote did not reach \"{}\"; any commits "
            "in it are lost.",
            format_size(s.lost_bytes), s.failed, s.promoted);
    if (s.resolved)
        return fmt::format("Commits that had not reached \"{}\" may have been lost.", s.promoted);
    if (s.loss_window_seconds && s.lost_bytes == 0)
        return fmt::format(
            "Whether commits were lost is unknown until \"{}\" returns: at most "
            "those of its last {:g} s.",
            s.failed, *s.loss_window_seconds);
    if (s.loss_window_seconds)
        return fmt::format(
            "How many commits were lost is unknown until \"{}\" returns: those in "
            "{} of WAL, and at most those of its last {:g} s besides.",
            s.failed, format_size(s.lost_bytes), *s.loss_window_seconds);
    if (s.lost_bytes == 0)
        return fmt::format("Whether commits were lost is unknown until \"{}\" returns.", s.failed);
    return fmt::format(
        "How many commits were lost is unknown until \"{}\" returns: at least those "
        "in {} of WAL.",
        s.failed, format_size(s.lost_bytes));
}

std::string outage_sentence(const api::failover_summary& s) {
    // [previous release] It sends no promotion_seconds.
    const double promotion = s.promotion_seconds.value_or(s.outage_seconds);
    if (!s.commit_outage_seconds)
        return fmt::format("Commits were interrupted for at least {:.1f} s.", s.outage_seconds);
    std::string text =
        fmt::format("Commits were interrupted for {} {:.1f} s",
                    s.outage_is_minimum ? "at least" : "about", *s.commit_outage_seconds);
    // A shorter wait is within the error of the measurement.
    if (*s.commit_outage_seconds > promotion + 0.5)
        text += fmt::format(
            ": {:.1f} s without a primary, and then a wait for synchronous standbys", promotion);
    else if (!s.outage_is_minimum)
        text += fmt::format(", counted from the last heartbeat of \"{}\"", s.failed);
    return text + ".";
}

// A promotion skips the numbers that are taken in the archive, so the election does not know it.
timeline_id timeline_of(const note& promoted, timeline_id elected) {
    for (const auto& [key, value] : promoted.evidence)
        if (key == "timeline") return platform::parse_number<timeline_id>(value).value_or(elected);
    return elected;
}

// Null unless the node is reachable.
const node_status* live_status(const node_services& node, node_id id, const node_status& own) {
    if (id == own.id) return &own;
    return node.peers.is_linked(id) ? node.peers.status(id) : nullptr;
}

// A forced election no longer lists the lost members, but the state that it has led to does.
std::string former_primary_name(const election_record& won, const cluster_state* now) {
    const bool is_listed = won.before.find(won.last_primary) != nullptr;
    return api::name_or_id(is_listed || now == nullptr ? won.before : *now, won.last_primary);
}

std::string rejoin_advice(const cluster_state& state, const std::string& failed,
                          const node_status* status) {
    const bool reachable = status != nullptr;
    const bool needs_consent = state.settings.rejoin == rejoin_policy::follow;
    if (reachable && needs_consent && !status->advice.empty())
        return fmt::format(R"("{}" has not rejoined yet. {})", failed, status->advice);
    if (reachable && !status->troubles.empty())
        return fmt::format(
            R"("{}" has not rejoined, and has a problem; see "replctl cluster show".)", failed);
    if (reachable)
        return fmt::format(
            "\"{}\" is expected to rejoin as a standby by itself; check with "
            "\"replctl cluster show\".",
            failed);
    return fmt::format(
        "Bring \"{0}\" back so that it can rejoin as a standby, or remove it with "
        "\"replctl standby unregister --node {0}\".",
        failed);
}

}  // namespace

void failover_summaries::add_commands(command_table& table) {
    table.add<api::last_failover_request>([this] {
        record_own();
        return api::last_failover_response{with_age()};
    });
}

// Also notes when the old primary of a switchover begins to stop.
bool failover_summaries::has_been_promoted() {
    const cluster_service& cluster = node_.cluster;
    const cluster_state* const state = cluster.state();
    if (state == nullptr) return false;
    const std::optional<election_record>& won = cluster.core().last_election();
    const bool elected = won && won->timeline != timed_ && cluster.leads();
    if (state->switchover && state->switchover->at != switchover_plan::phase::preparing)
        stopping_since_ = stopping_since_.value_or(platform::boot_now());
    else if (!elected && state->leader != cluster.id())
        stopping_since_.reset();
    return elected && node_.server->last().core.state == server_state::primary &&
           cluster.view().writable;
}

// Records each change of the primary to this node, once clients can commit again. That is later
// than the promotion while commits wait for a synchronous standby.
task<void> failover_summaries::time_outage() {
    if (!has_been_promoted()) co_return;
    cluster_service& cluster = node_.cluster;
    const election_record won = *cluster.core().last_election();
    timed_ = won.timeline;
    const auto stopped_at = std::exchange(stopping_since_, std::nullopt);
    if (won.last_primary == cluster.id()) co_return;
    const auto waited = co_await await_commits(node_, boot_time::max());
    if (!waited) co_return;
    const bool is_planned = !is_failover(won, cluster.id());
    const boot_time begun =
        stopped_at.value_or(won.last_heard.value_or(node_.host.process.started));
    const double outage = seconds(platform::boot_now() - begun);
    if (!is_planned) commit_outage_ = {won.timeline, outage};
    record_own();
    const std::string from = former_primary_name(won, node_.cluster.state());
    node_.events.record({severity::notice,
                         "commits_resumed",
                         fmt::format("commits are acknowledged again after {} {:.1f} s; the "
                                     "primary changed from \"{}\" in a {}",
                                     stopped_at || won.last_heard ? "about" : "at least", outage,
                                     from, is_planned ? "switchover" : "failover"),
                         {{"from", from}, {"seconds", fmt::format("{:.1f}", outage)}}});
}

void failover_summaries::add_jobs(scheduler& jobs) {
    jobs.add({.name = "outage timing",
              .runs_in = situation::any,
              .trigger = [this] { return has_been_promoted(); },
              .runs_at_start = false,
              .run = [this] { return time_outage(); }});
    jobs.add({.name = "failover summary",
              .runs_in = situation::any,
              .interval = every(std::chrono::seconds(1)),
              .runs_at_start = false,
              .run = [this] { return update(); }});
}

task<std::optional<api::failover_summary>> failover_summaries::last() {
    co_await update();
    std::optional<api::failover_summary> summary = with_age();
    if (summary && node_.cluster.state() != nullptr) describe(*summary);
    co_return summary;
}

std::optional<api::failover_summary> failover_summaries::with_age() const {
    std::optional<api::failover_summary> summary = last_;
    if (!summary) return summary;
    summary->age_seconds = seconds(platform::boot_now() - promoted_at_);
    const damage_list& record = node_.events.damage.entries();
    if (const auto* const entry = failover_to(record, summary->timeline, summary->failed_id)) {
        summary->loss = loss_of(record, *entry);
        summary->synchronous = entry->failover->synchronous;
    }
    if (const cluster_state* const state = node_.cluster.state();
        state != nullptr && unaccepted_loss(*state)) {
        summary->synchronous = false;
        if (summary->loss == failover_loss::none) summary->loss = failover_loss::unknown;
    }
    if (summary->loss != failover_loss::unknown) summary->synchronous = false;
    return summary;
}

void failover_summaries::record_own() {
    summarize_election();
    if (!own_ || !last_ || last_->timeline != own_->timeline || node_.cluster.state() == nullptr)
        return own_.reset();
    const duration since = platform::boot_now() - promoted_at_;
    const bool has_ended = commit_outage_.first == recorded_;
    const bool lasts = !has_ended && node_.cluster.leads();
    if (has_ended) {
        last_->commit_outage_seconds = last_->outage_seconds = commit_outage_.second;
        last_->outage_is_minimum = own_->began_unseen;
    } else if (lasts) {
        last_->outage_seconds = last_->promotion_seconds.value_or(0) + seconds(since);
    }
    const duration patience =
        node_.cluster.state()->settings.degrade_delay + summary_event_patience;
    if ((!lasts || since >= patience) && !std::exchange(own_->announced, true))
        announce(*with_age());
    if (!lasts) own_.reset();
}

// Once for each election of this node that has led to a promotion.
void failover_summaries::summarize_election() {
    const std::optional<election_record>& won = node_.cluster.core().last_election();
    if (!won || won->timeline == recorded_ || node_.cluster.state() == nullptr) return;
    const auto& milestones = node_.events.history.reign();
    const auto elected = milestones.find("elected");
    const auto promoted = milestones.find("promoted");
    if (elected == milestones.end() || promoted == milestones.end() ||
        promoted->second.at < elected->second.at)
        return;
    const timeline_id timeline = timeline_of(promoted->second.what, won->timeline);
    if (!node_.cluster.state()->gave_out(timeline)) return;  // it is listed in a moment
    recorded_ = won->timeline;
    const node_id self = node_.cluster.id();
    if (!is_failover(*won, self)) return;
    promoted_at_ = promoted->second.at;
    const node_status own = node_.peers.own_status();
    const bool unsafe_commits = !unsafe_commits_of(node_.peers.status(won->last_primary)).empty() ||
                                !unsafe_commits_of(&own).empty();
    // The estimate relies on the position that won the election.
    const bool ended_early =
        std::ranges::any_of(node_.events.history.decisions(), [&](const auto& each) {
            return each.what.name == "wal_not_replayed" && each.at >= elected->second.at;
        });
    // R54: a daemon that has not heard the primary may know an old confirmed position, and WAL may
    // have been damaged after it.
    const bool unproven = won->before.sync && !won->last_heard && !won->last_wal;
    const loss_estimate lost =
        ended_early || unproven ? loss_estimate{} : estimate_loss(*won, unsafe_commits);
    // A commit whose wait was cancelled is in WAL that no standby need have. Where none is left
    // on the former primary, there can be no such commit.
    const bool has_all_wal = won->last_wal && won->last_wal->timeline == won->position.timeline &&
                             *won->last_wal <= won->position;
    const bool covered = lost.is == failover_loss::none;
    api::failover_summary summary{
        .failed_id = won->last_primary,
        .failed = former_primary_name(*won, node_.cluster.state()),
        .promoted = api::name_or_id(won->before, self),
        .timeline = timeline,
        .cause = won->cause,
        .choice = reason_for_choice(*won, self),
        .outage_seconds =
            seconds(promoted_at_ - won->last_heard.value_or(node_.host.process.started)),
        .outage_is_minimum = true,
        .loss = covered && !has_all_wal ? failover_loss::unknown : lost.is,
        .synchronous = covered && won->before.sync.has_value(),
        .lost_bytes = lost.bytes};
    if (lost.window) summary.loss_window_seconds = seconds(*lost.window);
    summary.promotion_seconds = summary.outage_seconds;
    last_ = summary;
    node_.events.damage.raise({.kind = api::damage_kind::failover,
                               .subject = fmt::format("{}/{}", self, timeline),
                               .timeline = won->position.timeline,
                               .failover = api::failover_facts{.failed = summary.failed_id,
                                                               .name = summary.failed,
                                                               .successor = timeline,
                                                               .estimate = summary.loss,
                                                               .bytes = summary.lost_bytes,
                                                               .synchronous = summary.synchronous,
                                                               .bypassed = unsafe_commits}});
    node_.cluster.changes.notify();
    own_ = own_failover{.timeline = timeline, .began_unseen = !won->last_heard};
}

void failover_summaries::announce(api::failover_summary summary) {
    describe(summary);
    node_.events.record({severity::warning,
                         "failover_summary",
                         fmt::format("{}", fmt::join(summary.sentences, " ")),
                         {{"failed", summary.failed},
                          {"promoted", summary.promoted},
                          {"timeline", fmt::to_string(summary.timeline)},
                          {"outage_seconds", fmt::format("{:.1f}", summary.outage_seconds)},
                          {"loss", api::encode(summary.loss).get<std::string>()},
                          {"synchronous", summary.synchronous ? "true" : "false"},
                          {"lost_bytes", fmt::to_string(summary.lost_bytes)}}});
}

// Asks the other nodes once for each timeline, and so after each restart of this daemon too; and
// again when commits have resumed.
task<void> failover_summaries::update() {
    record_own();
    check_resolved();
    const cluster_state* state = node_.cluster.state();
    if (state == nullptr || (state->last_timeline() == fetched_ && !commits_waited_)) co_return;
    const timeline_id timeline = state->last_timeline();
    // This node may have been in another cluster, or on the other side of a forced quorum.
    if (last_ && !state->gave_out(last_->timeline)) last_.reset();
    const node_view view = node_.cluster.view();
    if (state->timelines.size() < 2 || !view.writable) co_return;
    const node_status* const primary = node_.peers.status(view.leader);
    const bool waiting = primary == nullptr || !primary->writable ||
                         !primary->commits.value_or(api::obstacles()).empty();
    if (timeline == fetched_ && waiting) co_return;
    bool complete = view.leader == node_.cluster.id();
    bool leader_has_summary = false;
    const api::last_failover_request request;
    std::vector<node_id> asked;
    std::vector<task<api::reply<api::last_failover_response>>> calls;
    for (const member& m : state->members) {
        if (m.id == node_.cluster.id()) continue;
        asked.push_back(m.id);
        calls.push_back(node_.peers.call(m.id, request, summary_limit));
    }
    const auto replies = co_await all_of(std::move(calls));
    for (std::size_t i = 0; i < asked.size(); ++i) {
        complete = complete || (asked[i] == view.leader && replies[i].answered);
        if (!replies[i]) continue;
        const std::optional<api::failover_summary>& theirs = replies[i]->summary;
        if (asked[i] == view.leader) leader_has_summary = theirs.has_value();
        if (theirs && last_ && last_->timeline == theirs->timeline &&
            !last_->commit_outage_seconds && theirs->commit_outage_seconds) {
            last_->commit_outage_seconds = theirs->commit_outage_seconds;
            last_->outage_seconds = theirs->outage_seconds;
            last_->outage_is_minimum = theirs->outage_is_minimum;
        }
        if (!theirs || theirs->timeline > timeline ||
            (last_ && last_->timeline >= theirs->timeline))
            continue;
        last_ = theirs;
        const std::chrono::duration<double> age(std::clamp(theirs->age_seconds, 0.0, 1e9));
        promoted_at_ = platform::boot_now() - std::chrono::duration_cast<duration>(age);
    }
    if (complete) fetched_ = timeline;
    // Only the primary that was promoted can still report the end of the outage.
    const bool end_is_due = last_ && !last_->commit_outage_seconds && last_->timeline == timeline &&
                            last_->promotion_seconds && view.leader != node_.cluster.id() &&
                            leader_has_summary;
    commits_waited_ = waiting || end_is_due;
    check_resolved();
}

// A later failure of the same node does not reopen the failover.
void failover_summaries::check_resolved() {
    if (!last_ || last_->resolved) return;
    const node_status own = node_.peers.own_status();
    const node_status* failed = live_status(node_, last_->failed_id, own);
    last_->resolved = node_.cluster.find(last_->failed_id) == nullptr ||
                      (failed != nullptr && failed->timeline >= last_->timeline &&
                       (failed->streaming || failed->writable));
}

// The facts of the failover stay as they are; what is left to do follows the present state.
void failover_summaries::describe(api::failover_summary& s) const {
    const cluster_state& state = *node_.cluster.state();
    const node_status own = node_.peers.own_status();
    const node_status* failed = live_status(node_, s.failed_id, own);
    const bool removed = state.find(s.failed_id) == nullptr;
    s.sentences = {
        fmt::format("\"{}\" took over from \"{}\" because {}.", s.promoted, s.failed, s.cause),
        fmt::format("\"{}\" was chosen because {}.", s.promoted, s.choice), outage_sentence(s),
        loss_sentence(s)};
    s.routine.clear();
    // In a pair there is no choice to explain.
    if (std::ranges::count(state.members, node_role::data, &member::role) <= 2)
        s.routine.push_back(s.sentences[1]);
    if (const auto lost = unaccepted_loss(state)) {
        s.sentences.back() = fmt::format(R"(The primary lacks {}; see "replctl cluster show".)",
                                         describe_lost_wal(state, *lost));
        return;
    }
    if (removed)
        s.sentences.push_back(fmt::format("\"{}\" is no longer a member.", s.failed));
    else if (!s.resolved)
        s.sentences.push_back(rejoin_advice(state, s.failed, failed));
    else
        s.sentences.push_back(fmt::format("\"{}\" has rejoined.", s.failed));
    // The warning about that node says what to do.
    if (!removed && !s.resolved && (failed == nullptr || !failed->troubles.empty()))
        s.routine.push_back(s.sentences.back());
    if (s.loss != failover_loss::none && !removed && (s.resolved || !s.synchronous))
        s.sentences.push_back(
            s.resolved
                ? "Run \"replctl cluster lost\" to see what was discarded."
                : "Once it has rejoined, \"replctl cluster lost\" shows what was discarded.");
    const auto data_nodes =
        std::count_if(state.members.begin(), state.members.end(), [&](const member& m) {
            return m.role == node_role::data && live_status(node_, m.id, own) != nullptr;
        });
    if (!s.resolved && state.sync && state.settings.strict &&
        data_nodes <= static_cast<std::ptrdiff_t>(state.settings.synchronous))
        s.sentences.emplace_back(
            "Commits are blocked until enough standbys are back, or you run \"replctl cluster "
            "settings strict off\".");
}

}  // namespace repld
