// Distinguishes a peer's new process from a copy of its machine that runs beside the original. Both
// have the same key, node id and identity. A copy must not get a link even for a moment: the upper
// layer would take it for a restart, and the original for a node whose state went back.
#include <algorithm>

#include "net/mesh_core.hpp"

namespace repld::net {
namespace {

constexpr duration dial_poll = std::chrono::milliseconds(5);
constexpr std::size_t copies_per_peer_max = 8;

repld::error already_running(node_id node) {
    return {errc::refused, "node " + std::to_string(node) + " is already running elsewhere",
            "This host looks like a copy of that node's machine.",
            "Stop repld on the copy. If the original is gone for good, restart repld on the copy.",
            error_kind::another_installation};
}

}  // namespace

bool peer_state::is_listed_at(const std::string& address) const {
    const auto ip = address_of(address);
    return ip && std::find(listed.begin(), listed.end(), *ip) != listed.end();
}

// Dials the peer's listed address. Returns the boot nonce of the process there; 0 if there is none.
task<nonce> mesh_core::ask_listed_address(self_ptr self, peer_ptr peer, time_point deadline) {
    const auto dials = peer->dials;
    peer->answered = 0;
    peer->wake.cancel();
    asio::steady_timer timer(self->executor_);
    // The hello is enough. The peer may be holding back its accept for the same reason as we are.
    while (peer->answered == 0 && peer->dials == dials && !peer->live() && !peer->removed &&
           std::chrono::steady_clock::now() < deadline) {
        timer.expires_after(dial_poll);
        co_await timer.async_wait(as_result);
    }
    co_return peer->answered;
}

// Any response proves that the process is alive, even a refusal of the empty request.
task<bool> mesh_core::responds(link_ptr link, time_point deadline) {
    json request = json::object();
    progress_sink unused;
    const duration limit = deadline - std::chrono::steady_clock::now();
    const auto response =
        co_await rpc_endpoint::call(link->rpc, std::move(request), limit, std::move(unused));
    co_return link->stream->open() && (response || response.error().code == errc::refused);
}

task<result<void>> mesh_core::refuse_copy(self_ptr self, hello caller, std::string address) {
    const auto found = self->peers_.find(caller.node);
    if (caller.client || found == self->peers_.end()) co_return result<void>{};
    const peer_ptr peer = found->second;
    // A known copy stays out while the original is away, too: it may only be restarting.
    bool is_copy = std::erase_if(peer->copies, [&](const refused_copy& known) {
                       return known.boot == caller.boot;
                   }) > 0;
    const bool listed = peer->is_listed_at(address);
    const time_point deadline =
        std::chrono::steady_clock::now() + self->settings_.setup_limit * 3 / 4;
    if (!is_copy && !listed && peer->endpoint && !peer->live() &&
        address_of(address) != peer->proven) {
        const nonce there = co_await ask_listed_address(self, peer, deadline);
        is_copy = there != 0 && there != caller.boot;
    }
    const link_ptr link = peer->live();
    // The process at the listed address has precedence, so that all peers choose the same one.
    if (!is_copy && link && link->remote.boot != caller.boot &&
        link->remote.identity == caller.identity && (link->listed || !listed)) {
        is_copy = co_await responds(link, deadline);
        // The original may only be slow. If it is dead, its link ends within the idle limit.
        if (!is_copy && link->listed && !listed && link->stream->open())
            co_return repld::error{errc::refused, "node " + std::to_string(peer->id) +
                                                      " is still connected from another address"};
    }
    if (!is_copy) co_return result<void>{};
    if (peer->copies.size() >= copies_per_peer_max) peer->copies.erase(peer->copies.begin());
    peer->copies.push_back(
        {caller.boot, address.substr(0, address.rfind(':')), std::chrono::steady_clock::now()});
    co_return already_running(peer->id);
}

}  // namespace repld::net
