// The HTTP endpoint: this node's knowledge for load balancers, dashboards and monitoring. Health
// checks are answered from the state at the moment of the request and wait for nothing. Answers
// that describe other nodes may ask those first.
#pragma once

#include "api/failover.hpp"
#include "features/security/proofs.hpp"
#include "net/http_message.hpp"
#include "report/status/server_inquiry.hpp"
#include "report/status/status_reporter.hpp"
#include "server/server_host.hpp"

namespace repld {

class slot_publisher;
class status_exchange;

struct http_context {
    cluster_service& cluster;
    peer_service& peers;
    const event_service& events;
    const host_service& host;
    const server_host* server;  // null on a witness
    const status_board& board;
    const status_reporter& reporter;
    const server_inquiry& inquiry;
    const host_proofs& proofs;
    const join_state& joining;
    const slot_publisher& slots;
    const status_exchange& statuses;
    std::function<task<std::optional<api::failover_summary>>()> last_failover;
};

task<net::http_answer> answer_http(http_context c, net::http_request request);

}  // namespace repld
