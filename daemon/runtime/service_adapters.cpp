#include "runtime/service_adapters.hpp"

#include <spdlog/fmt/fmt.h>

#include "config/endpoint.hpp"
#include "node/limits.hpp"
#include "node/reporting.hpp"
#include "postgres/client/channel_binding.hpp"
#include "report/status/status_exchange.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr std::int64_t leader_wait_seconds = 10;

class cluster_adapter final : public cluster_service {
public:
    explicit cluster_adapter(local_node& node) : node_(node) {}

    node_id id() const override { return node_.config.node.id; }
    const cluster_state* state() const override { return core().state(); }
    node_view view() const override { return core().view(); }
    const durable_state& durable() const override { return core().durable(); }
    bool leads() const override { return node_.leads(); }
    const node& core() const override { return node_.core.core(); }
    member own_member() const override {
        const config::host_config& config = node_.config;
        member m;
        m.id = config.node.id;
        m.identity = durable().identity;
        m.machine_id = node_.process.machine_id;
        m.name = config.node.name;
        m.role = node_.server ? node_role::data : node_role::witness;
        m.address = config::to_string(config.peer.advertise);
        if (config.postgres) {
            // Every member knows this entry, so it must not contain a password.
            if (const auto parsed = postgres::conninfo::parse(config.postgres->conninfo))
                m.conninfo = parsed->without("password").without("sslpassword").to_string();
            // The cluster has decided that; see operations/membership/binding.hpp.
            if (const member* known = find(m.id))
                m.conninfo =
                    postgres::with_binding(m.conninfo, postgres::requires_binding(known->conninfo));
        }
        m.location = config.node.location;
        m.priority = config.node.priority;
        return m;
    }
    error not_in_a_cluster() const override {
        const auto& server = node_.server;
        if (server && !server->last().core.marked.empty())
            return {errc::refused, "this node is not in a cluster",
                    fmt::format("Its data directory is marked as belonging to {}, so the state "
                                "directory was lost or changed.",
                                server->last().core.marked),
                    "Run \"replctl node join ADDRESS\". If that cluster is permanently gone, run "
                    "\"replctl "
                    "cluster create --adopt-marked\"."};
        return {errc::refused, "this node is not in a cluster yet", "",
                server ? "Run \"replctl cluster create\" or \"replctl node join ADDRESS\" first."
                       : "Run \"replctl witness join ADDRESS\" first."};
    }
    task<result<void>> request(core_request what, duration limit) override {
        return node_.core.request(std::move(what), limit);
    }
    void feed(event e) override { node_.core.feed(std::move(e)); }

private:
    local_node& node_;
};

// Peers recognize this refusal by its text, so it must not be reworded.
constexpr const char* primary_changed = "the primary changed while the request was being forwarded";

bool reached_former_leader(const json& reply) {
    const json::json_pointer message("/error/message");
    return reply.contains(message) && reply.at(message) == primary_changed;
}

// For a command that was passed on to `node`, and got no reply.
error without_outcome(const error& why, const std::string& node) {
    if (why.code != errc::unreachable && why.code != errc::timed_out) return why;
    return {why.code,
            fmt::format("{} did not report the outcome of the command: {}", node, why.message),
            "The command may have taken effect, or may still be running.",
            "See \"replctl cluster show\"."};
}

class peer_adapter final : public peer_service {
public:
    explicit peer_adapter(local_node& node) : node_(node) {}

