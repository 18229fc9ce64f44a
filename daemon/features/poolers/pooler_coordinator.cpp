#include "features/poolers/pooler_coordinator.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/poolers.hpp"
#include "features/poolers/own_entries.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"

namespace repld {

namespace {

using verdict = api::finding::verdict;

// Opens sessions to the consoles and writes the record. Clients do not notice it.
constexpr duration prepare_limit = std::chrono::seconds(3);
// After this time each node resumes its poolers by itself.
constexpr duration start_span = std::chrono::minutes(1);
constexpr duration links_span = std::chrono::seconds(3);

}  // namespace

pooler_coordinator::pooler_coordinator(const node_services& services)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server) {}

std::vector<node_id> pooler_coordinator::data_nodes() const {
    std::vector<node_id> ids;
    for (const member& m : cluster_.state()->members)
        if (m.role == node_role::data) ids.push_back(m.id);
    return ids;
}

template <class Request>
task<std::vector<api::reply_to<Request>>> pooler_coordinator::ask_each(
    const std::vector<node_id>& nodes, const Request& request, duration limit) {
    std::vector<task<api::reply_to<Request>>> all;
    all.reserve(nodes.size());
    for (const node_id id : nodes)
        all.push_back(id == cluster_.id() ? peers_.call_leader(request, limit)
                                          : peers_.call(id, request, limit));
    return all_of(std::move(all));
}

std::optional<api::finding> pooler_coordinator::check_unreached(const member& m) const {
    const node_status* const last = peers_.status(m.id);
    if (last == nullptr || last->poolers.empty()) return std::nullopt;
    const auto& standbys = server_->last().core.standbys;
    const bool up =
        std::any_of(standbys.begin(), standbys.end(), [&](const auto& s) { return s.id == m.id; });
    return api::finding{
        cause_id::poolers,
        up && last->poolers == node_status::poolers_abort ? verdict::blocked : verdict::warning,
        fmt::format(
            "the poolers of \"{}\" cannot be paused or rerouted because its repld is unreachable",
            m.name),
        "Start repld there, or use --force."};
}

void pooler_coordinator::check(const std::map<node_id, api::server_facts>& facts, bool may_block,
                               std::vector<api::finding>& findings) const {
    const std::size_t before = findings.size();
    bool any_answers = false;
    for (const member& m : cluster_.state()->members) {
        if (m.role != node_role::data) continue;
        const auto its = facts.find(m.id);
        if (its == facts.end() || its->second.pooler_count == 0) {
            if (auto unreached = check_unreached(m)) findings.push_back(std::move(*unreached));
            continue;
        }
        for (const api::pooler_facts& one : its->second.poolers) {
            any_answers = any_answers || !one.failure;
            for (const pinned_entry& each : find_pinned_entries(*cluster_.state(), m, one)) {
                const bool breaks_writes = may_block && each.to == cluster_.id();
                findings.push_back({cause_id::poolers,
                                    breaks_writes ? verdict::blocked : verdict::warning, each.text,
                                    each.hint + (breaks_writes ? " Or use --force." : "")});
            }
            if (one.failure)
                findings.push_back(
                    {cause_id::poolers, one.aborts ? verdict::blocked : verdict::warning,
                     fmt::format("{} on \"{}\" cannot be paused or rerouted: {}", one.name, m.name,
                                 *one.failure),
                     "If it is running, its clients will stay on the old primary. Check PgBouncer "
                     "and poolers.console in repld.yaml there, or use --force."});
        }
    }
    if (any_answers && findings.size() == before)
        findings.push_back(
            {cause_id::poolers, verdict::good, "every pooler's console is responding"});
}

task<result<void>> pooler_coordinator::hold(nonce operation, bool forced) {
    const std::vector<node_id> nodes = data_nodes();
    const api::prepare_poolers_request prepare{operation};
    const auto ready = co_await ask_each(nodes, prepare, prepare_limit);
    std::vector<node_id> with_poolers;
    for (std::size_t i = 0; i < ready.size(); ++i) {
        std::string aborts;
        if (ready[i]) {
            if (ready[i]->count > 0) with_poolers.push_back(nodes[i]);
            aborts = ready[i]->aborts;
        } else if (const member* silent = cluster_.find(nodes[i])) {
            auto unreached = check_unreached(*silent);
            if (unreached && ready[i].error().code != errc::unreachable)
                unreached->text = fmt::format(R"(could not pause the poolers of "{}": {})",
                                              silent->name, ready[i].error().message);
            if (unreached)
                events_.record({severity::warning, "pooler_not_paused", unreached->text, {}});
            if (unreached && unreached->is == verdict::blocked) aborts = unreached->text;
        }
        if (!aborts.empty() && !forced) co_return error{errc::refused, aborts};
    }
    const api::pause_poolers_request pause;
    const auto paused =
        co_await ask_each(with_poolers, pause, api::pause_poolers_request::command.limit);
    result<void> outcome;
    for (std::size_t i = 0; i < paused.size(); ++i) {
        const std::string why = paused[i]
                                    ? paused[i]->given_up
                                    : fmt::format("{} did not confirm that its poolers are paused",
                                                  cluster_.quoted_name(with_poolers[i]));
        if (why.empty()) continue;
        events_.record({severity::warning, "pooler_not_paused", why, {}});
        if (paused[i] && paused[i]->aborts) outcome = error{errc::refused, why};
    }
    co_return outcome;
}

task<void> pooler_coordinator::hold_for_switchover() {
    const auto& plan = cluster_.state()->switchover;
    if (!in_switchover_ || !plan) co_return;
    const auto held = co_await hold(plan->id, forced_);
    // A planned stop happens anyway, and may already have reached this host's pooler. The other
    // poolers must stay paused for it.
    if (held || peers_.own_status().shutting_down) co_return;
    abort_switchover order;
    order.by = fmt::format("when_busy ({})", held.error().message);
    const auto aborted = co_await cluster_.request(order, commit_limit);
    if (!aborted) events_.log.warning(to_string(aborted.error()));
}

task<void> pooler_coordinator::release_all() {
    const std::vector<node_id> nodes = data_nodes();
    const api::resume_poolers_request resume;
    static_cast<void>(co_await ask_each(nodes, resume, prepare_limit));
}

task<void> pooler_coordinator::release_at_start() {
    const auto serves = [this] {
        // While `cluster create` is agreed on, this node leads a cluster that has no state yet.
        return host_.stopped() ||
               (cluster_.state() != nullptr && cluster_.leads() && cluster_.view().writable &&
                server_->last().core.state == server_state::primary);
    };
    const bool primary =
        co_await cluster_.changes.until(serves, host_.process.started + start_span);
    if (!primary || host_.stopped()) co_return;
    const auto reached = [this] {
        if (host_.stopped() || !cluster_.leads()) return true;
        const std::vector<node_id> nodes = data_nodes();
        return std::all_of(nodes.begin(), nodes.end(), [this](node_id id) {
            return id == cluster_.id() || peers_.is_linked(id);
        });
    };
    static_cast<void>(co_await cluster_.changes.until(reached, platform::boot_now() + links_span));
    if (!host_.stopped() && cluster_.leads()) co_await release_all();
}

}  // namespace repld
