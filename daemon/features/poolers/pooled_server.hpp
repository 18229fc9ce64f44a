// The facts of this host's server together with those of its poolers.
#pragma once

#include "server/inspect/server_facts.hpp"

namespace repld {

// `server`: null on a witness.
[[nodiscard]] task<api::server_facts> collect_server_facts(host_service& host,
                                                           server_service* server);

}  // namespace repld
