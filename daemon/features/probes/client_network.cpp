#include "features/probes/client_network.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <filesystem>

#include "api/switchover.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"
#include "policy/successors.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld {

namespace {

using postgres::interface_address;

constexpr duration link_interval = std::chrono::seconds(3);
// A link that is renegotiated comes back sooner.
constexpr duration link_grace = std::chrono::seconds(8);
constexpr duration switch_again_after = std::chrono::seconds(30);
constexpr duration addresses_limit = std::chrono::seconds(2);

bool names_address(const std::vector<std::string>& listen, const std::string& address) {
    return std::find(listen.begin(), listen.end(), address) != listen.end();
}

bool reaches_subnet(const std::vector<interface_address>& all, const std::string& address) {
    return std::any_of(all.begin(), all.end(), [&](const interface_address& each) {
        return each.link_up && each.same_subnet(address);
    });
}

// A bridge without a physical port, such as docker0, has a carrier only while a container runs.
bool is_virtual_bridge(const std::string& interface) {
    namespace fs = std::filesystem;
    const fs::path all = "/sys/class/net";
    std::error_code failed;
    fs::directory_iterator port(all / interface / "brif", failed);
    if (failed) return false;
    for (const fs::directory_iterator end; !failed && port != end; port.increment(failed))
        for (const char* sign : {"device", "bonding"})
            if (fs::exists(all / port->path().filename() / sign, failed)) return false;
    return true;
}

struct host_networks {
    std::vector<interface_address> all{};
    // Outside the subnet of postgres.conninfo. Empty if that has a host name and no hostaddr: any
    // address could be the replication address then.
    std::vector<interface_address> others{};
};

// On a worker thread, since the kernel may keep the caller waiting for its network lock.
task<result<host_networks>> read_networks(host_service& daemon) {
    std::string host;
    if (const auto own = postgres::conninfo::parse(daemon.config.postgres->conninfo))
        host = own->get("hostaddr").value_or(own->get("host").value_or(""));
    std::function<result<host_networks>()> read = [host] {
        host_networks found;
        found.others = found.all = postgres::local_interfaces();
        if (std::erase_if(found.others, [&](const auto& a) { return a.same_subnet(host); }) == 0)
            found.others.clear();
        std::erase_if(found.others, [](const auto& a) { return is_virtual_bridge(a.interface); });
        return result<host_networks>(std::move(found));
    };
    co_return co_await daemon.disk.run(std::move(read), addresses_limit);
}

interface_address from_wire(const api::listen_address& a) {
    return {"", a.address, std::clamp(a.prefix_length, 0, 128), a.link_up};
}

task<member_addresses> ask_member(peer_service& peers, node_id id) {
    const api::node_addresses_request request;
    const auto reply = co_await peers.call(id, request, addresses_limit);
    if (!reply) co_return member_addresses{id};
    member_addresses found{id, {}, reply->named, reply->any_link_down};
    for (const api::listen_address& each : reply->listening)
        found.listening.push_back(from_wire(each));
    co_return found;
}

}  // namespace

client_network_watch::client_network_watch(const node_services& services)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server) {}

void client_network_watch::add_commands(command_table& table) {
    table.add<api::node_addresses_request>(&client_network_watch::node_addresses, this);
    table.add<api::client_addresses_request>(&client_network_watch::cluster_addresses, this);
}

void client_network_watch::add_jobs(scheduler& jobs) {
    jobs.add({.name = "client network",
              .runs_in = all_but(situation::election | situation::non_member),
              .interval = every(link_interval),
              .runs_at_start = false,
              .run = [this] { return check(); }});
}

task<std::vector<member_addresses>> client_network_watch::ask_other_members() {
    std::vector<task<member_addresses>> asked;
    for (const member& each : cluster_.state()->members)
        if (each.role == node_role::data && each.id != cluster_.id())
            asked.push_back(ask_member(peers_, each.id));
    return all_of(std::move(asked));
}

task<void> client_network_watch::read_setting() {
    const pid_t running = server_->last().postmaster;
    const bool answers = !server_->last().by_files && !server_->busy();
    if (running == postmaster_ || running == 0 || !answers) co_return;
    const auto setting =
        co_await server_->instance().query_value("SHOW listen_addresses", look_limit);
    if (!setting) co_return;
    postmaster_ = running;
    listen_ = postgres::list_items(*setting);
    std::erase_if(known_,
                  [this](const auto& each) { return !names_address(listen_, each.address); });
}

void client_network_watch::watch(const std::vector<interface_address>& present) {
    for (const interface_address& each : present) {
        const auto same = [&](const interface_address& other) {
            return other.address == each.address;
        };
        if (each.link_up && names_address(listen_, each.address) &&
            std::none_of(known_.begin(), known_.end(), same))
            known_.push_back(each);
    }
}

