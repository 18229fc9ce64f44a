// `standby replay`: pauses or resumes the replay of WAL on this standby. A pause ends with a
// promotion, which resumes replay first.
#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr duration replay_limit = std::chrono::seconds(5);  // of each statement

json replay_state(const json& facts, const postgres::observation& seen) {
    return {{"paused", facts.value("replay_paused", false)},
            {"delay_ms", facts.value("apply_delay_ms", json())},
            {"bytes_behind", facts.value("replay_bytes_behind", json())},
            {"receive_lsn", seen.receive.valid() ? json(to_string(seen.receive)) : json()},
            {"replay_lsn", seen.replay.valid() ? json(to_string(seen.replay)) : json()}};
}

std::string sentence(const json& state, const std::string& name) {
    const json& behind = state["bytes_behind"];
    return "replay on \"" + name + "\" is " + (state["paused"] == true ? "paused" : "running") +
           (behind.is_number() ? ", " + std::to_string(behind.get<std::int64_t>()) +
                                     " received bytes are not replayed"
                               : std::string());
}

}  // namespace

task<json> api_replay(node_parts& here, command_call call) {
    const auto action = call.args.value("action", std::string("status"));
    const bool dry_run = call.args.value("dry_run", false);
    if (action != "status" && action != "pause" && action != "resume")
        co_return refuse({errc::usage, "replay can be paused and resumed, not \"" + action + "\"",
                          "", "Give pause, resume or status."});
    if (!here.server)
        co_return refuse({errc::refused, "this node is a witness and replays nothing"});
    const auto before = co_await here.server->look();
    if (before.core.state != server_state::standby)
        co_return refuse({errc::refused, "the PostgreSQL of this node is no running standby",
                          before.core.reason});
    if (action != "status" && !dry_run) {
        const auto done = co_await here.server->server().query_value(
            "SELECT pg_catalog.pg_wal_replay_" + action + "()::text", replay_limit);
        if (!done) co_return refuse(done.error());
        here.tell({severity::notice,
                   "replay_" + action + "d",
                   "replay was " + action + "d by " + call.args.value("by", std::string()),
                   {}});
    }
    const auto facts = co_await ask_server_facts(here.conninfo.own_session(), replay_limit);
    if (!facts) co_return refuse(facts.error());
    const auto now = co_await here.server->look();
    json result = replay_state(*facts, now);
    result["node"] = here.config.node.name;
    result["dry_run"] = dry_run;
    result["text"] = dry_run && action != "status" ? "would " + action + " replay; now " +
                                                         sentence(result, here.config.node.name)
                                                   : sentence(result, here.config.node.name);
    if (action == "pause" && !dry_run)
        result["steps"] =
            json::array({"WAL is received and confirmed as before; it is kept until it is replayed",
                         "a promotion of this node resumes replay first"});
    co_return answer(std::move(result));
}

}  // namespace repld
