#include "core/node/eligibility.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/node/eras.hpp"
#include "core/ranking.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

// When no lease runs any more, the last leader leaves the others so much time before it stands
// against the owner's wish.
constexpr duration others_come = std::chrono::seconds(10);

std::string unproven_text(timeline_id timeline) {
    return fmt::format("its WAL on timeline {} has not been verified against a primary", timeline);
}

}  // namespace

eligibility::eligibility(const node_config& config, outbox& out, const standing& role,
                         const own_server& postgres, const others& heard, voter& votes,
                         const leaving& leaving, const objection& objection)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      voter_(votes),
      leaving_(leaving),
      objection_(objection) {}

// P3 comes last: a node that lacks too much WAL may still ask the others, and fetch it from them
// (R16).
std::optional<std::string> eligibility::why_not_candidate() const {
    const bool asked = standing_.is_asked();
    if (auto why = why_not_candidate(asked)) return why;
    const cluster_state& newest = others_.newest().value;
    if (auto why = why_wait_for_unlogged(); why && !asked) return why;
    if (worth_salvaging()) return std::nullopt;
    if (const auto bytes = wal_lacking(*server_.position, standing_.must_reach()); bytes > 0)
        return fmt::format("it lacks {} of WAL that a reachable node holds", format_size(bytes));
    if (asked || newest.sync) return std::nullopt;
    const std::uint64_t lost = known_loss();
    if (exceeds_max_lag(newest.settings, lost))
        return fmt::format("it is {} behind the last primary, more than max_lag",
                           format_size(lost));
    return why_wait_for_primary(lost);
}

// The last primary is another node, which is likely to return, and its time is not up.
bool eligibility::may_wait_for_primary() const {
    const cluster_settings& settings = others_.newest().value.settings;
    return durable_.written && durable_.written->under.node != config_.id &&
           others_.expects_primary() &&
           settings.usable(others_.without_leader()) < settings.primary_wait;
}

// R58
std::optional<std::string> eligibility::why_wait_for_unlogged() const {
    const cluster_state& newest = others_.newest().value;
    if (!may_wait_for_primary() || !durable_.written->awaited ||
        durable_.written->under.node != newest.leader || !in_force(rule::unlogged_awaited))
        return std::nullopt;
    return fmt::format(
        "a promotion would empty the unlogged tables, so it is waiting up to {} for {} to return "
        "(primary_wait)",
        describe_duration(newest.settings.primary_wait), durable_.name_of(newest.leader));
}

// R36. Precondition: the server has a position.
std::optional<std::string> eligibility::why_wait_for_primary(std::uint64_t lost) const {
    const std::optional<last_written>& written = durable_.written;
    const duration limit = others_.newest().value.settings.primary_wait;
    if (!may_wait_for_primary() || !in_force(rule::waits_for_primary)) return std::nullopt;
    const bool same_timeline = written->end.timeline == server_.position->timeline;
    const bool behind = lost > (same_timeline ? page_header : written_unasked);
    if (!behind && !(written->outlived && in_force(rule::waits_after_shutdown)))
        return std::nullopt;
    return fmt::format(
        "{}, and is waiting up to {} for {} to return (primary_wait)",
        behind ? fmt::format("it is {} behind the last primary", format_size(lost))
               : "it may lack writes that the last primary accepted while its host was down",
        describe_duration(limit), durable_.name_of(written->under.node));
}

std::optional<std::string> eligibility::why_not_candidate(bool asked) const {
    const cluster_state* s = durable_.state();
    const member* me = durable_.self();
    if (config_.role == node_role::witness) return "it is a witness";
    if (s == nullptr || me == nullptr) return "it is not a member yet";
    if (leaving_.is_ending()) return "repld is shutting down";
    if (durable_.other_era && !standing_.waives_missing_wal()) return describe_other_era(durable_);
    const bool needed = is_needed(others_.newest().value) || standing_.is_insisted_on();
    // An operator may have changed this node while it was away.
    const member* latest = others_.newest().value.find(config_.id);
    if (latest == nullptr) latest = me;
    if (latest->drained && !needed && in_force(rule::drained_stands_back)) return "it is drained";
    if (latest->priority <= 0 && !needed) return "its priority is 0";
    if (!server_.held_back.empty() && !needed && !asked && in_force(rule::delayed_stands_back))
        return server_.held_back;
    if (!server_.start_again.empty()) return server_.start_again;
    if (server_.hangs) return "PostgreSQL hangs";
    if (!asked && standing_.steps_back())
        return "its last promotion failed, so other nodes go first";
    if (!asked && postgres_.cannot_detach()) return "its data disk is full";
    if (me->leaving && !needed) return "it is being removed from the cluster";
    if (durable_.went_back) return "its state directory is outdated";
    if (!out_.disk_ok()) return "its state directory is not writable";
    if (out_.disk_hangs()) return "writes to its state directory are hanging";
    const bool fails_over =
        !asked && (s->leader != config_.id || postgres_.shrunk_from().end.valid());
    if (fails_over && s->settings.failover == failover_mode::manual)
        return "failover is set to manual";
    const auto& limit = s->settings.failover_limit;
    if (fails_over && standing_.failovers_rest() > duration::zero())
        return fmt::format("failover_limit is reached ({} failovers within {})", limit.count,
                           describe_duration(limit.window));
    if (!asked && objection_.refusal()) return objection_.refusal();
    if (postgres_.strayed() || postgres_.foreign()) return server_.position_unknown;
    const bool resumes = postgres_.awaits_lease(others_.newest().value) && !server_.start_deferred;
    if (server_.state != server_state::standby && !resumes) {
        switch (server_.state) {
            case server_state::stopped: return "PostgreSQL is stopped";
            case server_state::starting: return "PostgreSQL is starting";
            case server_state::primary: return "PostgreSQL is writable without a lease";
            default: return "the state of PostgreSQL is unknown";
        }
    }
    if (!server_.position) return postgres_.why_no_position();
    if (postgres_.unproven() && !standing_.waives_missing_wal())
        return unproven_text(server_.position->timeline);
    return std::nullopt;
}

