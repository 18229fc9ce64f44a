#include "probes/client_network.hpp"

#include <algorithm>
#include <filesystem>

#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "postgres/client/conninfo.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"
#include "services/limits.hpp"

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
task<result<host_networks>> read_networks(local_node& here) {
    std::string host;
    if (const auto own = postgres::conninfo::parse(here.config.postgres->conninfo))
        host = own->get("hostaddr").value_or(own->get("host").value_or(""));
    std::function<result<host_networks>()> read = [host] {
        host_networks found;
        found.others = found.all = postgres::local_interfaces();
        if (std::erase_if(found.others, [&](const auto& a) { return a.same_subnet(host); }) == 0)
            found.others.clear();
        std::erase_if(found.others, [](const auto& a) { return is_virtual_bridge(a.interface); });
        return result<host_networks>(std::move(found));
    };
    co_return co_await here.disk.run(std::move(read), addresses_limit);
}

task<member_addresses> ask_one_member(local_node& here, node_id id) {
    json request = {{"command", "node addresses"}, {"args", json::object()}};
    const auto reply = co_await here.mesh.call(id, std::move(request), addresses_limit, {});
    member_addresses found{id};
    if (!reply) co_return found;
    const json& told = member_of(*reply, "result");
    const json& listening = member_of(told, "listening");
    found.named = flag_in(told, "named");
    found.any_link_down = flag_in(told, "any_link_down");
    for (const json& each : listening)
        found.listening.push_back(
            {"", text_in(each, "address"),
             static_cast<int>(std::clamp(number_in(each, "prefix_length").value_or(0), 0.0, 128.0)),
             flag_in(each, "link_up")});
    co_return found;
}

// The other data nodes, in parallel.
task<std::vector<member_addresses>> ask_other_members(local_node& here) {
    std::vector<task<member_addresses>> asked;
    for (const member& each : here.state()->members)
        if (each.role == node_role::data && each.id != here.id())
            asked.push_back(ask_one_member(here, each.id));
    co_return co_await all_of(std::move(asked));
}

}  // namespace

client_network_watch::client_network_watch(local_node& here) : here_(here), timer_(here.loop) {}

task<void> client_network_watch::run() {
    while (!here_.stopped) {
        co_await here_.beat.next(timer_, link_interval);
        if (!here_.stopped && here_.is_member()) co_await check();
    }
}

task<void> client_network_watch::read_setting() {
    const pid_t running = here_.server->last().postmaster;
    const bool answers = !here_.server->last().by_files && here_.server->doing().empty();
    if (running == postmaster_ || running == 0 || !answers) co_return;
    const auto setting =
        co_await here_.server->server().query_value("SHOW listen_addresses", look_limit);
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
    const auto networks = co_await read_networks(here_);
    member_addresses own{here_.id(), networks.value_or(host_networks()).others, false,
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
    if (listen_.size() < 2 && known_.empty()) co_return here_.health.set("client network", {});
    const auto networks = co_await read_networks(here_);
    if (!networks) co_return;
    watch(networks->others);
    const boot_time now = platform::boot_now();
    if (down_.empty()) switch_at_ = now + link_grace;
    down_ = known_;
    // A virtual address may have moved to another host while the interface still works.
    std::erase_if(down_,
                  [&](const auto& each) { return reaches_subnet(networks->all, each.address); });
    std::vector<host_trouble> findings;
    for (const interface_address& each : down_)
        findings.push_back({"clients cannot reach PostgreSQL at " + each.address + ": interface " +
                                each.interface + " is down",
                            "Repair the link, or remove the address from listen_addresses.",
                            "client network"});
    here_.health.set("client network", std::move(findings));
    if (down_.empty() || now < switch_at_ || !here_.leads()) co_return;
    switch_at_ = now + switch_again_after;
    const interface_address lost = down_.front();
    co_await switch_over(lost);
}

// An ordinary switchover with all its checks, so nothing is lost. The target has no failed link,
// so the primary role does not move back and forth.
task<void> client_network_watch::switch_over(interface_address lost) {
    auto others = co_await ask_other_members(here_);
    // An address that every host has belongs to a network within each host.
    for (member_addresses& other : others)
        std::erase_if(other.listening, [&](const auto& a) { return a.address == lost.address; });
    const auto priority = [this](const member_addresses& of) {
        const member* found = here_.state()->find(of.id);
        return found != nullptr ? found->priority : 0;
    };
    std::stable_sort(others.begin(), others.end(),
                     [&](const auto& a, const auto& b) { return priority(a) > priority(b); });
    for (const member_addresses& other : others) {
        const cluster_state& state = *here_.state();
        if (here_.stopped || here_.leaving || !here_.leads() || state.paused || state.switchover ||
            state.settings.failover != failover_mode::automatic)
            co_return;
        if (priority(other) == 0 || other.any_link_down ||
            !reaches_subnet(other.listening, lost.address))
            continue;
        const std::string name = state.find(other.id)->name;
        here_.log.warning("switching over to \"" + name + "\" because clients cannot reach " +
                          lost.address);
        json args = {{"to", name}, {"by", "repld (interface " + lost.interface + " is down)"}};
        co_await here_.ask_leader("standby switchover", std::move(args));
        if (here_.leads())
            here_.log.warning("could not switch over to \"" + name +
                              "\"; \"replctl standby switchover --dry-run\" there shows why");
    }
}

task<json> api_node_addresses(node_parts& here, command_call) {
    if (!here.server) co_return answer(json::object());
    const member_addresses own = co_await here.clients.addresses();
    json listening = json::array();
    for (const interface_address& each : own.listening)
        listening.push_back({{"address", each.address},
                             {"prefix_length", each.prefix_length},
                             {"link_up", each.link_up}});
    json result = {
        {"listening", listening}, {"named", own.named}, {"any_link_down", own.any_link_down}};
    co_return answer(std::move(result));
}

// For `cluster dsn`: each data node's address in the client network, or null if it has none or does
// not answer. Empty unless the members' listen_addresses name exactly one such network.
task<json> api_cluster_addresses(node_parts& here, command_call) {
    auto members = co_await ask_other_members(here);
    if (here.server) {
        member_addresses own = co_await here.clients.addresses();
        members.push_back(std::move(own));
    }
    std::vector<interface_address> networks;
    for (const member_addresses& each : members)
        for (interface_address address : each.listening) {
            address.link_up = true;
            if (each.named && !reaches_subnet(networks, address.address))
                networks.push_back(address);
        }
    json result = json::object();
    for (const member_addresses& each : members) {
        const member* known = here.state()->find(each.id);
        if (known == nullptr || networks.size() != 1) continue;
        const auto found =
            std::find_if(each.listening.begin(), each.listening.end(),
                         [&](const auto& a) { return a.same_subnet(networks[0].address); });
        result[known->name] = found != each.listening.end() ? json(found->address) : json();
    }
    co_return answer(std::move(result));
}

}  // namespace repld
