#include "core/remedy.hpp"

#include <algorithm>
#include <tuple>

#include "core/assert.hpp"
#include "core/confirmed.hpp"
#include "core/promises.hpp"
#include "core/quorum.hpp"
#include "core/ranking.hpp"
#include "core/rules.hpp"
#include "core/sync_set.hpp"

namespace repld {

namespace {

using step = remedy::step;

// The reports, judged by the newest value in the era of one of them.
class situation {
public:
    situation(node_id from, const node_reports& reports)
        : reports_(reports), newest_(*reports.at(from).accepted) {
        for (const auto& [id, r] : reports)
            if (in_era(r) && newest_.older_than(*r.accepted)) newest_ = *r.accepted;
        for (const auto& [id, r] : reports) {
            if (!in_era(r)) continue;
            confirmed_ = std::max(confirmed_, r.confirmed);
            if (r.written && (!written_ || r.written->newer_than(*written_))) written_ = r.written;
        }
        // R26: a node with an older value does not know yet that it has strayed.
        for (auto& [id, r] : reports_) {
            if (!in_era(r) || !is_of_another(value(), id, r.strayed)) continue;
            r.position.reset();
            r.held.reset();
            r.held_is_read = false;
            r.holds_nothing = r.unsure = true;
        }
    }

    [[nodiscard]] bool in_era(const node_report& r) const {
        return r.accepted && r.accepted->value.era() == value().era();
    }
    [[nodiscard]] const cluster_state& value() const { return newest_.value; }
    [[nodiscard]] wal_position counts(const node_report& r) const {
        return in_era(r) ? measured(value(), r.position, r.settled, r.ancestors) : wal_position{};
    }
    [[nodiscard]] wal_position counts(node_id id) const { return counts(reports_.at(id)); }
    [[nodiscard]] remedy judge(node_id at) const;

private:
    [[nodiscard]] const node_report* find(node_id id) const {
        const auto it = reports_.find(id);
        return it == reports_.end() ? nullptr : &it->second;
    }
    [[nodiscard]] bool lacks_position(node_id id) const {
        const member* m = value().find(id);
        const node_report& r = reports_.at(id);
        return m != nullptr && m->role == node_role::data && r.accepted && !r.position &&
               !r.holds_nothing && !r.accepted->value.is_out_of_service(id);
    }
    // R15: it votes, but says nothing about its WAL.
    [[nodiscard]] bool abstains(node_id id) const {
        const node_report* r = find(id);
        return r != nullptr && r->accepted && !r->position && !r->holds_nothing &&
               (r->abstains || r->accepted->value.is_out_of_service(id));
    }
    [[nodiscard]] bool can_vote(node_id id) const {
        const node_report* r = find(id);
        return r != nullptr && r->cannot_vote.empty() && !r->went_back;
    }
    [[nodiscard]] bool has_majority(const std::function<bool(node_id)>& votes) const {
        return count_votes(value(), [&](node_id id) {
                   return votes(id) ? ballot_answer::yes : ballot_answer::no;
               }) == tally::won;
    }
    [[nodiscard]] bool can_salvage(const node_report& own, const node_report& from) const {
        if (!from.held || !from.serves_held || own.salvage_failed || !value().settings.file_edits)
            return false;
        return locate(value(), *from.held).counts.timeline == own.position->timeline ||
               (from.held_is_read &&
                locate(value(), *own.position).is == lineage::relation::on_branch);
    }
    // R16, R26. Precondition: `r` has a position.
    [[nodiscard]] bool is_on_history(node_id id, const node_report& r) const {
        const auto place = locate(value(), by_history(value(), r.ancestors, *r.position)).is;
        return place == lineage::relation::on_branch ||
               (place == lineage::relation::diverged &&
                was_never_promoted(value(), id, *r.position, written_));
    }
    [[nodiscard]] wal_position after_salvage(const node_report& own) const;
    void describe_cost(remedy& found) const;
    void weigh_held_wal(remedy& found) const;
    [[nodiscard]] step step_for(node_id at) const;
    [[nodiscard]] step step_with_majority(node_id at) const;

