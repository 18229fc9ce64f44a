#include "features/peers/peers.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/delay.hpp"
#include "config/endpoint.hpp"
#include "features/security/join_tokens.hpp"
#include "platform/files.hpp"

namespace repld {

namespace {

// The disk may hang for long, and the file is needed nevertheless.
constexpr duration peers_file_limit = std::chrono::hours(1);

}  // namespace

peer_list::news peer_list::follow(const cluster_state& s) {
    const ballot under = cluster_.durable().accepted->under;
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
    host_.spawn(forget(id, time));
}

task<void> peer_list::forget(node_id id, duration time) {
    co_await async::delay(time);
    departing_.erase(id);
    if (!host_.stopped() && cluster_.state() != nullptr) update(*cluster_.state());
}

void peer_list::also_dial(node_id id, const std::string& address) {
    const member* m = cluster_.find(id);
    if (m == nullptr) return;
    const auto known = moved_.find(id);
    if (address == (known != moved_.end() ? known->second : m->address)) return;
    moved_[id] = address;
    update(*cluster_.state());
}

void peer_list::dial_only(node_id id, const std::string& address) {
    if (const auto at = config::parse_endpoint(address))
        mesh_.set_peers({{id, at->host, at->port}});
}

void peer_list::share_addresses() {
    json addresses = json::object();
    for (const auto& link : mesh_.links()) {
        if (!link.up) continue;
        also_dial(link.peer, link.remote.advertise);
        if (moved_.contains(link.peer))
            addresses[fmt::to_string(link.peer)] = link.remote.advertise;
    }
    if (!addresses.empty()) peers_.broadcast({{"addresses", std::move(addresses)}});
}

void peer_list::receive_addresses(const json& addresses) {
    for (const auto& link : mesh_.links()) {
        const auto found = addresses.find(fmt::to_string(link.peer));
        if (!link.up && found != addresses.end() && found->is_string())
            also_dial(link.peer, found->get<std::string>());
    }
}

void peer_list::check_refusals() {
    for (const auto& link : mesh_.links())
        if (!link.up && link.failure_kind == error_kind::declared_lost)
            cluster_.feed(replaced_after_force{link.peer});
}

std::optional<diagnostic> peer_list::unrecorded_address() const {
    if (!cluster_.is_member() || cluster_.leader() != 0) return std::nullopt;
    const std::string advertised = config::to_string(host_.config.peer.advertise);
    const std::string& listed = cluster_.state()->find(cluster_.id())->address;
    if (listed == advertised) return std::nullopt;
    std::vector<std::string> commands;
    for (const auto& link : mesh_.links()) {
        const member* m = cluster_.find(link.peer);
        if (m == nullptr || link.up) continue;
        commands.push_back(fmt::format("on {} run \"replctl {} join {}\"", m->name,
                                       m->role == node_role::witness ? "witness" : "node",
                                       advertised));
    }
    if (commands.empty()) return std::nullopt;
    return diagnostic{
        fmt::format("peer.advertise is {}, but the other members know this node as {}", advertised,
                    listed),
        fmt::format("If they have new addresses too, reconnect them (no data is copied): {}.",
                    fmt::join(commands, "; ")),
        cause_id::daemon};
}

std::vector<diagnostic> peer_list::troubles() const {
    std::vector<diagnostic> all;
    if (auto moved = unrecorded_address()) all.push_back(std::move(*moved));
    for (const auto& link : mesh_.links())
        for (const std::string& host : link.copies)
            all.push_back({fmt::format("refused a second repld at {} that claims to be node {}; it "
                                       "is probably a copy of that node's machine",
                                       host, cluster_.quoted_name(link.peer)),
                           fmt::format("Stop repld and PostgreSQL on the copy at {}.", host),
                           cause_id::daemon});
    return all;
}

void peer_list::update(const cluster_state& s) {
    std::erase_if(moved_, [&s](const auto& moved) {
        const member* m = s.find(moved.first);
        return m == nullptr || m->address == moved.second;
    });
    for (const member& m : s.members) tokens_.spend(m.identity);
    std::vector<net::peer_endpoint> endpoints;
    json file = {{"cluster", s.cluster}, {"peers", json::array()}};
    for (const member& m : s.members) {
        if (m.id == cluster_.id()) continue;
        const auto at = config::parse_endpoint(m.address);
        if (!at) continue;
        endpoints.push_back({.node = m.id, .host = at->host, .port = at->port, .name = m.name});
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
    mesh_.set_peers(endpoints);
    mesh_.set_idle_limit(
        std::max<duration>(3 * s.settings.heartbeat_interval, std::chrono::seconds(1)));
    if (const std::string text = file.dump(); text != written_) {
        written_ = text;
        host_.spawn(write(file.dump(2) + "\n"));
    }
}

// For replctl when this daemon is down; no decision waits for it.
task<void> peer_list::write(std::string content) {
    std::function<result<void>()> work = [path = host_.config.paths.state / "peers.json",
                                          content = std::move(content)] {
        return platform::write_file_durably(path, content, 0600);
    };
    const auto written = co_await host_.disk.run(std::move(work), peers_file_limit);
    if (written) co_return;
    written_.clear();  // tried again at the next change
    log_.warning(written.error().message);
}

// The primary waits for confirmations under the agreed name, even if repld.yaml has another one
// now.
void peer_list::take_agreed_name(const cluster_state& s) {
    const member* known = s.find(cluster_.id());
    if (known != nullptr) own_name_ = known->name;
}

}  // namespace repld
