// R56, R57, R34: how long commits wait, and whether they have a second copy, while a schedule
// expects that.
#include <algorithm>

#include "core/units.hpp"
#include "world.hpp"

namespace repld::sim {

void world::expect(const fault& f, bool on) {
    if (f.kind == fault_kind::expect_copies) {
        expects_copies_ = on;
        return;
    }
    for (const host& h : hosts_)
        if (!on && h.pg.is == condition::primary && h.daemon.leads) check_commit_wait(h);
    longest_wait_ =
        on ? std::optional<duration>(std::chrono::milliseconds(f.amount)) : std::nullopt;
    waits_judged_since_ = now_;
}

// The time without a primary does not count.
void world::check_commit_wait(const host& h) {
    if (!longest_wait_ || calm_) return;
    const duration waited =
        now_ - std::max({last_acknowledged_, h.pg.writable_since, waits_judged_since_});
    if (waited > *longest_wait_)
        find(checker::availability,
             h.name + " is writable, but has acknowledged no commit for " +
                 format_duration(std::chrono::floor<std::chrono::milliseconds>(waited)));
}

void world::check_second_copy(const host& h) {
    if (expects_copies_ && !calm_ && !h.pg.commits_wait)
        find(checker::availability,
             h.name + " acknowledges a commit that no standby has confirmed");
}

}  // namespace repld::sim
