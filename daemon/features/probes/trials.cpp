#include "features/probes/trials.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "server/inspect/reach.hpp"

namespace repld {

namespace {

constexpr duration trial_check_interval = std::chrono::seconds(5);

}  // namespace

std::vector<node_id> due_trials::at(const cluster_state& s, node_id self, boot_time now) {
    if (s.settings != settings_) last_.clear();
    settings_ = s.settings;
    std::erase_if(last_, [&](const auto& entry) { return s.find(entry.first) == nullptr; });
    std::vector<node_id> due;
    for (const member& m : s.members) {
        if (m.role != node_role::data || m.id == self) continue;
        const auto last = last_.find(m.id);
        const bool known = last != last_.end() && last->second.identity == m.identity &&
                           last->second.conninfo == m.conninfo;
        if (!known || now >= last->second.next) due.push_back(m.id);
    }
    std::sort(due.begin(), due.end());
    std::rotate(due.begin(), std::upper_bound(due.begin(), due.end(), self), due.end());
    return due;
}

void due_trials::tried(const member& other, boot_time now, duration next) {
    last_[other.id] = {other.identity, other.conninfo, now + next};
}

follow_trials::follow_trials(const node_services& services)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server) {}

void follow_trials::add_jobs(scheduler& jobs) {
    jobs.add({.name = "follow trials",
              .interval = every(trial_check_interval),
              .runs_at_start = false,
              .run = [this] { return try_those_due(); }});
}

task<void> follow_trials::try_those_due() {
    const cluster_state* s = cluster_.state();
    std::erase_if(refusing_, [s](node_id id) { return s->find(id) == nullptr; });
    const auto due = due_.at(*s, cluster_.id(), platform::boot_now());
    for (const node_id id : due)
        if (!host_.stopped()) co_await try_to_follow(id);
}

// A server that does not run, or has no walsender left, says nothing about its pg_hba.conf.
task<void> follow_trials::try_to_follow(node_id id) {
    const auto runs = [this, id] {
        const node_status* status = peers_.status(id);
        return status != nullptr && status->is_running() && peers_.is_linked(id);
    };
    const member* known = cluster_.state()->find(id);
    if (known == nullptr || !runs()) co_return;
    const member other = *known;
    due_.tried(other, platform::boot_now());
    const auto one = co_await probe_upstream(host_, cluster_, id);
    const bool failed_before = unanswered_.erase(id) > 0;
    if (one.ok) {
        if (refusing_.erase(id) > 0)
            events_.record({severity::notice,
                            "",
                            fmt::format("{} accepts replication connections from this node again",
                                        cluster_.quoted_name(id)),
                            {}});
        co_return;
    }
    due_.tried(other, platform::boot_now(), retrial_interval);
    if (!runs() || one.transient) co_return;
    // A restart or a short network outage also leaves one attempt without an answer.
    if (!one.refused_by_server) unanswered_.insert(id);
    if ((!one.refused_by_server && !failed_before) || !refusing_.insert(id).second) co_return;
    // The core learns it with an observation, and the event says that it counts from now on.
    if (server_ != nullptr) co_await server_->observe();
    events_.record({severity::warning,
                    "could_not_follow",
                    fmt::format("this node could not stream from {} after a failover: {}; other "
                                "candidates will be preferred; run \"replctl doctor\" for the fix",
                                cluster_.quoted_name(id), one.failure),
                    {}});
}

}  // namespace repld
