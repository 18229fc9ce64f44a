#include "policy/losses.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {
namespace {

using api::damage_entry;

// For every failover that left this tail behind.
template <class Predicate>
bool holds_for_failovers(const damage_list& record, const damage_entry& tail, Predicate holds) {
    return std::ranges::all_of(record, [&](const damage_entry& each) {
        return !is_tail_of(tail, each) || holds(*each.failover);
    });
}

// No commit in it can have returned to its client, unless its wait was cut short.
bool had_to_wait(const damage_list& record, const damage_entry& entry) {
    const api::tail_facts& tail = *entry.tail;
    return (tail.synchronous &&
            holds_for_failovers(record, entry, [](const auto& f) { return f.synchronous; })) ||
           (tail.held && tail.returned == api::early_return::none &&
            holds_for_failovers(record, entry, [](const auto& f) { return !f.bypassed; }));
}

// Only the node that wrote a tail knows what its clients were told.
const damage_entry* writers_tail(const damage_list& record, const damage_entry& entry) {
    for (const damage_entry& failover : record)
        for (const damage_entry& tail : record)
            if (is_tail_of(entry, failover) && is_tail_of(tail, failover) &&
                tail.timeline == entry.timeline && tail.tail->node == failover.failover->failed &&
                tail.tail->transactions >= entry.tail->transactions)
                return &tail;
    return nullptr;
}

failover_loss loss_of_tail(const damage_list& record, const damage_entry& entry) {
    const api::tail_facts& tail = *entry.tail;
    if (tail.transactions == 0) return tail.counted ? failover_loss::none : failover_loss::unknown;
    if (tail.returned == api::early_return::seen) return failover_loss::known;
    if (const damage_entry* const written = writers_tail(record, entry);
        written != nullptr && written->tail->node != tail.node &&
        loss_of_tail(record, *written) == failover_loss::none)
        return failover_loss::none;
    if (!tail.counted) return failover_loss::unknown;
    if (!had_to_wait(record, entry)) return failover_loss::known;
    return tail.returned == api::early_return::none ? failover_loss::none : failover_loss::unknown;
}

bool is_own_tail(const damage_entry& tail, const damage_entry& failover) {
    return is_tail_of(tail, failover) && tail.tail->node == failover.failover->failed;
}

failover_loss loss_of_failover(const damage_list& record, const damage_entry& entry) {
    bool proven = false;
    bool doubted = false;
    for (const damage_entry& each : record) {
        if (!is_tail_of(each, entry)) continue;
        const failover_loss loss = loss_of_tail(record, each);
        if (loss == failover_loss::known) return loss;
        if (!is_own_tail(each, entry)) continue;
        proven = proven || loss == failover_loss::none;
        doubted = doubted || (loss != failover_loss::none && each.tail->transactions > 0);
    }
    if (!is_settled(record, entry)) return entry.failover->estimate;
    // With synchronous_commit = off, an acknowledged commit may never have reached the WAL.
    return proven && !doubted && !entry.failover->bypassed ? failover_loss::none
                                                           : failover_loss::unknown;
}

bool is_alarming_tail(const damage_list& record, const damage_entry& entry) {
    const failover_loss loss = loss_of_tail(record, entry);
    return loss == failover_loss::known ||
           (loss == failover_loss::unknown && entry.tail->transactions > 0 &&
            !had_to_wait(record, entry));
}

// Once the former primary has told what it had, its tail speaks for the failover.
bool is_alarming_failover(const damage_list& record, const damage_entry& entry) {
    if (entry.failover->synchronous || entry.failover->estimate == failover_loss::none)
        return false;
    return std::ranges::none_of(record, [&](const damage_entry& each) {
        return is_own_tail(each, entry) && (each.tail->counted || each.tail->transactions > 0);
    });
}

}  // namespace

bool is_tail_of(const damage_entry& tail, const damage_entry& failover) {
    return tail.tail && failover.failover && failover.timeline <= tail.timeline &&
           tail.timeline < failover.failover->successor;
}

