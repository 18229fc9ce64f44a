#include "status/status_exchange.hpp"

#include <utility>
#include <vector>

#include "checks/server_facts.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"
#include "status/node_status.hpp"

namespace repld {

namespace {

// A person waits. A member without a link costs no time, and the link to one that hangs ends soon.
constexpr duration status_answer_limit = std::chrono::milliseconds(500);

}  // namespace

task<bool> ask_for_status(node_parts& here, node_id of, duration limit) {
    json request = {{"command", "own status"}, {"args", json::object()}};
    const auto reply = co_await here.mesh.call(of, std::move(request), limit, {});
    if (reply) take_status(here, of, member_of(member_of(*reply, "result"), "status"));
    co_return reply.has_value();
}

void publish_status(node_parts& here) {
    if (here.stopped || !here.core.core().durable().in_cluster()) return;
    const node_status own = own_status(here);
    const boot_time now = platform::boot_now();
    here.board.put(own, now);
    here.rounds.told_all(own, now);
    here.tell_others(json{{"status", encode(own)}});
}

void tell_status(node_parts& here) {
    if (here.stopped || here.state() == nullptr) return;
    const node_status own = own_status(here);
    const boot_time now = platform::boot_now();
    here.board.put(own, now);
    const std::vector<node_id> due = here.rounds.due(own, *here.state(), now);
    if (!due.empty()) here.mesh.send(due, json{{"status", encode(own)}});
}

void send_status(node_parts& here, node_id to) {
    const cluster_state* all = here.state();
    if (here.stopped || all == nullptr || all->find(to) == nullptr) return;
    here.mesh.send(to, json{{"status", encode(own_status(here))}});
}

void take_status(node_parts& here, node_id from, const json& told) {
    // Others with the key tell nothing that people see.
    if (here.state() != nullptr && here.state()->find(from) == nullptr) return;
    const auto status = decode_status(told);
    if (!status || status->id != from) return;
    here.board.put(*status, platform::boot_now());
    if (status->shutting_down && here.leads()) here.server->observe_soon();
    if (here.archive) here.archive->learn(status->archived_history);
    here.proofs.meet(from, {status->certificate, status->certificate_begin});
}

task<void> renew_statuses(node_parts& here) {
    if (here.stopped || here.state() == nullptr) co_return;
    std::vector<task<bool>> asked;
    for (const node_id id : here.board.outdated(*here.state(), here.id(), platform::boot_now()))
        asked.push_back(ask_for_status(here, id, status_answer_limit));
    if (!asked.empty()) co_await all_of(std::move(asked));
}

}  // namespace repld