    task<result<json>> call(node_id to, json request, duration limit,
                            net::progress_sink progress) override {
        // R53. A request with more time may log in to other members, or change the register.
        const pace& speeds = node_.core.core().speeds();
        duration farthest{};
        if (limit >= look_limit && node_.state() != nullptr)
            for (const member& m : node_.state()->members)
                farthest = std::max(farthest, speeds.round_trip(m.id));
        limit += 2 * speeds.round_trip(to) + 12 * farthest +
                 (limit >= commit_limit ? speeds.for_any_vote() : duration::zero());
        co_return co_await node_.mesh.call(to, std::move(request), limit, std::move(progress));
    }
    task<json> ask_leader(std::string command, json args, net::progress_sink progress,
                          duration limit) override {
        const std::int64_t wait =
            std::min(args.value("wait_seconds", leader_wait_seconds), leader_wait_seconds);
        const boot_time deadline =
            platform::boot_now() + std::min<duration>(limit, std::chrono::seconds(wait));
        co_await wait_for_leader(deadline, progress);
        cluster_service& cluster = node_.services.cluster;
        const auto replaced = [&cluster, asked = cluster.leader()] {
            return cluster.leader() != asked;
        };
        json reply = co_await ask_known_leader(command, args, progress, limit);
        if (args.value("forwarded", false) || !reached_former_leader(reply)) co_return reply;
        if (!co_await cluster.changes.until(replaced, deadline)) co_return reply;
        co_await wait_for_leader(deadline, progress);
        co_return co_await ask_known_leader(std::move(command), std::move(args),
                                            std::move(progress), limit);
    }
    task<json> pass_to(node_id to, std::string command, json args, net::progress_sink progress,
                       duration limit) override {
        if (args.value("forwarded", false))
            co_return api::encode_failure(
                error{errc::unreachable, primary_changed, "", "Try again."});
        args["forwarded"] = true;
        json request = {{"command", std::move(command)}, {"args", std::move(args)}};
        const bool is_sent = is_linked(to);
        auto reply = co_await call(to, std::move(request), limit, std::move(progress));
        if (reply) co_return std::move(*reply);
        co_return api::encode_failure(
            is_sent ? without_outcome(reply.error(), node_.services.cluster.quoted_name(to))
                    : reply.error());
    }
    bool send(node_id to, json message) override { return node_.mesh.send(to, std::move(message)); }
    void broadcast(json message) override {
        if (node_.state() == nullptr) return;
        std::vector<node_id> others;
        for (const member& m : node_.state()->members)
            if (m.id != node_.id()) others.push_back(m.id);
        if (!others.empty()) node_.mesh.send(others, std::move(message));
    }
    std::vector<net::link_status> links() const override { return node_.mesh.links(); }
    bool is_linked(node_id to) const override { return node_.mesh.is_linked(to); }
    std::optional<duration> silence(node_id of) const override { return node_.mesh.silence(of); }
    net::hello own_hello() const override { return node_.own_hello(); }
    const node_status* status(node_id of) const override { return node_.board.find(of); }
    duration status_age(node_id of) const override {
        return node_.board.age(of, platform::boot_now());
    }
    std::optional<boot_time> heard_at(node_id of) const override {
        return node_.board.heard_at(of);
    }
    task<bool> refresh_status(node_id of, duration limit) override {
        return node_.exchange->refresh(of, limit);
    }
    task<void> refresh_statuses() override { return node_.exchange->refresh_outdated(); }
    node_status own_status() const override { return node_.exchange->own(); }
    void publish_status() override { node_.exchange->publish(); }

private:
    task<json> ask_known_leader(std::string command, json args, net::progress_sink progress,
                                duration limit) {
        if (node_.leads()) {
            json request = {{"command", std::move(command)}, {"args", std::move(args)}};
            net::request_origin self;
            self.node = node_.id();
            self.identity = node_.core.core().durable().identity;
            co_return co_await node_.answer(std::move(request), std::move(self),
                                            std::move(progress));
        }
        const node_id to = node_.services.cluster.leader();
        if (to == 0 || to == node_.id())
            co_return api::encode_failure(error{errc::unreachable, "no node holds the lease",
                                                node_.core.core().view().state,
                                                "See \"replctl cluster show\"."});
        co_return co_await pass_to(to, std::move(command), std::move(args), std::move(progress),
                                   limit);
    }

    // The leader's daemon may be restarting, and then has no links for a moment; or an election is
    // under way.
    task<void> wait_for_leader(boot_time deadline, net::progress_sink progress) {
        cluster_service& cluster = node_.services.cluster;
        for (bool reported = false;
             !node_.stopped && !cluster.leads() && !is_linked(cluster.leader()); reported = true) {
            const boot_time now = platform::boot_now();
            if (now >= deadline || !node_.without_leader.ends_soon(now)) co_return;
            if (!reported) report(progress, "leader", "waiting for the primary to respond");
            co_await cluster.changes.next(deadline);
        }
    }

    local_node& node_;
};

class server_adapter final : public server_service {
public:
    explicit server_adapter(local_node& node) : node_(node) {}

    const postgres::observation& last() const override { return node_.server->last(); }
    task<postgres::observation> observe() override { return node_.server->look(); }
    void observe_soon() override { node_.server->observe_soon(); }
    const std::string& doing() const override { return node_.server->doing(); }
    bool busy() const override { return node_.server->busy(); }
    task<result<void>> change(change_server what) override { return node_.server->change(what); }
    task<result<void>> borrow(borrowed_step step) override {
        return node_.server->borrow(std::move(step));
    }
    postgres::local_server& instance() override { return node_.server->server(); }
    task<void> checkpoint_timeline() override { return node_.server->checkpoint_timeline(); }
    task<bool> complete_archive(duration limit) override { return node_.archive->complete(limit); }
    task<archiving_facts> survey_archiving() override { return node_.archiving->survey(); }
    std::vector<std::filesystem::path> program_places(int version) const override {
        return node_.program_places(version);
    }
    void use_upgraded(const config::upgraded_values& values) override {
        node_.use_upgraded(values);
    }

private:
    local_node& node_;
};

class host_adapter final : public host_service {
public:
    host_adapter(local_node& node, process_facts facts)
        : host_service(node.loop, node.config, node.conninfo, std::move(facts)), node_(node) {}

    bool leaving() const override { return node_.leaving; }
    bool stopped() const override { return node_.stopped; }
    bool joining() const override { return node_.joining.under_way(); }
    bool upgrading() const override { return node_.operations.owns_server(); }
    std::string guard_problem() const override {
        return node_.guard ? node_.guard->trouble() : std::string();
    }

private:
    local_node& node_;
};

}  // namespace

std::unique_ptr<cluster_service> make_cluster_service(local_node& node) {
    return std::make_unique<cluster_adapter>(node);
}

std::unique_ptr<peer_service> make_peer_service(local_node& node) {
    return std::make_unique<peer_adapter>(node);
}

std::unique_ptr<server_service> make_server_service(local_node& node) {
    return std::make_unique<server_adapter>(node);
}

std::unique_ptr<host_service> make_host_service(local_node& node, process_facts facts) {
    return std::make_unique<host_adapter>(node, std::move(facts));
}

}  // namespace repld