// If no other node may be elected, or none was, the data of this one are more important than the
// wish that it should not lead.
bool eligibility::is_needed(const cluster_state& s) const {
    if (s.sync && s.sync->members == node_set{config_.id}) return true;
    if (s.leader != config_.id) return false;
    if (s.sync && s.sync->slack() == 0) return true;
    if (postgres_.shrunk_from().end.valid()) return false;
    return others_.without_leader() >= s.settings.lease_duration + others_come ||
           std::none_of(s.members.begin(), s.members.end(), [&](const member& m) {
               return m.id != config_.id && m.electable() &&
                      (!s.sync || s.sync->members.contains(m.id));
           });
}

// Judges by the newest known value, even if this node has not accepted it.
std::optional<eligibility::obstacle> eligibility::why_not_by(const accepted_value& newest_value,
                                                             const wal_position& claimed) const {
    const cluster_state& value = newest_value.value;
    const wal_position position = by_history(value, server_.ancestors, claimed);
    const member* me = value.find(config_.id);
    if (me == nullptr || me->role != node_role::data) return obstacle{"it is no longer a member"};
    if (others_.pause_forbids(newest_value)) return obstacle{"the cluster is paused"};
    if (server_.state == server_state::stopped && server_.keeps_unlogged &&
        !postgres_.awaits_lease(value))
        return obstacle{"PostgreSQL is stopped"};
    if (postgres_.strayed_by(value))
        return obstacle{fmt::format("it wrote WAL on timeline {}, which belongs to another node",
                                    server_.strayed)};
    if (standing_.waives_missing_wal()) return std::nullopt;
    if (is_unproven(value, config_.id, durable_.origin, position.timeline))
        return obstacle{unproven_text(position.timeline)};
    switch (locate(value, position).is) {
        case lineage::relation::on_branch: break;
        case lineage::relation::diverged:
            if (was_never_promoted(value, config_.id, position, durable_.written)) break;
            return obstacle{
                fmt::format("its WAL ({}) has diverged from the cluster", to_string(position))};
        case lineage::relation::unknown_timeline:
            return obstacle{fmt::format(
                "its WAL is on timeline {}, which this cluster never assigned", position.timeline)};
    }
    if (value.sync && in_force(rule::candidate_in_s) && !value.sync->members.contains(config_.id))
        return obstacle{
            "it is not a synchronous standby",
            fmt::format("only {} can be promoted", quoted_names(value, value.sync->members))};
    return std::nullopt;
}

std::optional<eligibility::obstacle> eligibility::why_short(const cluster_state& newest_value,
                                                            const wal_position& position) const {
    const wal_position& confirmed = durable_.confirmed.last;
    const std::uint64_t bytes = lacks_confirmed(newest_value, position, confirmed);
    if (bytes == 0 || standing_.waives_missing_wal() || !in_force(rule::confirmed_wal_required))
        return std::nullopt;
    return obstacle{"it lacks WAL that synchronous standbys have confirmed",
                    fmt::format("{}, up to {}", format_size(bytes), to_string(confirmed))};
}

