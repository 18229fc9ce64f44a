#include "server/gap_watch.hpp"

#include "async/disk_worker.hpp"
#include "node/limits.hpp"
#include "postgres/client/silence.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/torn_record.hpp"

namespace repld {
namespace {

bool withholds_confirmations(const postgres::observation& seen) {
    return seen.primary_conninfo.find(postgres::catch_up_name) != std::string::npos;
}

}  // namespace

bool gap_watch::has_fork_ahead(const postgres::observation& seen) const {
    const cluster_state* const state = context_.cluster.state();
    return state != nullptr && state->sync && seen.timeline < state->last_timeline();
}

bool gap_watch::concerns(const postgres::observation& seen) const {
    return seen.core.state == server_state::standby && context_.cluster.is_member() &&
           context_.cluster.find(seen.core.upstream) != nullptr &&
           !context_.operation_owns_server() &&
           (has_fork_ahead(seen) || withholds_confirmations(seen));
}

task<bool> gap_watch::may_skip(postgres::observation seen) {
    if (!has_fork_ahead(seen)) co_return false;
    const auto forks = co_await server_.read_disk(
        async::job(postgres::examine_forks, server_.settings().data_directory,
                   living_branch(*context_.cluster.state()), seen.timeline),
        look_limit);
    if (!forks || forks->may_skip) co_return true;
    if (forks->open.empty()) co_return false;
    // Without the gate, recovery may yet restore such a segment from the archive.
    co_return seen.postmaster == 0 ||
        (!seen.lacks_restore_command() && !(seen.is_gated() && seen.unprotected.empty()));
}

task<std::string> gap_watch::conninfo(node_id upstream, postgres::observation seen) {
    std::string own = postgres::with_bounded_silence(context_.host.conninfo.upstream(upstream));
    const bool withheld = co_await may_skip(seen);
    // After a mere change of name, the next look still has to check the former stream.
    if (!withheld || seen.core.upstream != upstream) withheld_ = withheld;
    if (!withheld) co_return own;
    context_.events.log.info(
        "this standby confirms no commits until it has the beginning of the new timeline");
    co_return postgres::under_name(own, postgres::catch_up_name);
}

task<bool> gap_watch::is_misnamed(postgres::observation seen) {
    const bool withheld = withholds_confirmations(seen);
    const bool wanted = co_await may_skip(std::move(seen));
    co_return wanted != withheld;
}

task<void> gap_watch::describe(postgres::observation& seen) {
    const cluster_state* const state = context_.cluster.state();
    if (seen.core.state != server_state::standby || state == nullptr || !state->sync) co_return;
    const bool withheld_before = withheld_;
    if (!seen.primary_conninfo.empty()) withheld_ = withholds_confirmations(seen);
    // A standby that is stuck for good is given up like any other.
    seen.core.withholds = withheld_ && seen.core.streaming && !seen.replay_paused;
    if ((withheld_ && withheld_before) ||
        (seen.core.streaming && seen.received_timeline == seen.timeline))
        co_return;
    const auto skipped = co_await server_.has_skipped_fork(seen.timeline, look_limit);
    seen.core.confirmed_past_gap = skipped.value_or(false);
    // Recovery cannot have followed a history file that is invalid.
    if (skipped || skipped.error().code == errc::corrupt) co_return;
    seen.gap_unknown = true;
    seen.core.position.reset();
    seen.core.position_unknown = "could not check pg_wal for a gap: " + skipped.error().message;
}

}  // namespace repld
