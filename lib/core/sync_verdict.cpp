#include "core/sync_verdict.hpp"

#include <algorithm>
#include <utility>

#include "core/rules.hpp"

namespace repld {

namespace {

bool is_known_unable(const sync_facts& f) {
    using predecessor = sync_facts::predecessor;
    if (f.stops) return true;
    if (f.streams) return false;
    if (f.was_primary == predecessor::handed_over && in_force(rule::switchover_awaits_primary))
        return false;
    if (f.cannot_confirm && in_force(rule::unable_not_awaited)) return true;
    // It is silent, or its server has yet to recover.
    return f.was_primary != predecessor::no && !f.is_standby &&
           in_force(rule::failed_primary_not_awaited);
}

// Silence that has lasted the whole delay. A standby that withholds its name is not silent (R20).
bool has_timed_out(const cluster_settings& settings, const sync_facts& f) {
    if (f.silent_for == duration::zero() && f.streams) return false;
    return f.silent_for >= settings.degrade_delay && !(f.withholds && !f.streams);
}

// From halfway through the delay, standbys that stream from another one are called to the primary.
bool is_overdue(const cluster_settings& settings, const sync_facts& f) {
    return f.silent_for > settings.degrade_delay / 2;
}

sync_verdict judge_alone(const cluster_settings& settings, const sync_facts& f) {
    if (f.blocks || f.stops || has_timed_out(settings, f)) return sync_verdict::left_out;
    if (settings.strict) return f.streams ? sync_verdict::confirms : sync_verdict::awaited;
    if (!f.listed)
        return f.streams && (f.caught_up || !in_force(rule::admits_caught_up))
                   ? sync_verdict::confirms
                   : sync_verdict::left_out;
    if (is_known_unable(f) || (f.lags && !in_force(rule::slow_standby_stays)))
        return sync_verdict::left_out;
    return f.streams && !is_overdue(settings, f) ? sync_verdict::confirms : sync_verdict::awaited;
}

// It has nearly all WAL, and only has to connect to this primary.
bool can_step_in(const cluster_settings& settings, const sync_facts& f) {
    return !f.listed && f.is_standby && f.is_near && !f.blocks && !is_known_unable(f) &&
           !(f.streams && is_overdue(settings, f));
}

}  // namespace

std::vector<sync_verdict> judge_standbys(const cluster_settings& settings,
                                         const std::vector<sync_facts>& standbys) {
    std::vector<sync_verdict> verdicts;
    verdicts.reserve(standbys.size());
    bool replacement = false;
    for (const sync_facts& f : standbys) {
        verdicts.push_back(judge_alone(settings, f));
        replacement |= verdicts.back() == sync_verdict::left_out && can_step_in(settings, f);
    }
    const auto left = std::ssize(verdicts) - std::ranges::count(verdicts, sync_verdict::left_out);
    if (settings.strict || !replacement || std::cmp_greater_equal(left, settings.synchronous) ||
        !in_force(rule::replacement_awaited))
        return verdicts;
    // The list keeps its length until the replacement streams, for at most degrade_delay.
    for (std::size_t i = 0; i < standbys.size(); ++i)
        if (const sync_facts& f = standbys[i];
            f.listed && is_known_unable(f) && !f.blocks && !has_timed_out(settings, f))
            verdicts[i] = sync_verdict::awaited;
    return verdicts;
}

}  // namespace repld
