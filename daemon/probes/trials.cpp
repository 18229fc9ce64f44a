#include "probes/trials.hpp"

#include "checks/own_reach.hpp"
#include "platform/boottime.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr duration trial_look_interval = std::chrono::seconds(5);

}  // namespace

follow_trials::follow_trials(local_node& here) : here_(here), timer_(here.loop) {}

task<void> follow_trials::run() {
    while (!here_.stopped) {
        co_await here_.beat.next(timer_, trial_look_interval);
        const cluster_state* s = here_.state();
        if (here_.stopped || s == nullptr || s->find(here_.config.node.id) == nullptr ||
            here_.joining.under_way() || s->switchover)
            continue;
        std::erase_if(not_followed_,
                      [s](const auto& entry) { return s->find(entry.first) == nullptr; });
        const auto due = due_.at(*s, here_.config.node.id, platform::boot_now());
        for (const node_id id : due)
            if (!here_.stopped) co_await try_to_follow(id);
    }
}

// A server that does not run, or has no walsender left, says nothing about its pg_hba.conf.
task<void> follow_trials::try_to_follow(node_id id) {
    const auto runs = [this, id] {
        const node_status* other = here_.board.find(id);
        return other != nullptr && other->state == "running";
    };
    const member* known = here_.state()->find(id);
    if (known == nullptr || !runs()) co_return;
    due_.tried(*known, platform::boot_now());
    const tried one = co_await try_to_stream(here_, id);
    if (one.ok) {
        if (not_followed_.erase(id) > 0)
            here_.tell({severity::notice,
                        "",
                        "could stream from " + here_.quoted_name(id) + " again",
                        {}});
        co_return;
    }
    if (!runs() || one.not_now) co_return;
    const bool news = !not_followed_.contains(id);
    not_followed_[id] = one.failure;
    if (!news) co_return;
    note n{severity::warning, "could_not_follow", "", {}};
    n.text = "could not stream from " + here_.quoted_name(id) +
             " if that became the primary: " + one.failure +
             "; an election prefers others, and \"replctl doctor\" says what is missing";
    here_.tell(n);
}

}  // namespace repld
