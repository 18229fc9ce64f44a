// What `node rejoin`, `standby follow` and `standby clone` do before they ask the core.
#pragma once

#include "async/asio.hpp"
#include "core/node.hpp"
#include "net/rpc.hpp"

namespace repld {

class local_node;

// The core's answer to the request, once a passing state is over: a task on the server (for at most
// `limit`), an election, a server that is starting or stopping.
task<rejoin_outlook> await_outlook(local_node& here, rejoin_now request, duration limit,
                                   net::progress_sink progress);

// Creates the data directory for a clone if it is missing. True: it is still missing, because this
// is a dry run. Errors: refused (it is missing and no clone was requested, or its parent is missing
// too, as when a volume is not mounted), io, timed_out.
task<result<bool>> prepare_data_directory(local_node& here, rejoin_now request, bool dry_run);

}  // namespace repld
