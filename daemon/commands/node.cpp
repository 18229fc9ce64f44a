#include "async/spawn.hpp"
#include "checks/own_facts.hpp"
#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/node_status.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

constexpr duration size_patience = std::chrono::milliseconds(300);

}  // namespace

task<json> api_node_status(node_parts& here, command_call) {
    json facts = co_await own_facts(here);
    if (const auto bytes = co_await here.inquiry.database_size(size_patience))
        facts["database_size"] = static_cast<std::int64_t>(*bytes);
    const node_status own = own_status(here);
    const node_view v = here.core.core().view();
    const member* me = here.state()->find(here.config.node.id);
    json result = encode(own);
    result["name"] = here.config.node.name;
    result["cluster"] = here.state()->cluster;
    result["location"] = me != nullptr ? me->location : "";
    result["priority"] = me != nullptr ? me->priority : 0;
    result["voter"] = here.state()->is_voter(here.config.node.id);
    result["member"] = me != nullptr;
    result["leader"] = v.leader != 0 ? json(here.quoted_name(v.leader)) : json(nullptr);
    result["why_not_candidate"] = v.why_not_candidate;
    result["upstream"] = own.upstream != 0 ? json(here.quoted_name(own.upstream)) : json(nullptr);
    result["receive"] = own.receive.valid() ? json(to_string(own.receive)) : json(nullptr);
    result["replay"] = own.replay.valid() ? json(to_string(own.replay)) : json(nullptr);
    result["paused"] = here.state()->paused.has_value();
    if (here.state()->paused) result["pause"] = describe_pause(*here.state()->paused, {});
    result["server"] = std::move(facts);
    co_return answer(std::move(result));
}

}  // namespace repld
