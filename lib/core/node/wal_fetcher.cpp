#include "core/node/wal_fetcher.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/assert.hpp"
#include "core/promises.hpp"
#include "core/ranking.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

bool can_take(const server_observation& server, const std::optional<unsent_wal>& offer) {
    return offer && server.position && server.position->timeline == offer->end.timeline;
}

std::vector<std::pair<std::string, std::string>> evidence_of(const salvage_wal& task,
                                                             const server_task_done& e,
                                                             const wal_position& reached) {
    return {{"bytes", std::to_string(e.salvaged)},
            {"position", to_string(reached)},
            {"written", to_string(task.target)}};
}

// R43: an operator's request ends if the WAL that it has to keep cannot be fetched.
void withdraw_request(standing& role, const wal_position& reached) {
    if (wal_lacking(reached, role.must_reach()) == 0) return;
    role.ask_until({});
    role.stop_fetching();
}

}  // namespace

bool wal_fetcher::is_exhausted(const candidacy& c, const cluster_state& known) const {
    const unsigned attempts_max = known.sync || standing_.waives_missing_wal() ? 3 : 2;
    return c.caught_up >= attempts_max || now_ >= c.fetches_until;
}

void wal_fetcher::tell_not_fetched(const candidacy& c, const std::string& why) {
    const cluster_state known = c.newest(durable_).value;
    if (is_exhausted(c, known)) withdraw_request(standing_, *server_.position);
    // In synchronous mode it keeps trying, but the advice must not count on that (R43).
    if (known.sync && is_exhausted(c, known)) standing_.stop_fetching();
    if (known.sync || !is_exhausted(c, known) || eligibility_.why_not_candidate()) return;
    if (!standing_.waives_missing_wal()) standing_.stop_fetching();
    out_.say(severity::warning, "salvage_failed",
             fmt::format("giving up WAL that another standby has: {}", why));
}

// R16: a candidate behind a node that cannot lead, or should not (R37), fetches the missing WAL
// from it.
bool wal_fetcher::catch_up_first(candidacy& c, bool from_stopped) {
    if (!in_force(rule::catches_up) || voter_.lease_granted()) return false;
    if (!standing_.fetches() && !c.newest(durable_).value.sync && !eligibility_.why_not_candidate())
        return false;
    const cluster_state known = c.newest(durable_).value;
    if (is_exhausted(c, known) || postgres_.unproven_by(known) ||
        locate(known, c.position).is != lineage::relation::on_branch)
        return false;
    node_id source = 0;
    bool source_could_win = false;
    wal_position best = locate(known, c.position).counts;
    const contender me{.position = best, .replay_time = server_.replay_time, .fit = server_.fit};
    for (const auto& [id, opinion] : c.opinions) {
        if (!opinion.can_serve || !opinion.position || standing_.gives_up_on(id, c.position))
            continue;
        const bool could_win = could_lead(known, id, opinion) && !standing_.waives_missing_wal();
        const contender ahead{.position = *opinion.position,
                              .replay_time = replay_time_of(opinion.replay_ms),
                              .fit = opinion.fit};
        if (could_win && !outweighs_lead(known.settings, me, ahead)) continue;
        // A server that left the history would send WAL that does not belong to it.
        const lineage place = locate(known, *opinion.position);
        if (shows_unproven(known, id, opinion) ||
            by_history(known, opinion.ancestors, *opinion.position) != *opinion.position ||
            (place.is != lineage::relation::on_branch &&
             !was_never_promoted(known, durable_.id, *opinion.position, durable_.written)))
            continue;
        if (!(place.counts > best)) continue;
        best = place.counts;
        source = id;
        source_could_win = could_win;
    }
    const auto has_more = [&](const auto& o) {
        return o.second.could_lead && o.second.position > best;
    };
    if (source == 0 && from_stopped && std::ranges::none_of(c.opinions, has_more) &&
        salvage_first(c, known))
        return true;
    const auto& unsent = others_.unsent();
    if (source == 0 && unsent && (unsent->tried || c.position >= unsent->end) &&
        std::ranges::none_of(c.opinions, has_more))
        withdraw_request(standing_, c.position);
    if (source == 0 || (source_could_win && !standing_.may_fetch_from_rival())) return false;
    out_.say(severity::notice, "catch_up",
             fmt::format("fetching missing WAL up to {} from {} before promotion", to_string(best),
                         durable_.name_of(source)));
    const duration own_disk = out_.speeds().for_own_disk();
    const duration stall_limit =
        ++c.caught_up * catch_up_limit + out_.speeds().for_login(source) + own_disk;
    c.fetches_until = std::min(c.fetches_until, now_ + wal_wait_limit(known.settings));
    // A rival keeps replaying meanwhile, so that wait is not lost even if the fetch fails.
    const duration rival_needs = replay_time_of(c.opinions.at(source).replay_ms);
    const boot_time latest =
        (source_could_win ? std::min(now_ + rival_needs / 2, c.fetches_until) : c.fetches_until) +
        stall_limit;
    standing_.count_fetch(source, c.position);
    c.at = candidacy::phase::catching_up;
    c.deadline = latest + own_disk + std::chrono::seconds(1);
    c.majority_since.reset();
    postgres_.note_source(source, best.timeline);
    postgres_.run(catch_up{source, best, now_ + stall_limit, latest});
    return true;
}

