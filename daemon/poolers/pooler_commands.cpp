// Requests of the leader to every data node, before its server is stopped and after it is back
// (poolers/).
#include "commands/table.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

// {"operation": 0 for a restart in place}: how many poolers are ready to be paused.
task<json> api_prepare_poolers(node_parts& here, command_call call) {
    const auto ready = co_await here.poolers.prepare(call.args.at("operation").get<nonce>());
    if (!ready) co_return refuse(ready.error());
    co_return answer({{"count", ready->count}, {"aborts", ready->aborts}});
}

task<json> api_pause_poolers(node_parts& here, command_call) {
    const auto done = co_await here.poolers.pause();
    co_return answer(
        {{"paused", done.paused}, {"given_up", done.given_up}, {"aborts", done.aborts}});
}

task<json> api_resume_poolers(node_parts& here, command_call) {
    here.poolers.end_restart();
    here.changes.notify();
    co_return answer(json::object());
}

}  // namespace repld
