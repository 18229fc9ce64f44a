#include "core/sync_set.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <iterator>

#include "core/rules.hpp"

namespace repld {

namespace {

node_set without(node_set set, node_id id) {
    set.erase(id);
    return set;
}

node_set united(const node_set& a, const node_set& b) {
    node_set all = a;
    all.insert(b.begin(), b.end());
    return all;
}

bool is_in(const std::optional<synchronous_set>& set, node_id id) {
    return set.has_value() && set->members.contains(id);
}

// R45. Leaves at most `wanted` - 1 standbys of the primary's location in `order`, so that any
// `wanted` confirmations include a remote one. Does nothing, and returns 0, if commits would then
// wait for a remote standby that cannot confirm them. Otherwise returns the remote standby that
// must be in S to be promoted.
node_id prefer_remote(std::vector<standby_choice>& order, unsigned wanted, bool strict,
                      const std::optional<synchronous_set>& present) {
    const auto is_local_member = [&](const standby_choice& c) {
        return !c.remote && is_in(present, c.id);
    };
    const bool in_effect =
        static_cast<unsigned>(std::count_if(order.begin(), order.end(), is_local_member)) < wanted;
    const auto electable = [](const standby_choice& c) { return c.remote && c.priority > 0; };
    auto anchor = std::find_if(order.begin(), order.end(), [&](const standby_choice& c) {
        const bool stays = in_effect && is_in(present, c.id) && (c.streaming || !c.gone);
        return electable(c) && (stays || (c.streaming && !c.lags));
    });
    if (anchor == order.end() && strict)
        anchor = std::find_if(order.begin(), order.end(), electable);
    if (anchor == order.end() || !in_force(rule::standbys_by_location)) return 0;
    const node_id id = anchor->id;
    std::vector<standby_choice> local;
    std::copy_if(order.begin(), order.end(), std::back_inserter(local),
                 [](const standby_choice& c) { return !c.remote; });
    std::stable_partition(local.begin(), local.end(), [&](const standby_choice& c) {
        return c.streaming || (is_in(present, c.id) && !c.gone);
    });
    node_set excess;
    for (std::size_t i = wanted - 1; i < local.size(); ++i) excess.insert(local[i].id);
    std::erase_if(order, [&](const standby_choice& c) { return excess.contains(c.id); });
    return id;
}

unsigned count(const node_set& set) {
    return static_cast<unsigned>(set.size());
}

std::string needed_of(unsigned needed, const node_set& set, const cluster_state& state) {
    std::vector<std::string> names;
    for (const node_id id : set) {
        const member* m = state.find(id);
        names.push_back(m != nullptr ? m->name : quoted_name(nullptr, id));
    }
    if (needed != names.size()) return fmt::format("any {} of {}", needed, fmt::join(names, ", "));
    if (needed == 1) return names.front();
    if (needed == 2) return fmt::format("both {} and {}", names.front(), names.back());
    return fmt::format("all of {}", fmt::join(names, ", "));
}

}  // namespace

bool covers(const synchronous_set& set, const commit_rule& rule, node_id primary) {
    if (rule.hold) return true;
    node_set all = united(set.members, rule.standbys);
    all.insert(primary);
    const unsigned needed = std::min(rule.needed, count(rule.standbys));
    // More than there are to confirm: nothing is ever acknowledged.
    if (rule.needed > count(rule.standbys)) return true;
    return set.quorum + needed >= count(all);
}

bool may_continue_alone(const cluster_state& state) {
    return state.sync && state.paused && state.paused->work == 0 && !state.paused->dissolves &&
           !state.settings.strict;
}

unsigned required_standbys(const cluster_state& state) {
    if (!state.sync) return 0;
    if (!may_continue_alone(state)) return state.sync->slack();
    return std::min(state.settings.synchronous, count(state.sync->members) - 1);
}

tally count_sync(const synchronous_set& set, const std::function<ballot_answer(node_id)>& answer) {
    unsigned yes = 0;
    unsigned open = 0;
    for (const node_id id : set.members) {
        const auto said = answer(id);
        if (said == ballot_answer::yes) ++yes;
        if (said == ballot_answer::none) ++open;
    }
    if (yes >= set.quorum && set.quorum > 0) return tally::won;
    return yes + open < set.quorum || set.quorum == 0 ? tally::lost : tally::pending;
}

commit_rule matching_rule(const synchronous_set& set, node_id primary, unsigned at_least) {
    commit_rule rule;
    rule.standbys = without(set.members, primary);
    rule.needed = std::max(set.slack(), at_least);
    if (rule.standbys.empty()) rule.needed = at_least;
    return rule;
}

sync_step next_step(const synchronous_set& set, const commit_rule& in_effect,
                    const sync_target& target, node_id primary) {
    using kind = sync_step::kind;
    const commit_rule wanted{without(target.members, primary), target.needed, false};
    synchronous_set last = set;
    last.members = target.members;
    // With `strict` a target may ask for more standbys than there are. Only the existing ones are
    // certain.
    const unsigned promised = target.asks_all ? 0 : target.needed;
    const unsigned certain_then = std::min(promised, count(wanted.standbys));
    last.quorum = count(target.members) - certain_then;
    std::erase_if(last.readmitted,
                  [&](const auto& entry) { return !target.members.contains(entry.first); });
    if (in_effect == wanted) {
        if (set.members == last.members && set.quorum == last.quorum) return {kind::done, set, {}};
        // The wait for the flushes begins only if the registered set covers the rule in effect.
        if (covers(set, wanted, primary)) return {kind::wait_for_flush, last, {}};
    }
    synchronous_set first = set;
    first.members = united(united(set.members, in_effect.standbys), target.members);
    first.members.insert(primary);
    // A rule that holds or asks for more than its list has acknowledges nothing new.
    unsigned certain = std::min(in_effect.hold ? 0U : in_effect.needed, promised);
    certain = std::min(certain, count(in_effect.standbys));
    // The slack is the number of standbys that certainly hold the earlier commits. After a change
    // that was interrupted behind its second step, the rule in effect promises more than that.
    if (in_force(rule::slack_never_grows)) certain = std::min(certain, set.slack());
    first.quorum = count(first.members) - certain;
    if (!in_force(rule::flushed_before_shrinking) && in_effect == wanted)
        return {kind::wait_for_flush, last, {}};
    const bool registered = first.members == set.members && first.quorum == set.quorum;
    if (!in_force(rule::rule_in_between)) {
        const bool there = set.members == last.members && set.quorum == last.quorum;
        if (!there) return {kind::change_register, last, {}};
    } else if (!registered && in_force(rule::register_first)) {
        return {kind::change_register, first, {}};
    }
    return {kind::change_rule, set, wanted};
}

std::optional<synchronous_set> with_successor(synchronous_set set, const member& successor) {
    if (set.members.contains(successor.id)) return set;
    if (!successor.may_be_synchronous() || set.keeps_owners_list) return std::nullopt;
    set.members.insert(successor.id);
    ++set.quorum;
    return set;
}

sync_target choose_target(node_id primary, unsigned wanted, bool strict,
                          const std::vector<standby_choice>& others,
                          const std::optional<synchronous_set>& present) {
    const auto member_now = [&](node_id id) { return is_in(present, id); };
    std::vector<standby_choice> order = others;
    // S needs a standby that can be elected, even one that is to stream from another standby.
    const bool can_lead = std::any_of(order.begin(), order.end(), [&](const standby_choice& c) {
        return !c.cascades && c.priority > 0 && (c.streaming || (member_now(c.id) && !c.gone));
    });
    for (auto& c : order) c.cascades = c.cascades && (can_lead || c.priority <= 0);
    std::sort(order.begin(), order.end(), [&](const auto& a, const auto& b) {
        const auto rank = [&](const standby_choice& c) {
            return std::make_tuple(c.cascades, !member_now(c.id), c.priority <= 0, -c.priority,
                                   c.id);
        };
        return rank(a) < rank(b);
    });
    node_id anchor = prefer_remote(order, wanted, strict, present);
    if (anchor == 0) {
        // Present members with priority 0 must not crowd out the only standby that can be elected.
        const auto first = std::find_if(order.begin(), order.end(), [&](const auto& c) {
            return !c.cascades && c.priority > 0 && (c.streaming || (member_now(c.id) && !c.gone));
        });
        if (first != order.end()) anchor = first->id;
    }
    sync_target target{{primary}, 0};
    const std::size_t most = 1 + 2 * static_cast<std::size_t>(wanted);
    std::size_t confirming = 0;
    const auto take = [&](const standby_choice& c) {
        if (target.members.size() >= most || (c.cascades && confirming >= wanted)) return;
        if (target.members.insert(c.id).second && c.streaming) ++confirming;
    };
    for (auto c : order) {
        c.cascades = false;
        if (c.id == anchor) take(c);
    }
    for (const auto& c : order)  // a member that is in and not gone stays, streaming or not
        if (!c.cascades && member_now(c.id) && (c.streaming || !c.gone)) take(c);
    for (const auto& c : order)
        if (!c.cascades && c.streaming) take(c);
    for (const auto& c : order)
        if (c.cascades && (c.streaming || (member_now(c.id) && !c.gone))) take(c);
    if (strict) {
        // Too few standbys: absent ones are listed too. Commits then wait, and are never held by
        // the primary alone.
        for (const auto& c : order)
            if (count(target.members) < 1 + wanted && member_now(c.id)) target.members.insert(c.id);
        for (const auto& c : order)
            if (count(target.members) < 1 + wanted) target.members.insert(c.id);
    }
    target.needed = strict ? wanted : std::min(wanted, count(target.members) - 1);
    return target;
}

std::string describe(const synchronous_set& set, const cluster_state& state) {
    return needed_of(set.quorum, set.members, state);
}

std::string describe(const commit_rule& rule, const cluster_state& state) {
    if (rule.hold) return "a majority of the voters to respond";
    if (rule.needed == 0) return "no standby";
    if (rule.standbys.empty()) return "a standby to join";
    return needed_of(rule.needed, rule.standbys, state);
}

}  // namespace repld
