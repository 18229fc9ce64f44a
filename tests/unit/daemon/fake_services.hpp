// The services of a node without a cluster, a network or a server. A test sets the public members,
// scripts the peers' answers, and runs the feature's coroutines with fake_node::run().
#pragma once

#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "node/services.hpp"

namespace repld::test {

class fake_cluster : public cluster_service {
public:
    node_id self = 1;
    std::optional<cluster_state> agreed;
    node_view seen;
    durable_state stored;
    std::vector<core_request> requests;  // all succeed

    node_id id() const override { return self; }
    const cluster_state* state() const override { return agreed ? &*agreed : nullptr; }
    node_view view() const override { return seen; }
    const durable_state& durable() const override { return stored; }
    bool leads() const override { return seen.leader == self; }
    const node& core() const override { throw std::logic_error("the fake has no core"); }
    member own_member() const override { return *find(self); }
    error not_in_a_cluster() const override { return {errc::refused, "not in a cluster"}; }
    task<result<void>> request(core_request what, duration) override {
        requests.push_back(std::move(what));
        co_return result<void>();
    }
    void feed(event) override {}
};

class fake_peers : public peer_service {
public:
    explicit fake_peers(const cluster_service& cluster) : cluster_(cluster) {}

    std::map<node_id, node_status> statuses;
    std::vector<std::pair<node_id, std::string>> calls;  // node and command

    // A node has a link once it answers any command. Others are unreachable.
    template <class Request>
    void answer(node_id node, const api::reply_to<Request>& reply) {
        replies_[node][Request::command.name] = api::encode_reply(reply);
    }

    task<result<json>> call(node_id to, json request, duration, net::progress_sink) override {
        co_return reply_of(to, request.at("command").get<std::string>());
    }
    task<json> ask_leader(std::string command, json args, net::progress_sink progress,
                          duration limit) override {
        return pass_to(cluster_.leader(), std::move(command), std::move(args), std::move(progress),
                       limit);
    }
    task<json> pass_to(node_id to, std::string command, json, net::progress_sink,
                       duration) override {
        const result<json> reply = reply_of(to, command);
        co_return reply ? *reply : api::encode_failure(reply.error());
    }
    bool send(node_id to, json) override { return is_linked(to); }
    void broadcast(json) override {}
    std::vector<net::link_status> links() const override {
        std::vector<net::link_status> all;
        for (const auto& [node, replies] : replies_)
            if (node != cluster_.id()) all.push_back({node, true});
        return all;
    }
    bool is_linked(node_id to) const override {
        return to != cluster_.id() && replies_.contains(to);
    }
    std::optional<duration> silence(node_id) const override { return std::nullopt; }
    net::hello own_hello() const override { return {}; }
    const node_status* status(node_id of) const override {
        return statuses.contains(of) ? &statuses.at(of) : nullptr;
    }
    duration status_age(node_id) const override { return {}; }
    std::optional<boot_time> heard_at(node_id) const override { return std::nullopt; }
    task<bool> refresh_status(node_id of, duration) override { co_return is_linked(of); }
    task<void> refresh_statuses() override { co_return; }
    node_status own_status() const override { return statuses.at(cluster_.id()); }
    void publish_status() override {}

private:
    result<json> reply_of(node_id node, const std::string& command) {
        calls.emplace_back(node, command);
        if (!replies_.contains(node)) return error{errc::unreachable, "no link"};
        return replies_[node].at(command);
    }

    const cluster_service& cluster_;
    std::map<node_id, std::map<std::string, json>> replies_;
};

class fake_server : public server_service {
public:
    postgres::observation seen;
    std::string progress;

    const postgres::observation& last() const override { return seen; }
    task<postgres::observation> observe() override { co_return seen; }
    void observe_soon() override {}
    const std::string& doing() const override { return progress; }
    bool busy() const override { return !progress.empty(); }
    task<result<void>> change(change_server) override {
        throw std::logic_error("a change needs a real server");
    }
    task<result<void>> borrow(borrowed_step) override {
        throw std::logic_error("a change needs a real server");
    }
    postgres::local_server& instance() override {
        throw std::logic_error("queries need a real server");
    }
    task<void> checkpoint_timeline() override { co_return; }
    task<bool> complete_archive(duration) override { co_return true; }
    task<archiving_facts> survey_archiving() override { co_return archiving_facts(); }
    std::vector<std::filesystem::path> program_places(int) const override { return {}; }
    void use_upgraded(const config::upgraded_values&) override {}
};

class fake_host : public host_service {
public:
    using host_service::host_service;

    bool leaving() const override { return false; }
    bool stopped() const override { return false; }
    bool joining() const override { return false; }
    bool upgrading() const override { return false; }
    std::string guard_problem() const override { return {}; }
};

// Node 1, the leader of the data nodes n1, n2 and n3.
struct fake_node {
    fake_node() {
        cluster.agreed.emplace();
        for (node_id id = 1; id <= 3; ++id) {
            member m;
            m.id = id;
            m.name = "n" + std::to_string(id);
            m.role = node_role::data;
            cluster.agreed->members.push_back(m);
        }
        cluster.seen.leader = 1;
    }

    void run(task<void> work) {
        host.spawn(std::move(work));
        loop.restart();
        loop.run();
    }

    asio::io_context loop;
    config::host_config config;
    logging::logger log{logging::options{logging::level::error, logging::format::text}};
    fake_cluster cluster;
    fake_peers peers{cluster};
    fake_server server;
    event_service events{log, 1};
    connection_strings conninfo{config, cluster, &server, [] { return std::string(); }};
    fake_host host{loop, config, conninfo, {}};
    node_services services{cluster, peers, events, host, &server};
};

}  // namespace repld::test
