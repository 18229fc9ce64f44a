// `primary register` and `standby register`, as repmgr's users type them. repld registers nodes by
// itself, so this shows the state of the node, or the command to type instead.
#include "commands/table.hpp"
#include "runtime/node_parts.hpp"
#include "status/node_status.hpp"

namespace repld {

namespace {

constexpr const char* how_to_create = "On the host of the primary: \"replctl cluster create\".";
constexpr const char* how_to_join =
    "On a member: \"replctl cluster token\"; then here: \"replctl node join HOST:7432 --token T\". "
    "Data that are here already are used as they are.";

task<json> show_registration(node_parts& here, bool as_primary) {
    if (!here.server)
        co_return refuse({errc::refused, "this node is a witness", "",
                          "Use \"replctl witness join HOST:7432 --token T\"."});
    const member* me = here.state() != nullptr ? here.state()->find(here.config.node.id) : nullptr;
    if (me == nullptr || me->leaving)
        co_return refuse({errc::refused, "this node is not in a cluster", "",
                          as_primary ? how_to_create : how_to_join});
    const std::string role = own_status(here).role;
    const std::string cluster = "cluster \"" + here.state()->cluster + "\"";
    json result = {{"node", me->name}, {"id", me->id}, {"role", role}, {"registered", true}};
    result["text"] = "node \"" + me->name + "\" (id " + std::to_string(me->id) +
                     ") is registered in " + cluster + " already, as the " +
                     (role == "primary" ? "primary" : "standby that it is");
    json reply = answer(std::move(result));
    if (as_primary && role != "primary")
        reply["notices"].push_back("to make it the primary, type \"replctl standby switchover\"");
    co_return reply;
}

}  // namespace

task<json> api_register_primary(node_parts& here, command_call) {
    return show_registration(here, true);
}

task<json> api_register_standby(node_parts& here, command_call) {
    return show_registration(here, false);
}

}  // namespace repld
