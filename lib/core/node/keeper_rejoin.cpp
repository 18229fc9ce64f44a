// How a server comes back under the leader: the ladder, and the way out of a dead end.
#include <algorithm>

#include "core/node/keeper.hpp"
#include "core/restored.hpp"

namespace repld {

using rung = rejoin_outlook::rung;

namespace {

rejoin_outlook refused(rejoin_outlook found, std::string why) {
    found.next = rung::refused;
    found.reason = std::move(why);
    return found;
}

rejoin_outlook climb(rejoin_outlook found, rung next, std::string why) {
    found.next = next;
    found.reason = std::move(why);
    return found;
}

}  // namespace

// Why no step of the ladder may be taken now, in any state of the server; nothing: one may.
std::optional<std::string> keeper::why_not_rejoin() const {
    if (config_.role != node_role::data) return "a witness has no PostgreSQL";
    if (!durable_.in_cluster() || durable_.state() == nullptr)
        return "this node is not in a cluster yet";
    if (identity_.is_copy()) return "its state directory comes from another machine";
    if (durable_.self() == nullptr || durable_.self()->leaving)
        return "this node is not a member any more";
    if (standing_.leads()) return "this node leads: its PostgreSQL is the primary";
    if (leaving_.is_ending()) return "the daemon is about to end";
    if (voter_.is_promising() || standing_.stands()) return "an election is under way";
    if (postgres_.doing<rejoin_server>() != nullptr ||
        (postgres_.is_busy() && rejoin_.is_freezing(postgres_.task())))
        return "it is being rejoined already";
    if (postgres_.is_busy()) return "something else is being done to its PostgreSQL at this moment";
    if (others_.leader_to_follow() == 0) return "no primary is known that it may follow";
    if (!others_.knows_its_value()) return "it does not know the newest agreed value yet";
    return std::nullopt;
}

// R41: the writes of an earlier era are discarded only when an operator runs `command`.
bool keeper::keeps_old_era_data(const std::string& command) {
    if (!durable_.old_era_data || !in_force(rule::old_era_data_kept)) return false;
    postgres_.explain(
        "it may hold writes that the cluster lost when a quorum was forced; copy what you need, "
        "then discard them with \"" +
        command + "\"");
    not_before_ = now_ + std::chrono::seconds(5);
    return true;
}

// A rewound server is consistent only with the WAL that its source wrote meanwhile. If the source
// is lost before all of that came, the next leader goes on without it. Then no start brings the
// server up, nor a second rewind, which would have to read that WAL. Nothing: that WAL may still
// come, or no leader can tell.
std::optional<std::string> keeper::lacks_for_good() const {
    if (!server_.lacks || others_.leader_to_follow() == 0 || !others_.knows_its_value())
        return std::nullopt;
    const lineage where = locate(*durable_.state(), *server_.lacks);
    if (where.is == lineage::relation::on_branch) return std::nullopt;
    return "it was rewound and needs WAL up to " + to_string(*server_.lacks) +
           ", and the cluster went on without that WAL";
}

rejoin_outlook keeper::outlook(const rejoin_now& wish) const {
    rejoin_outlook found;
    found.allowed = wish.allow         ? *wish.allow
                    : durable_.state() ? durable_.state()->settings.rejoin
                                       : rejoin_policy::follow;
    if (server_.position) found.own = *server_.position;
    if (const auto why = why_not_rejoin()) return refused(std::move(found), *why);
    found.leader = found.upstream = others_.leader_to_follow();
    if (wish.afresh) {
        found.allowed = rejoin_policy::clone;
        if (server_.state != server_state::standby && server_.state != server_state::stopped)
            return refused(std::move(found), "its PostgreSQL is neither a standby nor stopped");
        if (found.own.end.valid())
            if (const lineage where = locate(*durable_.state(), found.own);
                where.is != lineage::relation::on_branch)
                found.branch = where.counts;
        return climb(std::move(found), rung::clone, "it is to be copied afresh");
    }
    switch (server_.state) {
        case server_state::none:
        case server_state::unknown:
            return refused(std::move(found), "its PostgreSQL does not answer");
        case server_state::starting: return refused(std::move(found), "its PostgreSQL is starting");
        case server_state::orphaned:
        case server_state::primary:
            return refused(std::move(found), "its PostgreSQL has to be stopped first");
        case server_state::stopped:
            if (const auto lacks = lacks_for_good()) {
                if (durable_.rejoining) found.allowed = rejoin_policy::clone;  // see clone_only()
                if (found.allowed != rejoin_policy::clone)
                    return refused(std::move(found), *lacks + "; it has to be cloned");
                return climb(std::move(found), rung::clone, *lacks);
            }
            if (!durable_.rejoining || found.allowed == rejoin_policy::follow)
                return climb(std::move(found), rung::start, "its PostgreSQL does not run");
            return climb(std::move(found), rung::rewind,
                         "an earlier attempt has not been finished");
        case server_state::standby: break;
    }
    const upstream_choice chosen = upstream_.choose();
    if (chosen.upstream != 0) found.upstream = chosen.upstream;
    if (server_.streaming && server_.upstream == found.upstream)
        return climb(found, rung::none, "it streams from " + durable_.name_of(found.upstream));
    if (!server_.position)
        return refused(std::move(found),
                       "its WAL position is not known: " + server_.position_unknown);
    const lineage where = locate(*durable_.state(), *server_.position);
    if (where.is == lineage::relation::on_branch && server_.wal_gone &&
        server_.upstream == found.leader) {
        const std::string gone =
            durable_.name_of(found.leader) + " no longer has the WAL that it needs";
        if (found.allowed != rejoin_policy::clone)
            return refused(std::move(found), gone + ", and \"rejoin\" does not allow a clone");
        return climb(std::move(found), rung::clone, gone);
    }
    if (where.is == lineage::relation::on_branch)
        return climb(found, rung::follow,
                     "its WAL (" + to_string(found.own) + ") is on the cluster's branch");
    found.branch = where.counts;
    if (left_by_restore(*durable_.state(), *server_.position)) {
        const std::string lacks = "the primary was restored to " + to_string(where.counts) +
                                  ", and this server has later WAL (" + to_string(found.own) + ")";
        if (found.allowed != rejoin_policy::clone)
            return refused(std::move(found), lacks + "; it has to be cloned");
        return climb(std::move(found), rung::clone, lacks);
    }
    // Its timeline is not in the register: the fork is where that timeline left a known one.
    if (!found.branch.end.valid())
        if (const auto worth = postgres_.own_worth(); worth && worth->end < found.own.end)
            found.branch = *worth;
    const std::string left =
        "its WAL (" + to_string(found.own) + ") left the cluster's history" +
        (found.branch.end.valid() ? " at " + to_string(found.branch) : std::string());
    if (found.allowed == rejoin_policy::follow)
        return refused(std::move(found), left + ", and \"rejoin\" is follow");
    return climb(std::move(found), rung::rewind, left);
}

void keeper::request(std::uint64_t id, const rejoin_now& r) {
    const rejoin_outlook found = outlook(r);
    if (found.next == rung::refused)
        return out_.put(reply{id, error{errc::refused, "cannot rejoin this node now",
                                        "The reason: " + found.reason + "."}});
    // A person has seen the earlier failures. So the next attempt begins at once, and its failure
    // is reported again.
    start_failures_ = rejoin_failures_ = 0;
    not_before_ = now_;
    switch (found.next) {
        case rung::none:
        case rung::refused: break;
        case rung::start: postgres_.run(start_standby{found.leader}); break;
        case rung::follow: postgres_.run(follow_upstream{found.upstream}); break;
        case rung::rewind:
        case rung::clone: {
            out_.say(severity::notice, "node_rejoin_started",
                     "a person wants it to rejoin: " + found.reason);
            // The fork counts only if it lies on the server's own timeline.
            const bool own = found.branch.timeline == found.own.timeline;
            const lsn fork = own ? found.branch.end : lsn{};
            const bool clone_only = found.next == rung::clone && !r.afresh;
            rejoin_server what{found.leader, fork, found.own, found.allowed, r.afresh, clone_only};
            if (r.afresh)
                rejoin_.begin_afresh(std::move(what));
            else
                rejoin_.begin(std::move(what));
            break;
        }
    }
    out_.put(reply{id, {}});
}

// R26. Recovery aims at the newest timeline that it has heard of, and from then on only at
// descendants of that one. After a dead end it never streams again, though all its WAL is the
// cluster's. PostgreSQL does not tell its aim, and a start ends all sessions: so it is given the
// time to connect by itself, and is started again once.
bool keeper::leave_dead_end(const cluster_state& known) {
    // PostgreSQL tries again after wal_retrieve_retry_interval, 5 s by default.
    constexpr duration patience = std::chrono::seconds(7);
    if (!stalled_since_) stalled_since_ = now_;
    const auto dead = std::find_if(server_.heard_of.begin(), server_.heard_of.end(),
                                   [&](timeline_id t) { return is_dead_end(known, t); });
    if (dead == server_.heard_of.end() || now_ - *stalled_since_ < patience ||
        left_dead_end_ == followed_->under)
        return false;
    left_dead_end_ = followed_->under;
    out_.say(severity::warning, "server_start",
             "its PostgreSQL does not stream, and may be waiting for timeline " +
                 std::to_string(*dead) +
                 ", which the cluster does not go on with; starts it again");
    postgres_.run(start_standby{followed_->leader});
    return true;
}

}  // namespace repld
