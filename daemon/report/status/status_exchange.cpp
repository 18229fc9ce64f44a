#include "report/status/status_exchange.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "api/status.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"
#include "node/damage_record.hpp"
#include "node/gather.hpp"
#include "node/reporting.hpp"
#include "policy/advice.hpp"
#include "policy/verdicts.hpp"
#include "postgres/server/control/rule.hpp"
#include "report/status/guarantees.hpp"
#include "report/whatif/whatif.hpp"
#include "version/version.hpp"

namespace repld {

namespace {

// An operator waits. A member without a link costs no time, and the link to one that hangs ends
// soon.
constexpr duration status_answer_limit = std::chrono::milliseconds(500);
// With the allowance for distance. After a second replctl takes this daemon for hung.
constexpr duration status_total_limit = std::chrono::milliseconds(900);
// An election changes the status of every node several times, and each would send it to all others
// while clients wait. Most elections are over by then.
constexpr duration election_first = std::chrono::milliseconds(150);

json message_of(const node_status& s) {
    return api::encode(api::status_message{encode(s)});
}

std::string pooler_policy(const std::vector<config::pooler_section>& poolers) {
    if (poolers.empty()) return {};
    const bool aborts = std::any_of(poolers.begin(), poolers.end(),
                                    [](const auto& how) { return how.aborts_when_busy; });
    return aborts ? node_status::poolers_abort : "continue";
}

// The core's sentence often includes the others.
std::string why_not_streaming(const node_view& v, const std::string& server_reason,
                              const std::string& waits_for) {
    std::string all = v.follows ? "" : v.state;
    const auto add = [&all](const char* prefix, const std::string& reason) {
        if (all.find(reason) == std::string::npos)
            all += fmt::format("{}{}{}", all.empty() ? "" : "; ", prefix, reason);
    };
    add("", v.upstream_reason);
    add("", server_reason);
    add("pg_rewind ", waits_for);
    if (v.leader == 0) add("cannot be promoted: ", v.why_not_candidate);
    return all.empty() ? "the connection is not established yet" : all;
}

void add_unmanaged_list(const cluster_state& state, const postgres::observation& seen,
                        node_status& s) {
    const std::string& list = seen.synchronous_standby_names;
    const bool managed =
        state.settings.synchronous > 0 && !(state.sync && state.sync->keeps_owners_list);
    if (managed || list.empty() || postgres::is_own_rule(list)) return;
    std::size_t able = 0;
    std::size_t needed = 0;
    for (const postgres::sender_facts& sender : seen.senders) {
        if (sender.sync_state == "async") continue;
        ++able;
        if (sender.sync_state == "sync") ++needed;
        if (sender.sync_state == "quorum")  // "ANY 2 (...)"
            needed =
                std::strtoul(list.c_str() + std::strcspn(list.c_str(), "0123456789"), nullptr, 10);
        if (const member* m = state.find(sender.application_name)) s.confirming.insert(m->id);
    }
    s.confirming_spare = able - std::min(able, needed);
}

}  // namespace

status_exchange::status_exchange(const node_services& services, status_sources sources)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      sources_(std::move(sources)) {}

void status_exchange::add_commands(command_table& table) {
    table.add<api::own_status_request>([this] { return api::status_message{encode(own())}; });
}

node_status status_exchange::own() const {
    const node_view v = cluster_.view();
    node_status s;
    s.id = cluster_.id();
    s.term = v.promised.term;
    s.leader = v.leader;
    s.program_version = host_.process.program_version;
    s.program_commit = program_commit;
    s.leads = cluster_.leads();
    if (sources_.archive) s.archived_history = sources_.archive->archived_history();
    if (sources_.archive != nullptr) s.archive = sources_.archive->status();
    s.damage = events_.damage.digest();
    if (server_) s.guard = sources_.has_guard ? host_.guard_problem() : node_status::guard_off;
    for (diagnostic& each : events_.health.problems())
        (each.severity == severity_level::notice ? s.notices : s.troubles)
            .push_back(std::move(each));
    s.shutting_down = shutting_down_;
    s.ready = own_readiness(cluster_, peers_);
    sources_.add_fitness(s);
    s.few_rounds = host_.shares_process();
    s.poolers = pooler_policy(host_.config.poolers);
    if (sources_.proofs.certificate()) {
        s.certificate = sources_.proofs.certificate()->shown.fingerprint();
        s.certificate_begin = sources_.proofs.certificate()->shown.begin_time();
    }
    if (s.leads) {
        s.has_quorum = v.has_quorum;
        s.voters = v.voters;
        s.reached = v.reached;
        s.lease_left_ms = v.lease_left / std::chrono::milliseconds(1);
        s.writable = v.writable;
        s.paused_ms = v.paused_for / std::chrono::milliseconds(1);
        s.waiting = sources_.waiting_switchovers();
        add_planned_work(s);
    }
    if (server_) {
        add_server_status(v, s);
        if (cluster_.state() != nullptr) {
            if (!s.leads) add_repair(v, s);
            add_verdicts(v, s);
        }
    } else {
        s.role = member_role::witness;
        s.state = node_status::running;
        if (v.leader == 0) s.reason = v.state;
    }
    if (cluster_.state() != nullptr) check_actions(s);
    return s;
}

void status_exchange::add_planned_work(node_status& s) const {
    s.planned = sources_.board.planned_absences(platform::boot_now());
    if (sources_.operations.find(operation::kind::restart) == nullptr) return;
    s.rolling_restart = 0;
    for (const diagnostic& each : s.notices)
        if (const member* stopped = cluster_.state()->find(each.peer))
            s.rolling_restart = stopped->id;
}

void status_exchange::check_actions(node_status& s) const {
    const auto check_all = [&](auto& findings) {
        for (auto& each : findings)
            if (each.action)
                add_advice(each, snapshot_of(cluster_, peers_, &s), host_.config.node.name);
    };
    check_all(s.troubles);
    if (s.commits) check_all(*s.commits);
    if (s.takeover) check_all(*s.takeover);
}

void status_exchange::add_replay_hold(const postgres::observation& o, node_status& s) const {
    if (o.parameters)
        s.replay_delay_seconds =
            seconds(parse_duration(o.parameters->apply_delay).value_or(duration::zero()));
    // Between two waits for the delay, replay runs for a moment.
    const duration moment = std::max<duration>(3 * cluster_.interval(), std::chrono::seconds(5));
    const bool delayed = s.replay_delay_seconds > 0 &&
                         (o.awaits_apply_delay ||
                          (delay_seen_at_ && platform::boot_now() - *delay_seen_at_ < moment));
    s.replay_held = !o.replay_paused &&
                    (delayed || std::ranges::count(s.notices, reported_cause(cause_id::replay),
                                                   &diagnostic::check) > 0);
}

void status_exchange::add_server_status(const node_view& v, node_status& s) const {
    const postgres::observation& o = server_->last();
    s.role = s.leads ? member_role::primary : member_role::standby;
    s.state = sources_.joining.under_way() ? sources_.joining.step()
              : !server_->doing().empty()  ? server_->doing()
                                           : server_word(o.core.state);
    if (host_.upgrading() && server_->doing().empty() && !s.is_running()) s.state = "upgrading";
    const node_status* const previous = peers_.status(cluster_.id());
    s.origin_limit = o.parameters          ? o.parameters->origin_limit
                     : previous != nullptr ? previous->origin_limit
                                           : 0;
    s.upstream = o.core.upstream == UINT32_MAX ? 0 : o.core.upstream;
    s.streaming = o.core.streaming;
    s.server_version = o.server_version;
    s.server_started_at = o.started_at;
    if (o.last_record) s.last_record = encode(*o.last_record);
    s.unprotected = o.unprotected;
    s.timeline = o.core.position ? o.core.position->timeline : o.timeline;
    if (o.core.state == server_state::primary) {
        s.receive = o.wal_end;
        s.replay = o.wal_end;
        if (cluster_.state() != nullptr) add_unmanaged_list(*cluster_.state(), o, s);
    } else if (o.core.state == server_state::standby) {
        s.receive = o.wal_end;
        s.replay = o.replay;
        s.replay_age_seconds = o.last_replay_age_seconds;
        // At a site that is cut off, a standby still streams from its neighbour.
        const cluster_state* const state = cluster_.state();
        const bool cascaded = state != nullptr && s.upstream != state->leader;
        const node_status& upstream = sources_.board.last(s.upstream);
        const bool upstream_lags = cascaded && upstream.lag_seconds > 0;
        const bool cut_off = state != nullptr && !state->paused && v.leader == 0 &&
                             sources_.board.silence(state->leader, platform::boot_now()) >
                                 state->settings.lease_duration;
        const bool caught_up = s.streaming && o.replay >= o.wal_end && !upstream_lags && !cut_off;
        s.lag_seconds = caught_up ? 0.0 : o.last_replay_age_seconds.value_or(0.0);
        // A walreceiver whose connection is dead counts as streaming until wal_receiver_timeout.
        if (is_reception_stalled())
            s.lag_seconds = std::max(s.lag_seconds, seconds(platform::boot_now() - stall_->since));
        s.replay_paused = o.replay_paused;
        add_replay_hold(o, s);
    }
    if (!o.replaying.empty()) {
        s.reason = fmt::format("replaying WAL segment {}", o.replaying);
        if (!s.leads || !s.writable) return;
    }
    if (s.leads) {
        if (!s.writable) s.reason = v.state;
        if (s.writable && s.shutting_down && o.core.state == server_state::stopped) {
            s.writable = false;
            s.reason = "PostgreSQL is stopped, and is expected back as the primary";
        }
        // In a pause the core leaves the server alone.
        if (s.writable && v.paused_for > duration::zero() &&
            o.core.state == server_state::standby) {
            s.writable = false;
            s.reason = "PostgreSQL is in recovery";
        }
        return;
    }
    s.reason = s.streaming ? v.upstream_reason
               : s.awaits_delay() && v.leader != 0
                   ? o.core.held_back
                   : why_not_streaming(v, o.core.reason, sources_.server->waits_for());
    // Only a former primary is fenced. A standby without a primary keeps running.
    const bool was_primary = cluster_.state() != nullptr && cluster_.state()->leader == s.id;
    if (was_primary && v.leader == 0 && !s.streaming && s.is_running())
        s.state = node_status::fenced;
}

void status_exchange::add_repair(const node_view& v, node_status& s) const {
    std::string advice;
    // Nearly always no repair is needed, whatever the facts.
    if (cluster_.find(v.leader) != nullptr && !advise_repair(v.step, {}).empty()) {
        const advice_facts facts = repair_facts(snapshot_of(cluster_, peers_, &s), s.id);
        advice = advise_repair(v.step, facts);
        if (const std::string words = advised_repair(v.step, facts); !words.empty())
            s.repair = api::action{api::invocation::of(words, facts.node)};
    }
    if (sources_.operations.find(operation::kind::clone) != nullptr) {
        advice =
            R"(It is being re-cloned; "replctl cluster status --operation" shows the progress.)";
        s.repair.reset();
        if (v.step.hold != step_hold::none) s.reason = "it is being re-cloned";
    }
    s.needs_repair = !advice.empty() && v.step.fault != error_kind::wal_awaited;
    for (diagnostic& t : s.troubles) {
        const bool concerns_step = t.check == cause_id::start || t.check == cause_id::rejoin ||
                                   t.check == cause_id::data || t.cause == error_kind::data_damaged;
        if (!concerns_step || advice.empty()) continue;
        t.hint += (t.hint.empty() ? "" : " ") + advice;
        t.action = s.repair;
    }
    s.advice = std::move(advice);
}

void status_exchange::add_verdicts(const node_view& v, node_status& s) const {
    const boot_time now = platform::boot_now();
    const cluster_state& state = *cluster_.state();
    verdict_facts facts{
        state, v, server_->last().core, s, host_.upgrading(), sources_.read_only_at()};
    if (!s.leads) {
        const auto primary = sources_.board.primary_end(now - 2 * state.settings.lease_duration);
        if (primary && s.receive.valid() && primary->end > s.receive &&
            (s.streaming || primary->timeline == s.timeline))
            facts.missing_bytes = primary->end.value - s.receive.value;
        s.takeover = why_no_takeover(facts);
        return;
    }
    s.commits = why_no_commits(facts);
    s.continues_alone = required_standbys(state) > 0 && confirming_standbys(state, facts.seen) == 0;
    if (auto degraded = judge_synchronous(snapshot_of(cluster_, peers_, &s), s, facts.seen))
        (degraded->is_problem() ? s.troubles : s.notices).push_back(std::move(*degraded));
    // As a trouble it also reaches repld.status. Commits wait briefly all the time.
    const bool persists = blocked_since_ && now - *blocked_since_ >= health_monitor::grace;
    for (const api::obstacle& each : *s.commits) {
        using enum api::obstacle_cause;
        const bool may_pass = each.cause == no_majority || each.cause == too_few_standbys ||
                              each.cause == unconfirmed;
        if (!each.partial && each.check != cause_id::lease && each.cause != wraparound &&
            (persists || !may_pass || state.settings.strict))
            s.troubles.push_back(
                {.text = each.text, .hint = each.hint, .check = each.check, .action = each.action});
    }
}

bool status_exchange::is_reception_stalled() const {
    return stall_ && stall_->at == server_->last().wal_end && cluster_.state() != nullptr &&
           platform::boot_now() - stall_->since > status_board::silence_limit(*cluster_.state());
}

void status_exchange::track_reception(const node_status& own, boot_time now) {
    const auto primary =
        sources_.board.primary_end(now - cluster_.state()->settings.lease_duration);
    if (stall_ && stall_->at != own.receive) stall_.reset();
    if (!stall_ && primary && primary->timeline == own.timeline && primary->end > own.receive)
        stall_ = {own.receive, now};
}

// After a start, a delayed standby replays for a while before it reaches its delay.
void status_exchange::track_delay(boot_time now) {
    const postgres::observation& seen = server_->last();
    const lsn before = std::exchange(replayed_, seen.replay);
    const bool advances = !seen.core.streaming && before.valid() && before < seen.replay;
    if (seen.awaits_apply_delay || advances) delay_seen_at_ = now;
}

void status_exchange::store(const node_status& status, boot_time now) {
    sources_.board.put(status, now);
    if (cluster_.state() != nullptr) sources_.board.track_planned_work(*cluster_.state(), now);
}

void status_exchange::add_jobs(scheduler& jobs) {
    jobs.add(
        {.name = "status round",
         .runs_in = situation::any,
         .interval =
             [this] { return status_rounds::pause(cluster_.interval(), host_.shares_process()); },
         .run = at_once([this] { send_round(); })});
    change_job_ = jobs.add({.name = "status change",
                            .runs_in = situation::any,
                            .runs_at_start = false,
                            .run = at_once([this] {
                                if (change_waits_) publish_change(true);
                            })});
}

void status_exchange::send_round() {
    if (cluster_.state() == nullptr) return;
    const boot_time now = platform::boot_now();
    if (server_ != nullptr) track_delay(now);
    const node_status status = own();
    store(status, now);
    track_reception(status, now);
    const bool blocked = status.writable && status.commits &&
                         !std::ranges::all_of(*status.commits, &api::obstacle::partial);
    blocked_since_ = blocked ? std::optional(blocked_since_.value_or(now)) : std::nullopt;
    for (const node_id to : rounds_.due(status, *cluster_.state(), now))
        peers_.send(to, message_of(status));
}

void status_exchange::publish() {
    if (host_.stopped() || !cluster_.durable().in_cluster()) return;
    const node_status status = own();
    const boot_time now = platform::boot_now();
    store(status, now);
    rounds_.told_all(status, now);
    peers_.broadcast(message_of(status));
}

void status_exchange::publish_change(bool urgent) {
    if (cluster_.state() != nullptr)
        sources_.board.track_planned_work(*cluster_.state(), platform::boot_now());
    if (urgent) {
        change_waits_ = false;
        return publish();
    }
    if (!std::exchange(change_waits_, true)) change_job_.wake(election_first);
}

void status_exchange::announce_shutdown(bool stopping) {
    shutting_down_ = stopping;
    publish();
}

void status_exchange::on_link(node_id to) {
    if (!host_.stopped() && cluster_.find(to) != nullptr) peers_.send(to, message_of(own()));
}

void status_exchange::receive(node_id from, const json& body) {
    // Only members may report what operators see, whoever else has the key.
    if (cluster_.state() != nullptr && cluster_.find(from) == nullptr) return;
    const auto status = decode_status(body);
    if (!status || status->id != from) return;
    // The synchronous set follows from the primary's observations.
    const node_status& before = sources_.board.last(from);
    const bool concerns_set =
        status->shutting_down || before.shutting_down || (status->streaming && !before.streaming);
    store(*status, platform::boot_now());
    if (concerns_set && cluster_.leads()) server_->observe_soon();
    if (sources_.archive) sources_.archive->learn(*status);
    sources_.proofs.meet(from, {status->certificate, status->certificate_begin});
}

task<bool> status_exchange::refresh(node_id of, duration limit) {
    const api::own_status_request request;
    const auto reply = co_await peers_.call(of, request, limit);
    if (reply) receive(of, reply->status);
    co_return reply.answered;
}

task<void> status_exchange::refresh_outdated() {
    if (host_.stopped() || cluster_.state() == nullptr) co_return;
    std::vector<task<bool>> asked;
    for (const node_id id :
         sources_.board.outdated(*cluster_.state(), cluster_.id(), platform::boot_now()))
        asked.push_back(refresh(
            id, std::min(status_answer_limit,
                         status_total_limit - 2 * cluster_.core().speeds().round_trip(id))));
    if (!asked.empty()) co_await all_of(std::move(asked));
}

}  // namespace repld
