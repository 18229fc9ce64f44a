// `standby follow --upstream`. The members agree on the choice; the core decides when the standby
// follows it (R27).
#pragma once

#include "api/rejoin.hpp"
#include "services/services.hpp"

namespace repld {

// Precondition: request.upstream.
task<api::reply<api::rejoin_response>> follow_chosen_upstream(const node_services& ctx,
                                                              const api::follow_request& request,
                                                              const request_context& call);
// The leader's part.
task<result<api::committed>> record_upstream(cluster_service& cluster, event_service& events,
                                             const api::upstream_request& request);

}  // namespace repld