failover_loss loss_of(const damage_list& record, const damage_entry& entry) {
    return entry.tail ? loss_of_tail(record, entry) : loss_of_failover(record, entry);
}

bool is_settled(const damage_list& record, const damage_entry& failover) {
    return std::ranges::any_of(record,
                               [&](const auto& each) { return is_own_tail(each, failover); });
}

const damage_entry* failover_to(const damage_list& record, timeline_id successor, node_id failed) {
    const auto found = std::ranges::find_if(record, [&](const damage_entry& each) {
        return each.failover && each.failover->successor == successor &&
               each.failover->failed == failed;
    });
    return found == record.end() ? nullptr : &*found;
}

damage_list open_losses(const damage_list& record) {
    damage_list open;
    for (const damage_entry& each : record)
        if (!each.is_acknowledged() && ((each.tail && is_alarming_tail(record, each)) ||
                                        (each.failover && is_alarming_failover(record, each))))
            open.push_back(each);
    return open;
}

std::string describe_loss(const damage_list& record, const damage_entry& loss) {
    if (loss.failover)
        return fmt::format(
            is_settled(record, loss)
                ? fmt::runtime(R"(the failover to timeline {} may have lost commits, and the WAL )"
                               R"(of "{}" could not be examined)")
                : fmt::runtime(
                      R"(the failover to timeline {} may have lost commits that only "{}" has)"),
            loss.failover->successor, loss.failover->name);
    const api::tail_facts& tail = *loss.tail;
    return fmt::format(R"({} {} of timeline {} that "{}" had {} lost, {}{})", tail.transactions,
                       tail.transactions == 1 ? "transaction" : "transactions", loss.timeline,
                       tail.name, tail.transactions == 1 ? "is" : "are",
                       tail.returned == api::early_return::seen
                           ? "including commits that were reported as successful"
                           : "and clients may have been told of success",
                       tail.incident.empty() ? "" : fmt::format(" (incident {})", tail.incident));
}

diagnostic diagnose_loss(const damage_list& record, const damage_entry& loss) {
    diagnostic found =
        api::diagnose(std::nullopt, cause_id::lost_commits, describe_loss(record, loss));
    if (loss.tail) {
        found.hint =
            loss.tail->incident.empty()
                ? "Their rows were not saved, because lost_rows is off."
                : R"(See their rows with "replctl cluster lost", and restore what you need.)";
        found.action = api::propose("cluster lost --acknowledge", "When you are done");
        return found;
    }
    found.severity = severity_level::unknown;
    if (!is_settled(record, loss))
        found.hint = fmt::format(R"(Bring "{}" back to find out.)", loss.failover->name);
    found.action = api::propose("cluster lost --acknowledge", "To accept the possible loss");
    return found;
}

std::optional<api::incident_verdict> verdict_on(const damage_list& record,
                                                const std::string& incident) {
    std::optional<api::incident_verdict> verdict;
    for (const damage_entry& each : record) {
        if (!each.tail || each.tail->incident != incident) continue;
        if (!verdict) verdict = {incident, failover_loss::none, true};
        const failover_loss loss = loss_of_tail(record, each);
        if (loss == failover_loss::none) continue;
        if (verdict->loss != failover_loss::known) verdict->loss = loss;
        if (!each.is_acknowledged()) verdict->acknowledged = false;
    }
    if (verdict && verdict->loss == failover_loss::none) verdict->acknowledged = false;
    return verdict;
}

bool must_keep_rows(const damage_list& record, const std::string& incident) {
    return std::ranges::any_of(record, [&](const damage_entry& each) {
        return each.tail && each.tail->incident == incident && each.tail->transactions > 0 &&
               !each.is_acknowledged() && loss_of_tail(record, each) != failover_loss::none;
    });
}

bool was_left_synchronously(const cluster_state& state, timeline_id of) {
    if (!state.gave_out(of)) return false;
    for (const timeline_entry& each : state.timelines) {
        if (each.timeline <= of) continue;
        if (!each.lossless) return false;
        if (!is_dead_end(state, each.timeline)) return true;
    }
    return false;
}

}  // namespace repld
