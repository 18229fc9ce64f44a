#include "operations/restore/standbys.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/rejoin.hpp"
#include "async/delay.hpp"
#include "core/restored.hpp"
#include "operations/restore/in_place.hpp"
#include "operations/restore/stager.hpp"

namespace repld {

namespace {

constexpr duration reclone_limit = std::chrono::hours(48);
constexpr duration reclone_retry_interval = std::chrono::seconds(2);

bool follows(const restore_context& context, const member& m) {
    const node_status* const seen = context.peers.status(m.id);
    return seen != nullptr && seen->streaming &&
           seen->timeline == context.cluster.state()->last_timeline();
}

task<void> clone_standby(restore_context& context, node_id standby, std::string by) {
    api::rejoin_request request;
    request.allow = "clone";
    request.by = std::move(by);
    const auto done = co_await context.peers.call(standby, request, reclone_limit);
    if (!done)  // the standby reports its own failures
        context.events.log.debug(fmt::format("could not re-clone {} yet: {} {}",
                                             context.cluster.quoted_name(standby),
                                             done.error().message, done.error().detail));
}

// True if every standby is settled.
task<bool> reclone_each(restore_context& context, std::string by) {
    bool settled = true;
    const std::vector<member> members = context.cluster.state()->members;
    for (const member& m : members) {
        if (context.host.stopped() || !context.cluster.leads()) break;
        if (m.role != node_role::data || m.id == context.cluster.id() || follows(context, m))
            continue;
        if (context.cluster.state()->settings.rejoin == rejoin_policy::follow) continue;
        settled = false;
        if (may_clone(*context.cluster.state(), context.peers.status(m.id)))
            co_await clone_standby(context, m.id, by);
    }
    co_return settled;
}

}  // namespace

standby_fate fate_of(rejoin_policy allowed, const restore_target& target, const node_status* seen) {
    const bool known = seen != nullptr && seen->receive.valid();
    const bool by_position = target.is == restore_target::kind::position;
    const bool same_history = known && (target.timeline == 0 || target.timeline == seen->timeline);
    if (same_history && by_position && seen->receive <= target.position) return standby_fate::stays;
    if (allowed == rejoin_policy::follow) return standby_fate::left_to_operator;
    // A standby that streams has all WAL of the primary.
    return known && (by_position || seen->streaming) ? standby_fate::cloned : standby_fate::perhaps;
}

bool may_clone(const cluster_state& known, const node_status* seen) {
    if (seen == nullptr || !seen->receive.valid()) return false;
    return known.settings.rejoin != rejoin_policy::follow &&
           left_by_restore(known, {seen->timeline, seen->receive});
}

bool standbys_are_done(const standby_progress& v) {
    // Another leader was a standby that followed. An operator decides about the other standbys.
    if (v.leader != 0 && v.leader != v.self) return true;
    return v.settled && v.leads;
}

task<void> reclone_standbys(restore_context& context, std::string by) {
    // Without the new timeline's first segment, a clone from a backup replays past the fork.
    if (!context.host.config.postgres->clone_command.empty()) {
        const auto archived = co_await archive_current_wal(context);
        if (!archived) context.events.log.info(archived.error().message);
    }
    if (context.recloning_standbys) co_return;
    context.recloning_standbys = true;
    for (;;) {
        const bool settled = co_await reclone_each(context, by);
        if (context.host.stopped()) co_return;
        const standby_progress now{context.cluster.id(), context.cluster.leader(),
                                   context.cluster.leads(), settled};
        if (standbys_are_done(now)) break;
        co_await async::delay(reclone_retry_interval);
    }
    context.recloning_standbys = false;
    // A later restore may have begun while a standby was away.
    const auto left = co_await context.stager.read_journal();
    if (!left || !left->has_value() || (*left)->at != operation::phase::finishing) co_return;
    const auto removed = co_await context.stager.remove();
    if (!removed)
        context.events.log.warning(fmt::format("could not remove the restore's staging files: {}",
                                               removed.error().message));
}

}  // namespace repld
