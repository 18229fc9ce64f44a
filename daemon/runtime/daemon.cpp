#include "daemon.hpp"

#include "async/spawn.hpp"
#include "commands/dispatch.hpp"
#include "operations/restore/restore_in_place.hpp"
#include "poolers/hold_clients.hpp"
#include "protocol/message_codec.hpp"
#include "status/status_exchange.hpp"
#include "status/told_event.hpp"

namespace repld {

namespace {

// An election changes the status of every node several times, and each would tell it to all others
// while clients wait. Most elections are over by then.
constexpr duration election_first = std::chrono::milliseconds(150);

}  // namespace

node_daemon::node_daemon(asio::io_context& loop, daemon_start start, logging::logger& log)
    : ended_(std::move(start.ended)),
      node_(loop, std::move(start), log, hooks()),
      status_timer_(loop),
      change_timer_(loop) {}

node_hooks node_daemon::hooks() {
    node_hooks h(ending_);
    h.core_changed = [this](const node_view& now) { core_changed(now); };
    h.on_message = [this](node_id from, const json& body) { on_peer_message(from, body); };
    h.on_link = [this](node_id to, const net::hello& remote) {
        node_.rounds.met(to, remote.asks_for_status);
        send_status(node_, to);
        node_.peers.share_addresses();
        if (!remote.asks_for_status) status_timer_.cancel();  // the pause may be too long for it
    };
    h.cannot_follow = [this] {
        node_set ids;
        for (const auto& [id, why] : node_.trials.not_followed()) ids.insert(id);
        return ids;
    };
    h.hold_clients = [this] { return hold_for_switchover(node_); };
    h.answer = [this](json request, net::request_origin origin, net::progress_sink progress) {
        return answer_request(node_, std::move(request), std::move(origin), std::move(progress));
    };
    return h;
}

task<result<void>> node_daemon::start() {
    // R31: before this daemon may claim the lease again.
    if (node_.server) co_await node_.server->end_earlier_sessions();
    const result<void> addresses = node_.listening.take();
    // Beside other nodes it waits for its address, since a start anew would be theirs too.
    const bool patient = node_.core.core().durable().in_cluster() || node_.shared != nullptr;
    if (!addresses && !patient) co_return addresses;
    node_.listening.note(addresses);
    if (node_.guard)
        node_.guard->connect({[this](event e) { node_.core.feed(std::move(e)); },
                              [this](const note& n) { node_.tell(n); },
                              [this] {
                                  if (node_.server) node_.server->observe_soon();
                              },
                              &node_.disk});
    co_await node_.upgrade.find_unfinished();
    if (auto r = node_.core.start(); !r) co_return r;
    if (node_.server) node_.server->start();
    if (node_.archive) node_.archive->start();
    async::spawn(node_.loop.get_executor(), tell_statuses());
    node_.start_loops();
    async::spawn(node_.loop.get_executor(), finish_restore_at_start(node_));
    async::spawn(node_.loop.get_executor(), release_clients_at_start(node_));
    co_return result<void>{};
}

void node_daemon::stop() {
    if (node_.stopped) return;
    ending_.stopped = true;
    status_timer_.cancel();
    change_timer_.cancel();
    node_.stop_loops();
    node_.mesh.stop();
    if (node_.archive) node_.archive->stop();
    if (node_.server) node_.server->stop();
    if (node_.guard) node_.guard->stop();
    node_.core.stop();
    if (ended_) ended_();
}

task<void> node_daemon::tell_statuses() {
    while (!node_.stopped) {
        tell_status(node_);
        if (node_.server) node_.peers.check_refusals();
        const duration pause = node_.rounds.pause(node_.interval(), node_.shared != nullptr);
        co_await node_.beat.next(status_timer_, pause);
    }
}

void node_daemon::tell_change(bool at_once) {
    if (at_once) {
        change_waits_ = false;
        change_timer_.cancel();
        return publish_status(node_);
    }
    if (std::exchange(change_waits_, true)) return;
    change_timer_.expires_after(election_first);
    change_timer_.async_wait([this](const boost::system::error_code& cancelled) {
        if (!cancelled) tell_change(true);
    });
}

void node_daemon::on_peer_message(node_id from, const json& body) {
    if (!body.is_object()) return;
    const bool hint = body.contains("hint");
    const auto it = body.find(hint ? "hint" : "register");
    if (it != body.end()) {
        auto received = protocol::decode_message(*it);
        if (!received && hint) return;  // of a later version
        if (!received) {
            node_.log.warning("refused a message of node " + std::to_string(from) + ": " +
                              received.error().detail);
            return;
        }
        on_register_message(from, std::move(*received));
    } else if (node_.state() != nullptr && node_.state()->find(from) == nullptr) {
        return;  // others with the key tell nothing that people see
    } else if (const auto status = body.find("status"); status != body.end()) {
        take_status(node_, from, *status);
    } else if (const auto told = body.find("event"); told != body.end() && told->is_object()) {
        // The leader writes the events of all nodes to the schema and shows them on the page.
        if (!node_.leads()) return;
        auto row = decode_event(from, *told);
        node_.notes.add_remote(row);
        node_.metadata.add_event(std::move(row));
    } else if (const auto fact = body.find("told"); fact != body.end()) {
        node_.event_hooks->hear(from, *fact);
    } else if (const auto addresses = body.find("addresses"); addresses != body.end()) {
        node_.peers.receive_addresses(*addresses);
    }
}

void node_daemon::on_register_message(node_id from, message_received received) {
    if (received.from.from == from) node_.core.feed(std::move(received));
    node_.beat.strike();
}

void node_daemon::core_changed(const node_view& now) {
    node_.mesh.set_leading(node_.leads());
    const cluster_state* s = node_.state();
    const auto news = s != nullptr ? node_.peers.follow(*s) : peer_list::news::none;
    if (news == peer_list::news::members) {
        node_.slots.soon();
        // What a new member told before this node had heard of it was dropped.
        async::spawn(node_.loop.get_executor(), renew_statuses(node_));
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
    // A witness has no loop for its few events. The next heartbeat comes by here.
    if (!node_.server && !node_.notes.pending().empty()) node_.metadata.hand_over_events();
    // A change that people see does not wait for the next interval.
    const std::string key =
        now.role + std::to_string(now.leader) + (now.writable ? "w" : "") +
        (node_.server ? std::to_string(static_cast<int>(node_.server->last().core.state)) +
                            (node_.server->last().core.streaming ? "s" : "") +
                            std::to_string(node_.server->last().core.upstream) + "t" +
                            std::to_string(node_.server->last().timeline)
                      : "");
    if (key != last_published_) node_.upstream.forget_failure();
    const std::size_t problems = node_.health.problems().size();
    if (key != last_published_ || problems != published_problems_ ||
        news == peer_list::news::members) {
        last_published_ = key;
        published_problems_ = problems;
        // Nobody shall take this node for the primary any longer than it is, or miss its last word.
        const node_status* told = node_.board.find(node_.id());
        tell_change(now.writable || (told != nullptr && told->writable) || node_.leaving ||
                    news == peer_list::news::members);
        node_.metadata.soon();
        // Without a primary clients wait. The slots' statements would hold up those of a freeze and
        // of a promotion, which use the same session.
        if (now.writable || !node_.is_member()) node_.slots.soon();
    }
}

}  // namespace repld
