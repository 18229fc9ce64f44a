#include "daemon.hpp"

#include <spdlog/fmt/fmt.h>

#include "protocol/message_codec.hpp"

namespace repld {

node_daemon::node_daemon(asio::io_context& loop, daemon_start start, logging::logger& log)
    : ended_(std::move(start.ended)), node_(loop, std::move(start), log, hooks()) {}

node_hooks node_daemon::hooks() {
    node_hooks h(ending_);
    h.core_changed = [this](const node_view& now) { core_changed(now); };
    h.on_message = [this](node_id from, const json& body) { on_peer_message(from, body); };
    h.on_link = [this](node_id to) {
        node_.statuses.on_link(to);
        node_.peers.share_addresses();
    };
    h.add_feature_facts = [this](server_observation& seen) {
        seen.cannot_follow = node_.trials.refusing();
        seen.slot_readiness = node_.slots.follower().readiness();
        seen.has_consumers = node_.slots.has_consumers();
        seen.fit = node_.own_fitness.verdict();
        seen.holds_pause = node_.other_server.holds_pause();
        seen.keeps_role = node_.maintenance && node_.maintenance->stops.keeps_role();
        // The files of a server that is down have been read.
        if (node_.maintenance && seen.state != server_state::stopped &&
            seen.state != server_state::orphaned)
            seen.keeps_unlogged = !node_.maintenance->unlogged.databases().empty();
    };
    h.slots_to_load = [this] { return node_.slots.follower().slots_to_load(); };
    h.prepare_promotion = [this](auto& server) {
        return node_.slots.promotion().prepare_promotion(server);
    };
    h.hold_clients = [this] { return node_.poolers.hold_for_switchover(); };
    h.answer = [this](json request, net::request_origin origin, net::progress_sink progress) {
        return node_.requests.answer(std::move(request), std::move(origin), std::move(progress));
    };
    return h;
}

task<result<void>> node_daemon::start(net::control_server* startup) {
    // R31: before this daemon may claim the lease again.
    if (node_.server) co_await node_.server->end_earlier_sessions();
    if (startup != nullptr) node_.listening.take_over(*startup);
    const result<void> addresses = node_.listening.take();
    // Beside other nodes it waits for its address, since a start anew would be theirs too.
    const bool patient = node_.core.core().durable().in_cluster() || node_.shared != nullptr;
    // At boot, the host may get its address only later.
    if (!addresses && !patient && addresses.error().code != errc::unreachable) co_return addresses;
    node_.listening.note(addresses);
    if (node_.guard)
        node_.guard->connect({[this](event e) { node_.core.feed(std::move(e)); },
                              [this](const note& n) { node_.notes.record(n); },
                              [this] {
                                  if (node_.server) node_.server->observe_soon();
                              },
                              &node_.disk});
    co_await node_.upgrade.find_unfinished();
    if (auto r = node_.core.start(); !r) co_return r;
    if (node_.server) node_.server->start();
    node_.start_jobs();
    co_return result<void>{};
}

void node_daemon::stop() {
    if (node_.stopped) return;
    ending_.stopped = true;
    node_.stop_jobs();
    node_.mesh.stop();
    if (node_.server) node_.server->stop();
    if (node_.guard) node_.guard->stop();
    node_.core.stop();
    if (ended_) ended_();
}

void node_daemon::on_peer_message(node_id from, const json& body) {
    if (!body.is_object()) return;
    const bool hint = body.contains("hint");
    const auto it = body.find(hint ? "hint" : "register");
    if (it != body.end()) {
        auto received = protocol::decode_message(*it);
        if (!received && hint) return;  // of a later version
        if (!received) {
            node_.log.warning(
                fmt::format("rejected a message from node {}: {}", from, received.error().detail));
            return;
        }
        on_register_message(from, std::move(*received));
    } else if (node_.state() != nullptr && node_.state()->find(from) == nullptr) {
        return;  // only members may report what operators see
    } else if (const auto status = body.find("status"); status != body.end()) {
        node_.statuses.receive(from, *status);
    } else if (const auto record = body.find("event");
               record != body.end() && record->is_object()) {
        node_.metadata.receive(from, *record);
    } else if (const auto fact = body.find("told"); fact != body.end()) {
        node_.event_hooks->hear(from, *fact);
    } else if (const auto addresses = body.find("addresses"); addresses != body.end()) {
        node_.peers.receive_addresses(*addresses);
    }
}

void node_daemon::on_register_message(node_id from, message_received received) {
    if (received.from.from == from) node_.core.feed(std::move(received));
    node_.beat.strike();
    node_.jobs.beat();
}

void node_daemon::core_changed(const node_view& now) {
    node_.mesh.set_leading(node_.leads());
    const cluster_state* s = node_.state();
    const auto news = s != nullptr ? node_.peers.follow(*s) : peer_list::news::none;
    if (news == peer_list::news::members) {
        node_.slots.soon();
        // What a new member told before this node had heard of it was dropped.
        node_.services.host.spawn(node_.statuses.refresh_outdated());
    }
    // A new member keeps copies at once. A full disk is told with the write that finds it so.
    const bool full = node_.core.state_disk_is_full();
    const bool room_changed = std::exchange(state_disk_full_, full) != full;
    if (news == peer_list::news::members || room_changed) node_.files.soon();
    if (news != peer_list::news::none) {
        node_.proofs.forget_strangers(*s);
        if (s->paused) node_.late_pauses.soon();
        if (s->switchover) {
            node_.metadata.soon();
            node_.upstream.soon();
        }
    }
    // A witness has no job for its few events. The next heartbeat comes by here.
    if (!node_.server && !node_.notes.pending().empty()) node_.metadata.hand_over_events();
    // A change that operators see does not wait for the next interval.
    visible_state visible{now.role, now.leader, now.writable};
    if (node_.server) {
        const postgres::observation& seen = node_.server->last();
        visible.server = {seen.core.state, seen.core.streaming, seen.core.upstream, seen.timeline};
        if (s != nullptr && s->sync) {
            visible.sync = s->sync;
            visible.rule = seen.core.rule;
        }
    }
    if (visible != published_) node_.upstream.forget_failure();
    const std::size_t problems = node_.health.problems().size();
    if (visible != published_ || problems != published_problems_ ||
        news == peer_list::news::members) {
        published_ = std::move(visible);
        published_problems_ = problems;
        // Nobody may take this node for the primary any longer than it is, or miss its last status.
        const node_status* last = node_.board.find(node_.id());
        node_.statuses.publish_change(now.writable || (last != nullptr && last->writable) ||
                                      node_.leaving || news == peer_list::news::members);
        node_.metadata.soon();
        // Without a primary clients wait. The slots' statements would hold up those of a freeze and
        // of a promotion, which use the same session.
        if (now.writable || !node_.is_member()) node_.slots.soon();
    }
}

}  // namespace repld