bool eligibility::answer(const envelope& from, const prevote_request& m) {
    prevote_answer answer;
    answer.attempt = m.attempt;
    answer.promised = std::max(durable_.promise.to, durable_.floor);
    // Any ballot above the promise and above the closed ones will do: the question is whether such
    // a ballot would pass now.
    const auto closed = durable_.closed.find(from.from);
    const term_number above = std::max({durable_.promise.to.term, durable_.floor.term,
                                        closed == durable_.closed.end() ? 0 : closed->second});
    const ballot next{above + 1, from.from};
    const bool knows_less = durable_.accepted && std::pair(m.accepted_under, m.version) <
                                                     std::pair(durable_.accepted->under,
                                                               durable_.accepted->value.version);
    // A removed node may not know that it was removed, so it is told that first. If it knows a
    // newer value than this node, it may have been added again.
    std::optional<std::string> refusal;
    if (knows_less && durable_.state()->find(from.from) == nullptr)
        refusal = "the candidate is no longer a member";
    if (!refusal) refusal = voter_.refuse_ballot(next, 0);
    if (!refusal) refusal = voter_.refuse_server();
    if (!refusal) refusal = voter_.refuse_position(m.position, m.waived);
    if (!refusal && standing_.leads()) refusal = "it is the primary";
    answer.would = !refusal;
    answer.reason = refusal.value_or("");
    answer.position = position_soon();
    answer.settled = postgres_.own_worth();
    answer.ancestors = server_.ancestors;
    answer.could_lead = config_.role == node_role::data && !why_not_candidate() &&
                        !why_not_by(*durable_.accepted, *server_.position);
    answer.can_serve = server_.state == server_state::standby && server_.position.has_value();
    answer.unsure = refusal ? postgres_.is_unsure() : voter_.is_unsure(answer.position);
    answer.written = durable_.written;
    answer.cannot_follow = server_.cannot_follow;
    answer.replay_ms = replay_ms_of(server_);
    answer.slot_readiness = server_.slot_readiness;
    answer.fit = server_.fit;
    answer.fetches = postgres_.doing<catch_up>() != nullptr;
    answer.origin = durable_.origin;
    answer.unsent = unsent();
    answer.confirmed = durable_.confirmed.last;
    answer.shrunk_from = postgres_.shrunk_from();
    answer.can_send = answer.position && postgres_.is_out_of_order() && postgres_.stored_position();
    answer.recovers =
        offers_wal() && durable_.state()->leader == config_.id && postgres_.recovers();
    if (knows_less) answer.newer = durable_.accepted;
    if (voter_.lease_granted()) {
        answer.lease_of = voter_.lease()->to;
        answer.holder_silent = !standing_.leads() && !others_.leader_claims();
    }
    out_.post(from.from, answer);
    return !refusal;
}

// --- the loss by a promotion (R35, R36) ----------------------------------------------------------

// In synchronous mode S holds all acknowledged commits. But a logical consumer gets whatever the
// primary has flushed, and would be ahead of a successor that lacks it (R48).
bool eligibility::needs_unsent_wal() const {
    return durable_.state() != nullptr && (!durable_.state()->sync || server_.has_consumers);
}

bool eligibility::offers_wal() const {
    return needs_unsent_wal() && !postgres_.holds_nothing() &&
           in_force(rule::salvages_when_answered);
}

// Also after a later election: its winner may have died before it wrote or sent anything.
std::optional<wal_position> eligibility::unsent() const {
    if (!offers_wal() || !server_.left || !durable_.state()->gave_out(server_.left->timeline) ||
        is_of_another(*durable_.state(), config_.id, server_.left->timeline))
        return std::nullopt;
    return server_.left;
}

// The WAL that the last primary certainly has and this server lacks, in bytes. A promotion would
// lose it. WAL that it wrote after the promotion of a successor does not count.
std::uint64_t eligibility::known_loss() const {
    if (!durable_.written || !server_.position) return 0;
    // It has the WAL that it wrote itself, unless its data were replaced.
    if (durable_.written->under.node == config_.id && durable_.voided == 0) return 0;
    const lsn end = postgres_.worth(durable_.written->end).end;
    return end > server_.position->end ? end.value - server_.position->end.value : 0;
}

// The WAL to fetch before this node asks for promises; nothing when it has everything or cannot
// fetch it.
std::optional<salvage_wal> eligibility::worth_salvaging() const {
    if (!others_.unsent() || others_.unsent()->tried || !in_force(rule::salvages))
        return std::nullopt;
    if (!needs_unsent_wal() || !server_.position || !others_.newest().value.settings.file_edits)
        return std::nullopt;
    // An election since then ends that timeline, though its winner may never have written: with WAL
    // from beyond that place this server would have left the history as well.
    const wal_position target = locate(others_.newest().value, others_.unsent()->end).counts;
    // On an earlier timeline it would first have to follow the dead primary onto its last one.
    if (server_.position->timeline != target.timeline || !(*server_.position < target) ||
        locate(*durable_.state(), *server_.position).is != lineage::relation::on_branch)
        return std::nullopt;
    return salvage_wal{others_.unsent()->at, target,
                       now_ + wal_wait_limit(others_.newest().value.settings)};
}

// The position that this server will have in a moment. Nodes with less WAL must not go first
// meanwhile.
std::optional<wal_position> eligibility::position_soon() const {
    const auto* fetching = postgres_.doing<salvage_wal>();
    if (fetching == nullptr || !server_.position) return server_.position;
    return std::max(*server_.position, fetching->target);
}

}  // namespace repld
