#include "local_node.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "config/endpoint.hpp"
#include "core/release.hpp"
#include "features/security/retired_keys.hpp"
#include "fence_command.hpp"
#include "halt_point.hpp"
#include "platform/host.hpp"
#include "protocol/message_codec.hpp"

namespace repld {

namespace {

// Of a thousand witnesses in one process, a hundred write in each second then, after an outage of
// them all; and while nothing happens, one or two.
// An outage that lasts longer needs the reports of the jobs more than their silence.
constexpr duration election_span = std::chrono::seconds(5);
constexpr duration shared_memory_write_interval = std::chrono::seconds(10);
constexpr duration shared_memory_rest = std::chrono::minutes(10);
// Longer than the time between two heartbeats that it gets, each of which wakes the core.
constexpr duration shared_sleep_max = std::chrono::seconds(5);
// Standbys and the witness have little to say to each other, and pings after 1.2 s would be most of
// what the process sends and reads.
constexpr std::uint16_t shared_quiet_seconds = 60;

logging::level level_of(net::log_level l) {
    switch (l) {
        case net::log_level::debug: return logging::level::debug;
        case net::log_level::info:
        case net::log_level::notice: return logging::level::info;
        case net::log_level::warning: return logging::level::warning;
        case net::log_level::error: return logging::level::error;
    }
    return logging::level::info;
}

node_config core_config_of(const config::host_config& c, const std::string& machine_id,
                           const guard_host* guard, const shared_process* shared) {
    node_config n;
    n.id = c.node.id;
    n.role = c.node.role == config::node_role::witness ? node_role::witness : node_role::data;
    n.machine_id = machine_id;
    n.seed = platform::random_nonce();
    if (guard != nullptr) n.guard = guard->handed_over();
    n.has_fence_command = c.postgres && !c.postgres->fence_command.empty();
    n.has_promotion_hook = !c.hooks.before_promotion.empty();
    if (shared != nullptr) {
        n.memory_write_interval = shared_memory_write_interval;
        n.memory_rest = shared_memory_rest;
        n.wants_few_rounds = true;
        n.sleep_max = shared_sleep_max;
    }
    return n;
}

// Empty unless a test wants to halt this process somewhere.
std::function<void(const action&)> halting() {
    auto point = std::make_shared<halt_point>();
    if (!point->on()) return {};
    return [point](const action& a) { point->before(a); };
}

task<json> refuse_retired_client() {
    co_return api::encode_failure(retired_key_refusal());
}

}  // namespace

net::log_sink log_sink_of(logging::logger& log) {
    return [&log](net::log_level l, const std::string& text) { log.log(level_of(l), text); };
}

local_node::local_node(asio::io_context& event_loop, daemon_start start, logging::logger& logger,
                       node_hooks hooks)
    : loop(event_loop),
      shared(start.shared),
      config(std::move(start.config)),
      proofs(std::move(start.secrets), std::move(start.certificate)),
      events_(logger, config.node.id),
      host_(make_host_service(*this,
                              {std::move(start.machine_id), std::move(start.program_version),
                               platform::random_nonce(), platform::boot_now(), shared_threads()})),
      guard(std::move(start.guard)),
      core(loop.get_executor(),
           shared != nullptr ? shared->alarms : std::make_shared<boot_alarms>(loop.get_executor()),
           core_config_of(config, process.machine_id, guard.get(), shared),
           std::move(start.durable), std::move(start.store), effects_for(hooks)),
      mesh(loop.get_executor(),
           shared != nullptr ? net::shared_mesh_settings() : net::mesh_settings{},
           callbacks_for(hooks)),
      leaving(hooks.ending.leaving),
      stopped(hooks.ending.stopped),
      answer(hooks.answer) {
    host_->disk.set_allowance([this] { return core.core().speeds().for_own_disk(); });
    event_hooks.emplace(loop.get_executor(), config.hooks, around_hooks());
    notes.subscribe([this](const schema::event_row& row) { event_hooks->tell(row); });
    for (const std::string& warning : config.warnings) log.warning(warning);
    if (config.postgres) make_server(hooks);
}

hook_surroundings local_node::around_hooks() {
    hook_surroundings around;
    around.self = config.node.id;
    around.led = config.postgres && state() != nullptr && state()->leader == config.node.id;
    around.state = [this] { return state(); };
    around.tell = [this](const note& n) { notes.record_quietly(n); };
    around.tell_others = [this](const json& body) { peers_->broadcast(body); };
    return around;
}

core_effects local_node::effects_for(const node_hooks& hooks) {
    core_effects effects;
    effects.send_message = [this](const repld::send& m) {
        mesh.send_text(m.to, protocol::encode_message(m.from, m.body));
    };
    effects.run_server_task = [this](std::uint64_t task, const server_task& what) {
        task_outcomes.begin(task, what);
        if (server) server->run(task, what);
    };
    effects.observe_now = [this] {
        if (server) server->observe_soon();
    };
    effects.tell = [this](const note& n) { notes.record(n); };
    effects.changed = [this, more = hooks.core_changed] {
        const node_view now = core.core().view();
        event_hooks->look(leads(), now.writable, core.core().server().state);
        without_leader.look(now.leader != 0, platform::boot_now());
        if (now.writable)
            unwritable_since_.reset();
        else if (was_writable_)
            unwritable_since_ = platform::boot_now();
        was_writable_ = now.writable;
        more(now);
        changes.notify();
    };
    effects.order_guard = [this](const guard_order& o) {
        if (guard) guard->order(o);
    };
    effects.run_fence_command = [this](const run_fence_command& f) {
        const member* holder = cluster_->find(f.closed.node);
        fence_by_command(loop.get_executor(), log,
                         {config.postgres->fence_command, f.closed,
                          holder != nullptr ? holder->name : std::string()},
                         [this](fence_command_done d) { core.feed(std::move(d)); });
    };
    effects.ask_owner = [this](const judge_promotion& j) {
        event_hooks->judge([this, j](promotion_verdict verdict, std::string text) {
            core.feed(promotion_judged{j.question, verdict, std::move(text)});
        });
    };
    effects.before = halting();
    return effects;
}

net::mesh_callbacks local_node::callbacks_for(const node_hooks& hooks) {
    net::mesh_callbacks calls;
    calls.own_hello = [this] { return own_hello(); };
    calls.own_key = [this] { return proofs.own().key; };
    calls.own_certificate = [this] { return proofs.certificate(); };
    calls.judge_certificate = [this](const net::certificate& shown) {
        return proofs.judge(shown, 0, known_members());
    };
    calls.keys = [this](std::string_view identity) { return proofs.secret_called(identity); };
    calls.admit = [this](const net::hello& caller, const net::link_origin& origin) {
        auto admitted = admit(caller, origin);
        if (admitted && proofs.secrets().is_retired(origin.psk_identity))
            admitted = retired_key_refusal(core.core().durable(), caller);
        return admitted;
    };
    calls.former_keys = [this] { return proofs.secrets().retired_keys(); };
    calls.notice_for = [this](const net::link_origin& origin) {
        return proofs.secrets().is_retired(origin.psk_identity)
                   ? notice_for_former_members(core.core().durable())
                   : json();
    };
    calls.on_notice = [this](const net::hello& sender, const net::link_origin& origin) {
        const host_secrets& secrets = proofs.secrets();
        const bool retired = secrets.is_retired(origin.psk_identity);
        if (!retired && std::ranges::count(secrets.accepted_keys(), origin.psk_identity) == 0)
            return;  // a join token or a certificate
        if (auto news = read_notice(core.core().durable(), sender, retired))
            asio::post(loop, [this, news = std::move(*news), alive = std::weak_ptr(alive_)] {
                if (!alive.expired()) core.feed(news);
            });
    };
    calls.on_message = [this, on = hooks.on_message](node_id from, const json& body) {
        on(from, body);
        changes.notify();
    };
    calls.on_link = [this, on = hooks.on_link](node_id to, bool up, const net::hello&) {
        if (up) on(to);
        // The mesh may be in the middle of a change that the core has caused.
        asio::post(loop, [this, to, up, alive = std::weak_ptr(alive_)] {
            if (!alive.expired()) core.feed(up ? event(link_opened{to}) : link_measured{to});
        });
    };
    calls.on_round_trip = [this](node_id to, duration time) {
        if (std::max(time, core.core().speeds().round_trip(to)) >= pace::long_link)
            core.feed(link_measured{to, time});
    };
    calls.on_request = [this, on = hooks.answer](json request, net::request_origin origin,
                                                 net::progress_sink progress) {
        // A client may have connected before its key was retired.
        if (origin.from == net::request_origin::channel::client &&
            proofs.secrets().is_retired(origin.psk_identity))
            return refuse_retired_client();
        return on(std::move(request), std::move(origin), std::move(progress));
    };
    calls.log = log_sink_of(log);
    return calls;
}

std::optional<boot_time> local_node::last_sign_of(node_id peer) const {
    const auto silence = mesh.silence(peer);
    if (!silence) return std::nullopt;
    return platform::boot_now() - *silence;
}

void local_node::use_reloaded(const config::host_config& fresh) {
    if (fresh.paths.state == config.paths.state) config.text = fresh.text;
    config.http = fresh.http;
    config.node.accept_warnings = fresh.node.accept_warnings;
    if (config.postgres && fresh.postgres) {
        config.postgres->allow_parameters = fresh.postgres->allow_parameters;
        config.postgres->accept_differences = fresh.postgres->accept_differences;
    }
    for (const std::string& warning : fresh.warnings) log.warning(warning);
}

situation local_node::current_situation() const {
    const auto when = [](bool holds, situation is) { return holds ? is : situation::normal; };
    return when(!is_member(), situation::non_member) | when(joining.under_way(), situation::join) |
           when(operations.owns_server(), situation::upgrade) |
           when(is_member() && state()->switchover, situation::switchover) |
           when(server_ && server_->busy(), situation::server_busy) |
           when(leaving, situation::shutdown) |
           when(unwritable_since_ && platform::boot_now() < *unwritable_since_ + election_span,
                situation::election);
}

net::hello local_node::own_hello() const {
    const durable_state& d = core.core().durable();
    net::hello h;
    h.cluster = d.cluster;
    h.system_identifier = d.in_cluster() ? std::to_string(d.system_identifier) : "";
    h.node = config.node.id;
    h.node_name = config.node.name;
    h.identity = d.identity;
    h.boot = process.id;
    h.machine_id = process.machine_id;
    h.advertise = config::to_string(config.peer.advertise);
    h.program_version = process.program_version;
    if (shared != nullptr) h.quiet_seconds = shared_quiet_seconds;
    return h;
}

// Those that may link to this node. A host that joins knows only the node that has admitted it.
std::vector<member> local_node::known_members() const {
    if (state() != nullptr) {
        std::vector<member> known = state()->members;
        if (const auto& era = state()->forced)  // R41: they have to learn of it
            known.insert(known.end(), era->lost.begin(), era->lost.end());
        return known;
    }
    if (!joining.admitted_by()) return {};
    return {*joining.admitted_by()};
}

result<void> local_node::admit(const net::hello& caller, const net::link_origin& origin) const {
    const durable_state& d = core.core().durable();
    if (origin.shown && !caller.client)
        if (auto judged = proofs.judge(*origin.shown, caller.node, known_members()); !judged)
            return judged;
    if (caller.client) return {};  // may only ask; dispatch() judges each question
    if (origin.psk_identity.starts_with("join:"))
        return error{errc::refused, "a join token cannot be used for a peer connection"};
    if (!d.in_cluster()) return error{errc::refused, "this node is not in a cluster yet"};
    if (caller.cluster != d.cluster)
        return error{errc::refused, "cluster name mismatch",
                     fmt::format("This is cluster \"{}\", but the caller belongs to \"{}\".",
                                 d.cluster, caller.cluster)};
    if (caller.system_identifier != std::to_string(d.system_identifier))
        return error{errc::refused, "system identifier mismatch",
                     fmt::format("This cluster has {}, but the caller has {}.", d.system_identifier,
                                 caller.system_identifier)};
    const cluster_state* s = state();
    if (s == nullptr) return {};  // about to be told the members
    for (const setting_row& row : list_settings(s->settings))
        if (row.value != row.default_value)
            if (auto why =
                    check_setting_known(row.key, {{caller.node_name, caller.program_version}}))
                return std::move(*why);
    const member* m = s->find(caller.node);
    const auto is_caller = [&](const member& gone) { return gone.identity == caller.identity; };
    const bool lost =
        s->forced && std::any_of(s->forced->lost.begin(), s->forced->lost.end(), is_caller);
    if (m != nullptr && m->identity != caller.identity)
        return error{errc::refused,
                     fmt::format("node id {} belongs to another installation", caller.node),
                     fmt::format("It is used by node \"{}\" at {}.", m->name, m->address),
                     {},
                     lost ? error_kind::declared_lost : error_kind::another_installation};
    // A stranger may be a new member that this node has not heard of yet. The link does no harm:
    // the rules judge every value that comes over it.
    return {};
}

}  // namespace repld
