// Salvage over the peer port (R35): the daemon of a dead primary hands out the WAL that was not
// sent, and the daemon of a candidate asks for it.
#include "commands/table.hpp"
#include "protocol/base64.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

// {"from": [timeline, lsn]}: some bytes from there on.
task<json> api_unsent_wal(node_parts& here, command_call call) {
    if (!here.server) co_return refuse({errc::refused, "a witness has no WAL"});
    wal_position from;
    const json& where = call.args.at("from");
    from.timeline = where.at(0).get<timeline_id>();
    from.end.value = where.at(1).get<std::uint64_t>();
    const auto bytes = co_await here.server->unsent_wal(from);
    if (!bytes) co_return refuse(bytes.error());
    co_return answer({{"wal", protocol::to_base64(*bytes)}});
}

}  // namespace repld
