#include "operations/work_pause_watch.hpp"

#include "core/work_pause.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration work_pause_interval = std::chrono::seconds(5);
const activity late_resume{"pause", "resume the cluster", "Run \"replctl cluster resume\"."};

}  // namespace

work_pause_watch::work_pause_watch(local_node& here, question is_needed)
    : here_(here), is_needed_(std::move(is_needed)), timer_(here.loop) {}

task<void> work_pause_watch::run() {
    while (!here_.stopped) {
        co_await here_.beat.next(timer_, work_pause_interval);
        if (!here_.leads() || here_.state() == nullptr || !here_.state()->paused)
            here_.health.clear(late_resume);
        if (here_.stopped || here_.leaving || !here_.leads() || here_.state() == nullptr) continue;
        const auto& paused = here_.state()->paused;
        if (!paused || paused->work == 0) continue;
        const nonce work = paused->work;
        const bool needed = co_await is_needed_(work);
        // The pause may be another one by now.
        const cluster_state* known = here_.state();
        if (!here_.stopped && here_.leads() && known != nullptr &&
            outlasts_its_work(*known, here_.id(), work, needed))
            co_await end_pause(work);
    }
}

task<void> work_pause_watch::end_pause(nonce work) {
    const std::string reason = here_.state()->paused->reason;
    const resume_cluster order;
    const auto done = co_await here_.core.request(order, commit_limit);
    const auto& left = here_.state()->paused;
    if (!done && left && left->work == work)
        here_.health.failed(late_resume, done.error());
    else
        here_.health.clear(late_resume);
    if (done)
        here_.tell({severity::notice,
                    "",
                    "resumed the cluster, which was still paused for work that is over: " + reason,
                    {}});
}

}  // namespace repld
