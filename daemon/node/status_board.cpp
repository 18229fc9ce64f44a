#include "node/status_board.hpp"

#include "core/few_rounds.hpp"
#include "core/quorum.hpp"
#include "node/reporting.hpp"
#include "postgres/server/server.hpp"

namespace repld {

namespace {

std::string reason_with_problems(const node_status& s) {
    std::string all = s.reason;
    const auto add = [&all](const std::string& text) { all += (all.empty() ? "" : "; ") + text; };
    for (const diagnostic& problem : s.troubles) add(problem.text);
    if (s.guard_failed()) add(s.guard);
    return all;
}

}  // namespace

duration status_board::silence_limit(const cluster_state& state) {
    return std::max<duration>(3 * state.settings.heartbeat_interval, std::chrono::seconds(2));
}

// Those who send it in each interval are a little late at times.
duration status_board::fresh_for(const cluster_state& state) {
    return state.settings.heartbeat_interval * 3 / 2;
}

const node_status* status_board::find(node_id id) const {
    const auto it = rows_.find(id);
    return it == rows_.end() ? nullptr : &it->second.status;
}

const node_status& status_board::last(node_id id) const {
    static const node_status none;
    const node_status* known = find(id);
    return known != nullptr ? *known : none;
}

duration status_board::silence(node_id id, boot_time now) const {
    const auto heard = heard_at(id);
    return heard ? now - *heard : duration::max();
}

duration status_board::age(node_id id, boot_time now) const {
    const auto it = rows_.find(id);
    return it == rows_.end() ? duration::zero() : now - it->second.received_at;
}

std::optional<boot_time> status_board::heard_at(node_id id) const {
    const auto it = rows_.find(id);
    if (it == rows_.end()) return std::nullopt;
    const auto by_link = links_ ? links_(id) : std::nullopt;
    return std::max(std::optional(it->second.received_at), by_link);
}

std::vector<node_id> status_board::outdated(const cluster_state& state, node_id self,
                                            boot_time now) const {
    const duration fresh = fresh_for(state);
    std::vector<node_id> ids;
    for (const member& m : state.members) {
        if (m.id == self) continue;
        if (silence(m.id, now) > fresh || (m.role == node_role::data && age(m.id, now) > fresh))
            ids.push_back(m.id);
    }
    return ids;
}

std::optional<boot_time> status_board::majority_heard(const cluster_state& state, node_id self,
                                                      boot_time now) const {
    return majority_moment(
        state, [&](node_id id) { return id == self ? std::optional(now) : heard_at(id); });
}

// Patroni's page reports the others only when a majority was heard of. That is old only without a
// leader, while the link to a witness is quiet.
bool status_board::is_asked_for(std::string_view path, const cluster_state& state, node_id self,
                                boot_time now) const {
    if (path == "/cluster" || path == "/failover" || path == "/metrics") return true;
    if (path != "/patroni") return false;
    const auto heard = majority_heard(state, self, now);
    return !heard || now - *heard > fresh_for(state);
}

std::optional<wal_position> status_board::primary_end(boot_time since) const {
    std::optional<wal_position> newest;
    for (const auto& [id, one] : rows_) {
        const node_status& s = one.status;
        if (!s.leads || !s.writable || !s.replay.valid() || one.received_at < since) continue;
        newest = std::max(newest, std::optional<wal_position>({s.timeline, s.replay}));
    }
    return newest;
}

node_set status_board::shutting_down(boot_time now) const {
    // After a reboot PostgreSQL may stream again while repld stays down.
    constexpr duration announcement_counts = std::chrono::seconds(30);
    node_set ids;
    for (const auto& [id, one] : rows_)
        if (one.status.shutting_down && now - one.received_at < announcement_counts) ids.insert(id);
    return ids;
}

void status_board::track_planned_work(const cluster_state& state, boot_time now) {
    for (const auto& [id, one] : rows_) planned_.update(state, last(state.leader), one.status, now);
}

std::vector<planned_absence> status_board::planned_absences(boot_time now) const {
    std::vector<planned_absence> all;
    for (const auto& [id, one] : rows_)
        if (const auto cause = planned_.cause(id, now)) all.push_back({id, *cause});
    return all;
}

std::optional<planned_cause> status_board::planned(const cluster_state& state, node_id id,
                                                   boot_time now) const {
    const auto reaches = [&](node_id other) { return silence(other, now) <= silence_limit(state); };
    std::optional<planned_cause> cause = planned_.cause(id, now);
    if (!cause && reaches(state.leader) && !(reaches(id) && is_in_service(state, last(id))))
        for (const planned_absence& each : last(state.leader).planned)
            if (each.node == id) cause = each.cause;
    // Only a shutdown takes the daemon away.
    return reaches(id) || cause == planned_cause::shutdown ? cause : std::nullopt;
}

double status_board::lag_seconds(node_id id, bool reachable, boot_time now) const {
    return rounded(last(id).lag_seconds + (reachable ? 0.0 : seconds(silence(id, now))), 0.001);
}

schema::snapshot status_board::snapshot(const cluster_state& state, node_id leader,
                                        boot_time now) const {
    schema::snapshot all;
    const node_status* primary = find(leader);
    for (const member& m : state.members) {
        const bool known = find(m.id) != nullptr;
        const node_status& s = last(m.id);
        // Nobody is asked before this is written, and such a witness gets fewer heartbeats.
        const duration left_out =
            s.few_rounds ? few_rounds_interval(state.settings) - state.settings.heartbeat_interval
                         : duration::zero();
        const bool reachable = silence(m.id, now) <= silence_limit(state) + left_out;
        const member_role role = m.role == node_role::witness ? member_role::witness
                                 : m.id == leader             ? member_role::primary
                                                              : member_role::standby;
        schema::node_row n;
        n.id = m.id;
        n.name = m.name;
        n.role = role;
        n.active = reachable;
        n.voter = state.is_voter(m.id);
        n.location = m.location;
        n.priority = m.priority;
        if (role == member_role::standby && s.upstream != 0 && state.find(s.upstream) != nullptr)
            n.upstream = s.upstream;
        n.address = m.address;
        n.conninfo = m.conninfo;
        if (m.role == node_role::data) n.slot_name = postgres::slot_name(m.id);
        schema::status_row status;
        status.id = m.id;
        status.role = role;
        status.state = reachable ? s.state : "unreachable";
        status.upstream = n.upstream;
        status.timeline = s.timeline;
        status.receive_lsn = s.receive;
        status.replay_lsn = s.replay;
        if (m.role == node_role::data && s.replay.valid()) {
            status.lag_bytes = lag_of(s, primary);
            status.lag_seconds = lag_seconds(m.id, reachable, now);
        }
        status.term = s.term;
        if (known) status.last_seen_age = silence(m.id, now);
        status.reason = reachable ? reason_with_problems(s) : s.reason;
        all.nodes.push_back(std::move(n));
        all.status.push_back(std::move(status));
    }
    return all;
}

std::vector<schema::history_row> status_board::history(const cluster_state& state, node_id leader,
                                                       boot_time now) const {
    std::vector<schema::history_row> rows;
    const node_status* primary = find(leader);
    if (primary == nullptr || !primary->replay.valid()) return rows;
    const auto behind = [](lsn ahead, lsn position) {
        return ahead.value - std::min(ahead.value, position.value);
    };
    for (const member& m : state.members) {
        if (m.role != node_role::data || m.id == leader) continue;
        const node_status& s = last(m.id);
        if (silence(m.id, now) > silence_limit(state) || !s.receive.valid()) continue;
        schema::history_row sample;
        sample.primary = leader;
        sample.standby = m.id;
        sample.primary_end = primary->replay;
        sample.standby_end = s.receive;
        sample.replication_lag = behind(primary->replay, s.receive);
        sample.apply_lag = behind(s.receive, s.replay);
        if (s.replay_age_seconds)
            sample.last_apply_age_seconds = *s.replay_age_seconds + seconds(age(m.id, now));
        rows.push_back(sample);
    }
    return rows;
}

}  // namespace repld