// R35. It comes before the count of the votes, which may depend on that member's.
bool wal_fetcher::salvage_first(candidacy& c, const cluster_state& known) {
    salvage_wal task{0, c.position};
    for (const auto& [id, opinion] : c.opinions) {
        if (!opinion.can_send || !opinion.position || shows_unproven(known, id, opinion) ||
            standing_.gives_up_on(id, c.position))
            continue;
        const wal_position end = locate(known, *opinion.position).counts;
        if (end > task.target) task = {id, end};
    }
    if (task.source == 0 || !known.settings.file_edits) return false;
    ++c.caught_up;
    task.latest = c.fetches_until =
        std::min(c.fetches_until, now_ + wal_wait_limit(known.settings));
    standing_.count_fetch(task.source, c.position);
    c.at = candidacy::phase::catching_up;
    c.deadline = boot_time::max();  // the task ends when it stalls
    c.majority_since.reset();
    if (task.target.timeline != c.position.timeline)
        postgres_.note_source(task.source, task.target.timeline);
    postgres_.run(task);
    return true;
}

void wal_fetcher::hear_offer(const candidacy& c, node_id from, const prevote_answer& m) {
    // Its release may have been lost, or never sent.
    if (const accepted_value& newest = others_.newest(); m.unsent) {
        if (newest.value.leader == from && m.unsent->timeline == newest.value.last_timeline())
            note_unsent(newest.under, *m.unsent);
        else if (m.unsent->timeline == c.position.timeline && !can_take(server_, others_.unsent()))
            others_.hear_unsent({from, *m.unsent});
    }
}

void wal_fetcher::note_unsent(const ballot& of, const wal_position& end) {
    // That ballot may be higher than the one under which the primary wrote, and even higher than
    // that of the next leader. So the ballot of the primary's own report counts, if there is one.
    last_written told{of, end};
    if (const auto& known = durable_.written; known && known->under.node == of.node)
        told = {known->under, end, known->verified, false, known->archived};
    out_.change().hear_written(told);
    // The offer of an earlier primary stays if only that one is of use.
    if (can_take(server_, unsent_wal{of.node, end}) || !can_take(server_, others_.unsent()))
        others_.hear_unsent({of.node, end});
}

// Precondition of both: the server's position is the one after it.
void wal_fetcher::tell_recovered(const salvage_wal& task, const server_task_done& e) {
    if (e.salvaged == 0) return;
    out_.say(severity::notice, "salvaged",
             fmt::format("recovered {} of WAL that {} had not sent", format_size(e.salvaged),
                         durable_.name_of(task.source)),
             evidence_of(task, e, *server_.position));
}

void wal_fetcher::tell_salvaged(const salvage_wal& task, const server_task_done& e) {
    REPLD_ASSERT(server_.position.has_value());
    tell_recovered(task, e);
    if (const std::uint64_t lost = eligibility_.known_loss(); lost > 0)
        out_.say(severity::warning, "salvage_failed",
                 fmt::format("could not recover {} of WAL that {} had not sent: {}",
                             format_size(lost), durable_.name_of(task.source),
                             e.text.empty() ? "no reason was reported" : e.text),
                 evidence_of(task, e, *server_.position));
    // Once: a source that did not give it in time would hold up the next attempt as well.
    others_.ask_no_more_for_unsent();
}

}  // namespace repld