task<member_addresses> client_network_watch::addresses() {
    co_await read_setting();
    const auto networks = co_await read_networks(host_);
    member_addresses own{cluster_.id(), networks.value_or(host_networks()).others, false,
                         !down_.empty()};
    watch(own.listening);
    own.named = !names_address(listen_, "*") && !names_address(listen_, "0.0.0.0");
    if (own.named)
        std::erase_if(own.listening,
                      [this](const auto& a) { return !names_address(listen_, a.address); });
    co_return own;
}

task<void> client_network_watch::check() {
    co_await read_setting();
    // With a wildcard it is not known which interfaces matter.
    if (listen_.size() < 2 && known_.empty()) co_return events_.health.set("client network", {});
    const auto networks = co_await read_networks(host_);
    if (!networks) co_return;
    watch(networks->others);
    const boot_time now = platform::boot_now();
    if (down_.empty()) switch_at_ = now + link_grace;
    down_ = known_;
    // A virtual address may have moved to another host while the interface still works.
    std::erase_if(down_,
                  [&](const auto& each) { return reaches_subnet(networks->all, each.address); });
    std::vector<diagnostic> findings;
    for (const interface_address& each : down_)
        findings.push_back(
            {fmt::format("clients cannot reach PostgreSQL at {}: interface {} is down",
                         each.address, each.interface),
             "Repair the link, or remove the address from listen_addresses.",
             cause_id::client_network});
    events_.health.set("client network", std::move(findings));
    if (down_.empty() || now < switch_at_ || !cluster_.leads()) co_return;
    switch_at_ = now + switch_again_after;
    const interface_address lost = down_.front();
    co_await switch_over(lost);
}

// An ordinary switchover with all its checks, so nothing is lost. The target has no failed link,
// so the primary role does not move back and forth.
task<void> client_network_watch::switch_over(interface_address lost) {
    // R58
    if (!peers_.own_status().unlogged_rows.empty()) {
        events_.log.warning(fmt::format(
            "clients cannot reach {}, but a switchover would empty unlogged tables; to accept "
            "that, run \"replctl standby switchover\"",
            lost.address));
        co_return;
    }
    auto others = co_await ask_other_members();
    // An address that every host has belongs to a network within each host.
    for (member_addresses& other : others)
        std::erase_if(other.listening, [&](const auto& a) { return a.address == lost.address; });
    const auto able = successors(snapshot_of(cluster_, peers_), handover::planned);
    if (able.empty() && cluster_.state()->settings.failover == failover_mode::automatic)
        events_.log.warning(
            fmt::format("clients cannot reach {}, but no standby can take over", lost.address));
    for (const node_id id : able) {
        const cluster_state& state = *cluster_.state();
        if (host_.stopped() || host_.leaving() || !cluster_.leads() || state.paused ||
            state.switchover || state.settings.failover != failover_mode::automatic)
            co_return;
        const auto other = std::ranges::find(others, id, &member_addresses::id);
        if (other == others.end() || other->any_link_down || state.find(id) == nullptr ||
            !reaches_subnet(other->listening, lost.address))
            continue;
        const std::string name = state.find(id)->name;
        events_.log.warning(fmt::format("switching over to \"{}\" because clients cannot reach {}",
                                        name, lost.address));
        const api::switchover_request request{
            .to = name,
            .by = fmt::format("repld (interface {} is down)", lost.interface),
            .automatic = true};
        static_cast<void>(co_await peers_.call_leader(request, peer_service::forward_limit));
        if (cluster_.leads())
            events_.log.warning(
                fmt::format("could not switch over to \"{0}\"; run \"replctl standby switchover "
                            "--to {0} --dry-run\" to see why",
                            name));
    }
}

task<api::node_addresses> client_network_watch::node_addresses() {
    if (!server_) co_return api::node_addresses();
    const member_addresses own = co_await addresses();
    api::node_addresses found{{}, own.named, own.any_link_down};
    for (const interface_address& each : own.listening)
        found.listening.push_back({each.address, each.prefix_length, each.link_up});
    co_return found;
}

task<api::client_addresses> client_network_watch::cluster_addresses() {
    auto members = co_await ask_other_members();
    if (server_) {
        member_addresses own = co_await addresses();
        members.push_back(std::move(own));
    }
    std::vector<interface_address> networks;
    for (const member_addresses& each : members)
        for (interface_address address : each.listening) {
            address.link_up = true;
            if (each.named && !reaches_subnet(networks, address.address))
                networks.push_back(address);
        }
    api::client_addresses result;
    for (const member_addresses& each : members) {
        const member* known = cluster_.state()->find(each.id);
        if (known == nullptr || networks.size() != 1) continue;
        const auto found =
            std::find_if(each.listening.begin(), each.listening.end(),
                         [&](const auto& a) { return a.same_subnet(networks[0].address); });
        result[known->name] = std::nullopt;
        if (found != each.listening.end()) result[known->name] = found->address;
    }
    co_return result;
}

}  // namespace repld
