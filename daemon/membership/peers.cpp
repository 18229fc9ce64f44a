#include "peers.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/spawn.hpp"
#include "config/endpoint.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/host.hpp"
#include "protocol/message_codec.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/halt_point.hpp"
#include "runtime/local_node.hpp"
#include "server/own_server.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

// The disk may hang for long, and the file is needed nevertheless.
constexpr duration peers_file_limit = std::chrono::hours(1);

}  // namespace

peer_list::news peer_list::follow(const cluster_state& s) {
    const ballot under = here_.core.core().durable().accepted->under;
    if (under == under_ && s.version == version_) return news::none;
    under_ = under;
    version_ = s.version;
    update(s);
    take_agreed_name(s);
    std::map<node_id, nonce> members;
    for (const member& m : s.members) members[m.id] = m.identity;
    if (members == members_) return news::value;
    members_ = std::move(members);
    return news::members;
}

void peer_list::keep_for(node_id id, std::string address, duration time) {
    departing_[id] = std::move(address);
    async::spawn(here_.loop.get_executor(), forget(id, time));
}

task<void> peer_list::forget(node_id id, duration time) {
    asio::steady_timer later(here_.loop, time);
    co_await later.async_wait(as_result);
    departing_.erase(id);
    if (!here_.stopped && here_.state() != nullptr) update(*here_.state());
}

void peer_list::also_dial(node_id id, const std::string& address) {
    const member* m = here_.state() != nullptr ? here_.state()->find(id) : nullptr;
    if (m == nullptr) return;
    const auto known = moved_.find(id);
    if (address == (known != moved_.end() ? known->second : m->address)) return;
    moved_[id] = address;
    update(*here_.state());
}

void peer_list::share_addresses() {
    json addresses = json::object();
    for (const auto& link : here_.mesh.links()) {
        if (!link.up) continue;
        also_dial(link.peer, link.remote.advertise);
        if (moved_.contains(link.peer))
            addresses[std::to_string(link.peer)] = link.remote.advertise;
    }
    if (!addresses.empty()) here_.tell_others({{"addresses", std::move(addresses)}});
}

void peer_list::receive_addresses(const json& addresses) {
    for (const auto& link : here_.mesh.links()) {
        const auto found = addresses.find(std::to_string(link.peer));
        if (!link.up && found != addresses.end() && found->is_string())
            also_dial(link.peer, found->get<std::string>());
    }
}

void peer_list::check_refusals() {
    for (const auto& link : here_.mesh.links())
        if (!link.up && link.failure_kind == error_kind::declared_lost)
            here_.core.feed(replaced_after_force{link.peer});
}

std::optional<host_trouble> peer_list::unrecorded_address() const {
    if (!here_.is_member() || here_.leader() != 0) return std::nullopt;
    const std::string advertised = config::to_string(here_.config.peer.advertise);
    const std::string& listed = here_.state()->find(here_.id())->address;
    if (listed == advertised) return std::nullopt;
    std::string commands;
    for (const auto& link : here_.mesh.links()) {
        const member* m = here_.state()->find(link.peer);
        if (m == nullptr || link.up) continue;
        commands +=
            fmt::format("{}on {} run \"replctl {} join {}\"", commands.empty() ? "" : "; ", m->name,
                        m->role == node_role::witness ? "witness" : "node", advertised);
    }
    if (commands.empty()) return std::nullopt;
    return host_trouble{
        fmt::format("peer.advertise is {}, but the other members know this node as {}", advertised,
                    listed),
        fmt::format("If they have new addresses too, reconnect them (no data is copied): {}.",
                    commands),
        "daemon"};
}

std::vector<host_trouble> peer_list::troubles() const {
    std::vector<host_trouble> all;
    if (auto moved = unrecorded_address()) all.push_back(std::move(*moved));
    for (const auto& link : here_.mesh.links())
        for (const std::string& host : link.copies)
            all.push_back(
                {fmt::format("refused a second repld at {} that claims to be node {}; it is "
                             "probably a copy of that node's machine",
                             host, here_.quoted_name(link.peer)),
                 fmt::format("Stop repld and PostgreSQL on the copy at {}.", host), "daemon"});
    return all;
}

void peer_list::update(const cluster_state& s) {
    std::erase_if(moved_, [&s](const auto& moved) {
        const member* m = s.find(moved.first);
        return m == nullptr || m->address == moved.second;
    });
    for (const member& m : s.members) here_.proofs.tokens().spend(m.identity);
    std::vector<net::peer_endpoint> endpoints;
    json file = {{"cluster", s.cluster}, {"peers", json::array()}};
    for (const member& m : s.members) {
        if (m.id == here_.config.node.id) continue;
        const auto at = config::parse_endpoint(m.address);
        if (!at) continue;
        endpoints.push_back({m.id, at->host, at->port});
        if (const auto moved = moved_.find(m.id); moved != moved_.end())
            if (const auto other = config::parse_endpoint(moved->second)) {
                endpoints.back().other_host = other->host;
                endpoints.back().other_port = other->port;
            }
        file["peers"].push_back({{"id", m.id}, {"name", m.name}, {"address", m.address}});
    }
    for (const auto& [id, address] : departing_)
        if (const auto at = config::parse_endpoint(address); at && s.find(id) == nullptr)
            endpoints.push_back({id, at->host, at->port, true});
    // R41: a host that was declared lost has to learn of the forced quorum if it returns.
    for (const member& m : s.lost_members())
        if (const auto at = config::parse_endpoint(m.address); at && !departing_.contains(m.id))
            endpoints.push_back({m.id, at->host, at->port, true});
    here_.mesh.set_peers(endpoints);
    here_.mesh.set_idle_limit(
        std::max<duration>(3 * s.settings.heartbeat_interval, std::chrono::seconds(1)));
    if (const std::string text = file.dump(); text != written_) {
        written_ = text;
        async::spawn(here_.loop.get_executor(), write(file.dump(2) + "\n"));
    }
}

// For replctl when this daemon is down; no decision waits for it.
task<void> peer_list::write(std::string content) {
    std::function<result<void>()> work = [path = here_.config.paths.state / "peers.json",
                                          content = std::move(content)] {
        return platform::write_file_durably(path, content, 0600);
    };
    const auto written = co_await here_.disk.run(std::move(work), peers_file_limit);
    if (written) co_return;
    written_.clear();  // tried again at the next change
    here_.log.warning(written.error().message);
}

// The primary waits for confirmations under the agreed name, even if repld.yaml has another one
// now.
void peer_list::take_agreed_name(const cluster_state& s) {
    const member* known = s.find(here_.config.node.id);
    if (known == nullptr || known->name == here_.config.node.name) return;
    here_.log.warning("repld.yaml calls this node \"" + here_.config.node.name + "\"; it stays \"" +
                      known->name + "\", as the cluster knows it, until it joins anew");
    here_.config.node.name = known->name;
}

}  // namespace repld
