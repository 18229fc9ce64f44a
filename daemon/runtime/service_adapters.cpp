#include "runtime/service_adapters.hpp"

#include "runtime/node_parts.hpp"

namespace repld {

namespace {

class cluster_adapter final : public cluster_service {
public:
    explicit cluster_adapter(local_node& node) : node_(node) {}

    node_id id() const override { return node_.config.node.id; }
    const cluster_state* state() const override { return core().state(); }
    node_view view() const override { return core().view(); }
    const durable_state& durable() const override { return core().durable(); }
    bool leads() const override { return core().is_leader(); }
    const node& core() const override { return node_.core.core(); }
    member own_member() const override { return node_.own_member(); }
    error not_in_a_cluster() const override { return node_.not_in_a_cluster(); }
    task<result<void>> request(core_request what, duration limit) override {
        return node_.core.request(std::move(what), limit);
    }
    void feed(event e) override { node_.core.feed(std::move(e)); }

private:
    local_node& node_;
};

class peer_adapter final : public peer_service {
public:
    explicit peer_adapter(local_node& node) : node_(node) {}

    task<result<json>> call(node_id to, json request, duration limit,
                            net::progress_sink progress) override {
        return node_.mesh.call(to, std::move(request), limit, std::move(progress));
    }
    task<json> ask_leader(std::string command, json args, net::progress_sink progress,
                          duration limit) override {
        return node_.ask_leader(std::move(command), std::move(args), std::move(progress), limit);
    }
    task<json> pass_to(node_id to, std::string command, json args, net::progress_sink progress,
                       duration limit) override {
        return node_.pass_to(to, std::move(command), std::move(args), std::move(progress), limit);
    }
    bool send(node_id to, json message) override { return node_.mesh.send(to, std::move(message)); }
    void broadcast(json message) override { node_.tell_others(std::move(message)); }
    std::vector<net::link_status> links() const override { return node_.mesh.links(); }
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
        return parts().statuses.refresh(of, limit);
    }
    task<void> refresh_statuses() override { return parts().statuses.refresh_outdated(); }
    node_status own_status() const override { return parts().statuses.own(); }
    void publish_status() override { parts().statuses.publish(); }

private:
    node_parts& parts() const { return static_cast<node_parts&>(node_); }

    local_node& node_;
};

class server_adapter final : public server_service {
public:
    explicit server_adapter(local_node& node) : node_(node) {}

    const postgres::observation& last() const override { return node_.server->last(); }
    task<postgres::observation> observe() override { return node_.server->look(); }
    void observe_soon() override { node_.server->observe_soon(); }
    const std::string& doing() const override { return node_.server->doing(); }
    void expect_no_restart() override { node_.server->expect_no_restart(); }
    postgres::local_server& instance() override { return node_.server->server(); }
    task<void> checkpoint_timeline() override { return node_.server->checkpoint_timeline(); }
    task<bool> complete_archive(duration limit) override { return node_.archive->complete(limit); }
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