    node_reports reports_;
    accepted_value newest_;
    wal_position confirmed_{};
    std::optional<last_written> written_;
};

// With the WAL of the servers that stay down. Precondition: `own` has a position.
wal_position situation::after_salvage(const node_report& own) const {
    wal_position end = counts(own);
    for (const auto& [id, r] : reports_)
        if (in_era(r) && r.held_is_read && can_salvage(own, r))
            end = std::max(end, locate(value(), *r.held).counts);
    return end;
}

// R16, R20, R25, R37. Precondition: a majority can vote, and `at` has a position.
step situation::step_with_majority(node_id at) const {
    REPLD_ASSERT(reports_.at(at).position.has_value());
    const node_report& own = reports_.at(at);
    const lineage place = locate(value(), by_history(value(), own.ancestors, *own.position));
    const auto agrees = [&](node_id id) {
        return can_vote(id) && (!lacks_position(id) || abstains(id)) &&
               counts(reports_.at(id)) <= place.counts;
    };
    // It would wait for a node with more WAL, which neither can be elected nor can supply it.
    const bool outdone = std::any_of(reports_.begin(), reports_.end(), [&](const auto& other) {
        return counts(other.second) > place.counts &&
               locate(value(), *other.second.position).is == lineage::relation::diverged &&
               !is_on_history(other.first, other.second);
    });
    if (!is_on_history(at, own) || outdone || !has_majority(agrees) ||
        is_unproven(value(), at, own.origin, own.position->timeline))
        return step::accept_data_loss;
    bool insist = false;
    if (const auto& sync = value().sync) {
        const wal_position end = after_salvage(own);
        const auto has = [&](const wal_position& p) {
            return lacks_confirmed(value(), end, p) == 0;
        };
        const auto holds = [&](node_id id) {
            if (!agrees(id)) return false;
            const node_report& r = reports_.at(id);
            return has(r.shrunk_from) && (!abstains(id) || (r.held_is_read && has(*r.held)));
        };
        const auto of_set = [&](node_id id) {
            const bool yes =
                holds(id) && (!reports_.at(id).unsure || unsure_data_counts(value(), id, at));
            return yes ? ballot_answer::yes : ballot_answer::no;
        };
        const bool holds_everything = value().leader == at && !own.unsure && holds(at);
        if (!sync->members.contains(at) || !has(confirmed_) ||
            (!holds_everything && count_sync(*sync, of_set) != tally::won))
            return step::accept_data_loss;
        const auto unsure = [&](node_id id) { return reports_.at(id).unsure; };
        const bool leader_is_sure = agrees(value().leader) && !unsure(value().leader);
        if (asks_for_all(value()) && !leader_is_sure &&
            std::any_of(sync->members.begin(), sync->members.end(), unsure))
            for (const member& m : value().members) {
                if (m.role != node_role::data || holds(m.id)) continue;
                if (find(m.id) != nullptr && !abstains(m.id)) return step::accept_data_loss;
                insist = true;
            }
    }
    if (!insist && own.why_not_candidate.empty()) return step::wait;
    const member& self = *value().find(at);
    const member* as_known = own.accepted->value.find(at);
    for (const member* m : {&self, as_known}) insist = insist || (m != nullptr && !m->electable());
    return insist ? step::promote_by_force : step::promote;
}

step situation::step_for(node_id at) const {
    const node_report& own = reports_.at(at);
    const member* self = value().find(at);
    const bool superseded = own.other_era && includes(own.other_era->era, value().era());
    if (superseded && (own.other_era_answers || !own.position)) return step::join;
    const bool majority = has_majority([&](node_id id) { return can_vote(id); });
    if (own.leads_without_primary) return majority ? step::resume : step::resume_by_force;
    if (std::any_of(reports_.begin(), reports_.end(),
                    [&](const auto& r) { return in_era(r.second) && r.second.lease_runs; }))
        return step::none;
    if (self == nullptr || self->role != node_role::data) return step::no_usable_data;
    if (value().paused && !own.pause_overridden)
        return value().leader == at && own.accepted->value.paused ? step::resume
                                                                  : step::resume_by_force;
    if (!own.position || !own.cannot_vote.empty()) return step::no_usable_data;
    if (own.other_era || own.went_back || !majority) return step::force_quorum;
    return step_with_majority(at);
}

void situation::describe_cost(remedy& found) const {
    const node_report& own = reports_.at(found.at);
    for (const member& m : value().members) {
        const node_report* r = find(m.id);
        if (r != nullptr && r->went_back)
            found.hindered[m.id] =
                "its state directory is outdated, and it has not been readmitted yet";
        else if (r != nullptr && !r->cannot_vote.empty())
            found.hindered[m.id] = r->cannot_vote;
        else if (r != nullptr && lacks_position(m.id))
            found.hindered[m.id] = r->why_not_candidate;
        if (m.id == found.at) continue;
        const bool hindered = found.hindered.contains(m.id);
        if (m.role == node_role::data &&
            (r == nullptr || hindered || abstains(m.id) || counts(*r) > counts(own)))
            found.may_have_more.insert(m.id);
        if (found.what != step::force_quorum) continue;
        if (r == nullptr || hindered) found.lost.insert(m.id);
        if (hindered) found.stop.insert(m.id);
    }
    // R20: an election by the rules loses no acknowledged commit.
    if (value().sync && found.what < step::accept_data_loss &&
        (value().sync->slack() > 0 || (value().leader == found.at && !own.unsure)))
        return found.may_have_more.clear();
    if (!own.position) return;
    const lsn end = written_ ? locate(value(), written_->end).counts.end : lsn{};
    if (end > own.position->end) found.known_loss = end.value - own.position->end.value;
    for (const auto& [id, r] : reports_)
        for (const wal_position& held : {r.confirmed, r.shrunk_from})
            if (in_era(r))
                found.lacks_confirmed =
                    std::max(found.lacks_confirmed, lacks_confirmed(value(), counts(own), held));
    found.known_loss = std::max(found.known_loss, found.lacks_confirmed);
    if (in_force(rule::held_wal_kept)) weigh_held_wal(found);
}

// R43. Precondition: `found.at` has a position.
void situation::weigh_held_wal(remedy& found) const {
    const node_report& own = reports_.at(found.at);
    // R16: nothing is fetched from a server that has left the history, or may have.
    wal_position fetchable = counts(own);
    for (const auto& [id, r] : reports_)
        if (r.position && value().find(id) != nullptr &&
            !is_unproven(value(), id, r.origin, r.position->timeline) &&
            by_history(value(), r.ancestors, *r.position) == *r.position && is_on_history(id, r))
            fetchable = std::max(fetchable, counts(r));
    node_set supplies;
    for (const auto& [id, r] : reports_) {
        if (!in_era(r) || value().find(id) == nullptr) continue;
        if (r.held_is_read && can_salvage(own, r)) supplies.insert(id);
        const wal_position held = r.held ? locate(value(), *r.held).counts : counts(r);
        const std::uint64_t bytes = wal_lacking(counts(own), held);
        if (bytes == 0) continue;
        found.must_reach = std::max(found.must_reach, held);
        found.known_loss = std::max(found.known_loss, bytes);
        if (r.position && found.what == step::wait) continue;
        if (!can_salvage(own, r) && wal_lacking(fetchable, held) > 0) found.stranded[id] = bytes;
    }
    if (found.what != step::promote && found.what != step::promote_by_force) return;
    if (!found.stranded.empty()) found.what = step::accept_data_loss;
    // The command is refused unless it can fetch their WAL.
    if (found.stranded.empty())
        for (const node_id id : supplies) found.may_have_more.erase(id);
}

remedy situation::judge(node_id at) const {
    remedy found{step_for(at), at};
    found.newest = newest_;
    if (found.what != step::none) describe_cost(found);
    return found;
}

}  // namespace

remedy remedy_for(node_id candidate, const node_reports& reports) {
    return situation(candidate, reports).judge(candidate);
}

remedy recommend(node_id asking, const node_reports& reports) {
    const situation all(asking, reports);
    remedy best = all.judge(asking);
    if (best.what == step::join && reports.at(asking).other_era_answers) return best;
    // WAL comes first, unless a node is elected anyway or a pause has to end.
    const auto rank = [&](const remedy& r) {
        const bool usable = r.what != step::no_usable_data && r.what != step::join;
        const bool on_leader = r.what == step::resume || reports.at(r.at).leads_without_primary;
        return std::tuple(usable, r.what == step::wait || on_leader,
                          r.what != step::resume_by_force, all.counts(r.at),
                          -static_cast<int>(r.what), -static_cast<std::int64_t>(r.at));
    };
    for (const auto& [id, report] : reports) {
        if (!all.in_era(report) || report.accepted->value.find(id) == nullptr) continue;
        if (remedy other = all.judge(id); rank(other) > rank(best)) best = std::move(other);
    }
    // Waiting does not help with a server that runs and cannot supply its WAL.
    const auto is_down = [&](const auto& node) { return !reports.at(node.first).position; };
    if (best.what == step::accept_data_loss && std::ranges::any_of(best.stranded, is_down))
        best.what = step::wait;
    return best;
}

}  // namespace repld
