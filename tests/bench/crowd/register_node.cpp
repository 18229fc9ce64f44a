#include "register_node.hpp"

#include <algorithm>
#include <utility>

#include "net/shared_port.hpp"
#include "node/node_status.hpp"
#include "platform/boottime.hpp"
#include "platform/host.hpp"
#include "protocol/message_codec.hpp"

namespace repld::crowd {

namespace {

constexpr duration interval = std::chrono::seconds(1);

node_config config_of(const cluster_plan& cluster, node_id id) {
    node_config config;
    config.id = id;
    config.machine_id = machine_of(cluster, id);
    config.seed = platform::random_nonce();
    return config;
}

}  // namespace

register_node::register_node(asio::io_context& loop, const cluster_plan& cluster, node_id id,
                             net::shared_port& port)
    : loop_(loop),
      cluster_(cluster),
      id_(id),
      boot_(platform::random_nonce()),
      core_(config_of(cluster, id), stored(cluster, id), platform::boot_now()),
      mesh_(loop.get_executor(), net::mesh_settings{}, callbacks()),
      tick_(loop),
      beat_(loop) {
    mesh_.listen(port);
}

net::mesh_callbacks register_node::callbacks() {
    net::mesh_callbacks calls;
    calls.own_hello = [this] {
        net::hello own;
        own.cluster = cluster_.name;
        own.system_identifier = std::to_string(cluster_.system_identifier);
        own.node = id_;
        own.node_name = "n" + std::to_string(id_);
        own.identity = 1000 + id_;
        own.boot = boot_;
        own.machine_id = machine_of(cluster_, id_);
        own.advertise = "127.0.0.1:" + std::to_string(port_of(id_));
        own.program_version = "1.0";
        return own;
    };
    calls.own_key = [this] { return std::optional(net::make_psk(cluster_.key)); };
    calls.keys = [this](std::string_view identity) -> std::optional<net::secret_bytes> {
        if (identity != cluster_.key.identity()) return std::nullopt;
        return net::make_psk(cluster_.key).key;
    };
    calls.admit = [this](const net::hello& caller, const net::link_origin&) -> result<void> {
        if (caller.cluster == cluster_.name) return {};
        return error{errc::refused, "another cluster"};
    };
    calls.on_message = [this](node_id from, const net::json& body) { hear(from, body); };
    return calls;
}

void register_node::start(const register_node& other, duration first_beat) {
    other_ = &other;
    std::vector<net::peer_endpoint> peers;
    for (const node_id id : {other.id_, witness_id})
        peers.push_back({.node = id, .host = "127.0.0.1", .port = port_of(id)});
    mesh_.set_peers(peers);
    stepping_ = true;
    for (action& a : core_.start(platform::boot_now())) carry_out(a);
    stepping_ = false;
    beat_.expires_after(first_beat);
    beat_.async_wait([this](const boost::system::error_code& ended) {
        if (!ended) beat();
    });
    look();
}

void register_node::stop() {
    stopped_ = true;
    tick_.cancel();
    beat_.cancel();
    mesh_.stop();
}

void register_node::hear(node_id from, const net::json& body) {
    const auto it = body.find("register");
    if (it == body.end()) return;
    if (auto received = protocol::decode_message(*it); received && received->from.from == from)
        feed(std::move(*received));
}

// --- the core, as core_host runs it
// ---------------------------------------------------------------

void register_node::feed(event e) {
    if (stopped_) return;
    queue_.push_back(std::move(e));
    if (stepping_) return;
    stepping_ = true;
    while (!queue_.empty()) {
        const event next = std::move(queue_.front());
        queue_.pop_front();
        step(tick{platform::realtime_since_epoch()});
        step(next);
    }
    stepping_ = false;
    arm();
}

void register_node::step(const event& e) {
    for (action& a : core_.step(platform::boot_now(), e)) carry_out(a);
}

void register_node::arm() {
    const duration left = core_.next_deadline() - platform::boot_now();
    tick_.expires_after(std::max<duration>(left, std::chrono::milliseconds(1)));
    tick_.async_wait([this](const boost::system::error_code& ended) {
        if (!ended) feed(tick{platform::realtime_since_epoch()});
    });
}

void register_node::carry_out(action& a) {
    if (const auto* saved = std::get_if<persist>(&a)) {
        asio::post(loop_, [this, sequence = saved->sequence] {
            feed(disk_done{sequence, true, {}});
        });
    } else if (const auto* out = std::get_if<repld::send>(&a)) {
        mesh_.send_text(out->to, protocol::encode_message(out->from, out->body));
    } else if (auto* task = std::get_if<run_server_task>(&a)) {
        asio::post(loop_, [this, number = task->task, what = std::move(task->what)] {
            work(number, what);
        });
    } else if (std::holds_alternative<observe_now>(a)) {
        asio::post(loop_, [this] { look(); });
    }
}

// --- the server
// -----------------------------------------------------------------------------------

bool register_node::streams() const {
    return !stopped_ && !other_->stopped_ && server_.state == server_state::standby &&
           server_.upstream == other_->id_ && other_->server_.state == server_state::primary;
}

void register_node::work(std::uint64_t task, const server_task& what) {
    if (stopped_) return;
    server_task_done done{task, true, {}, server_.end};
    if (std::holds_alternative<freeze_server>(what) || std::holds_alternative<salvage_wal>(what)) {
        server_.upstream = 0;
    } else if (std::holds_alternative<fence_server>(what) ||
               std::holds_alternative<stop_server>(what)) {
        server_.state = server_state::stopped;
    } else if (const auto* started = std::get_if<start_standby>(&what)) {
        server_.state = server_state::standby;
        server_.upstream = started->upstream;
    } else if (std::holds_alternative<restart_server>(what)) {
        server_.state = server_state::primary;
    } else if (const auto* promote = std::get_if<promote_server>(&what)) {
        server_.ancestors.push_back(server_.end);
        server_.end.timeline = promote->timeline;
        server_.state = server_state::primary;
        server_.upstream = 0;
    } else if (const auto* followed = std::get_if<follow_upstream>(&what)) {
        server_.upstream = followed->upstream;
    } else if (const auto* rejoin = std::get_if<rejoin_server>(&what)) {
        server_.state = server_state::standby;
        server_.upstream = rejoin->upstream;
    } else if (const auto* rule = std::get_if<set_commit_rule>(&what)) {
        server_.commits_wait = rule->rule.hold || rule->rule.needed > 0;
    }
    feed(std::move(done));
    look();
}

void register_node::look() {
    if (stopped_) return;
    if (streams()) {
        server_.end = other_->server_.end;
        server_.ancestors = other_->server_.ancestors;
    }
    server_observation seen;
    seen.state = server_.state;
    if (server_.state != server_state::stopped) {
        seen.position = server_.end;
        seen.ancestors = server_.ancestors;
        seen.upstream = server_.upstream;
        seen.streaming = streams();
        seen.commits_wait = server_.commits_wait;
    }
    if (server_.state == server_state::primary && other_->streams())
        seen.standbys.push_back({other_->id_, server_.end.end, 1});
    feed(server_seen{std::move(seen)});
}

// --- each second
// ----------------------------------------------------------------------------------

void register_node::beat() {
    look();
    tell_status();
    beat_.expires_after(interval);
    beat_.async_wait([this](const boost::system::error_code& ended) {
        if (!ended && !stopped_) beat();
    });
}

void register_node::tell_status() {
    node_status s;
    s.id = id_;
    s.leads = core_.is_leader();
    s.role = s.leads ? member_role::primary : member_role::standby;
    s.state = "running";
    s.upstream = server_.upstream;
    s.streaming = streams();
    s.writable = serves();
    s.timeline = server_.end.timeline;
    s.receive = s.replay = server_.end.end;
    s.term = core_.durable().promise.to.term;
    s.leader = s.leads ? id_ : other_->id_;
    s.server_version = 170002;
    s.program_version = "1.0";
    if (core_.state() == nullptr) return;
    const auto due = rounds_.due(s, *core_.state(), platform::boot_now());
    if (!due.empty()) mesh_.send(due, net::json{{"status", encode(s)}});
}

}  // namespace repld::crowd
