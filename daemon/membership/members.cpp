// Members and voters, as operators ask: `node leave`, the `unregister` commands, `node voter`,
// `node adopt`. The core decides. This cleans up PostgreSQL's slot of a node that left.
#include <algorithm>

#include "async/spawn.hpp"
#include "commands/names.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "membership/leave.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration removal_limit = std::chrono::seconds(30);
constexpr duration removal_look_interval = std::chrono::milliseconds(50);
constexpr duration slot_limit = std::chrono::seconds(5);

// A standby that is not a member any more holds its slot as long as it streams: its walsender is
// ended first.
task<result<void>> drop_slot_of(node_parts& here, node_id id) {
    const std::string slot = postgres::quote_literal(postgres::slot_name(id));
    const boot_time deadline = platform::boot_now() + slot_limit;
    asio::steady_timer pause(here.loop);
    for (;;) {
        const std::string ended =
            "SELECT count(pg_catalog.pg_terminate_backend(active_pid))::text FROM "
            "pg_catalog.pg_replication_slots WHERE slot_name = " +
            slot + " AND active";
        auto done = co_await here.server->server().query_value(ended, std::chrono::seconds(2));
        if (!done) co_return done.error();
        const std::string drop =
            "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
            "pg_catalog.pg_replication_slots WHERE slot_name = " +
            slot + " AND NOT active";
        const auto gone = co_await here.server->server().query_value(drop, std::chrono::seconds(2));
        const std::string left =
            "SELECT count(*)::text FROM pg_catalog.pg_replication_slots WHERE slot_name = " + slot;
        const auto rest = co_await here.server->server().query_value(left, std::chrono::seconds(2));
        if (rest && *rest == "0") co_return result<void>();
        if (platform::boot_now() >= deadline) {
            here.slots.soon();
            if (!gone) co_return gone.error();
            co_return error{errc::timed_out, "it is in use"};
        }
        pause.expires_after(removal_look_interval);
        co_await pause.async_wait(as_result);
    }
}

// Logical subscribers would wait for this slot. Asked before the removal, since slot_keeper may
// drop the slot before this command does. A server without that setting, or one that does not
// answer, names none.
task<bool> is_waited_for(node_parts& here, node_id id) {
    std::string named =
        "SELECT count(*)::text FROM pg_catalog.unnest(pg_catalog.string_to_array("
        "pg_catalog.current_setting('synchronized_standby_slots', true), ',')) AS slot WHERE "
        "pg_catalog.btrim(slot, ' \"') = " +
        postgres::quote_literal(postgres::slot_name(id));
    const auto found =
        co_await here.server->server().query_value(std::move(named), std::chrono::seconds(2));
    co_return found.has_value() && *found != "0";
}

// Its archive_command is the owner's, and stays.
json notices_of_leaving(const node_parts& here, const member& target) {
    const std::string& mode = here.server->last().archive_mode;
    if (target.role != node_role::data || mode.empty() || mode == "off") return json::array();
    return json::array({"before you promote the PostgreSQL of \"" + target.name +
                        "\", give it an archive of its own, or archive_mode = off and a restart; "
                        "otherwise a restore from the cluster's archive follows that server and "
                        "lacks what the cluster writes"});
}

const char* way_out_of_primary(const cluster_state& state) {
    const auto data_nodes =
        std::count_if(state.members.begin(), state.members.end(),
                      [](const member& m) { return m.role == node_role::data; });
    return data_nodes > 1
               ? "Switch over to another node first."
               : "There is no other data node. To end this cluster and keep the server as "
                 "it is, take the witness out first: \"replctl witness unregister\".";
}

}  // namespace

// `args`: node (default: the one where it was typed), role ("standby", "witness", "primary" or "",
// which node it has to be), force, dry_run.
task<json> api_leave(node_parts& here, command_call call) {
    if (call.args.value("node", std::string()).empty()) call.args["node"] = here.config.node.name;
    const auto name = call.args.value("node", std::string());
    const bool leaves = name == here.config.node.name && !call.args.value("forwarded", false);
    const bool dry_run = call.args.value("dry_run", false);
    if (!here.leads()) {
        json reply = co_await here.ask_leader("node leave", std::move(call.args), {},
                                              removal_limit + commit_limit);
        if (leaves && !dry_run && reply.value("exit_code", 1) == 0)
            co_await leave_here(here, reply);
        co_return reply;
    }
    const member* found = member_called(*here.state(), name);
    if (found == nullptr && call.args.value("if_needed", false))
        co_return already_done({{"node", name}}, "there is no member \"" + name + "\"");
    if (found == nullptr) co_return refuse(no_such_member(*here.state(), name));
    const member target = *found;
    const auto role = call.args.value("role", std::string());
    const bool witness = target.role == node_role::witness;
    if ((role == "witness") != witness && !role.empty())
        co_return refuse({errc::refused, "cannot remove \"" + target.name + "\"",
                          witness ? "It is a witness." : "It is a data node.",
                          witness ? "Use \"replctl witness unregister\"."
                                  : "Use \"replctl standby unregister\"."});
    if (target.id == here.config.node.id && here.state()->members.size() == 1 && role.empty()) {
        auto by = call.args.value("by", std::string());
        co_return co_await end_cluster_here(here, std::move(by), dry_run);
    }
    if (target.id == here.config.node.id)
        co_return refuse({errc::refused, "cannot remove \"" + target.name + "\"",
                          "It is the primary.", way_out_of_primary(*here.state())});
    const node_status* seen = here.board.find(target.id);
    const bool running = seen != nullptr && seen->streaming;
    // repmgr's `primary unregister` is for a primary that has failed.
    if (role == "primary" && running && !call.args.value("force", false))
        co_return refuse({errc::refused, "cannot remove \"" + target.name + "\"",
                          "It is no former primary but a standby that streams.",
                          "Use \"replctl standby unregister\" or \"replctl node leave\"."});
    json result = {{"node", target.name}, {"id", target.id}, {"dry_run", dry_run}};
    json steps = json::array();
    if (here.state()->is_voter(target.id)) steps.push_back("its vote is taken away");
    if (here.state()->sync && here.state()->sync->members.contains(target.id))
        steps.push_back("it leaves the synchronous standbys");
    steps.push_back("it is removed from the list of members");
    if (!witness) steps.push_back("its replication slots are dropped on every node");
    bool waited_for = false;
    if (!witness) waited_for = co_await is_waited_for(here, target.id);
    if (waited_for)
        steps.push_back(postgres::slot_name(target.id) +
                        " is taken out of synchronized_standby_slots, so that no logical "
                        "subscriber waits for it");
    if (!witness)
        steps.push_back(
            "replication to it ends; its PostgreSQL stays a read-only standby until "
            "somebody promotes it");
    result["steps"] = std::move(steps);
    result["text"] = (dry_run ? "would remove \"" : "removed \"") + target.name +
                     "\" from the cluster" + (dry_run && running ? "; it streams at present" : "");
    json reply = answer(std::move(result));
    reply["notices"] = notices_of_leaving(here, target);
    if (dry_run) co_return reply;
    here.tell({severity::notice,
               "",
               call.args.value("by", std::string()) + " removes \"" + target.name + "\"",
               {}});
    here.peers.keep_for(target.id, target.address, removal_limit + commit_limit);
    remove_member order{target.id, call.args.value("force", false)};
    const auto begun = co_await here.core.request(order, commit_limit);
    if (!begun) co_return refuse(begun.error());
    const boot_time deadline = platform::boot_now() + removal_limit;
    while (here.state()->find(target.id) != nullptr && platform::boot_now() < deadline &&
           here.leads()) {
        co_await here.changes.next(deadline);
    }
    if (here.state()->find(target.id) != nullptr)
        co_return refuse({errc::timed_out, "\"" + target.name + "\" is still a member",
                          "Its removal is agreed and goes on as soon as neither a vote nor a "
                          "synchronous commit depends on it.",
                          "See \"replctl cluster show\"."});
    if (!witness) {
        co_await here.slots.forget_synchronized();
        const auto dropped = co_await drop_slot_of(here, target.id);
        if (!dropped)
            reply["notices"].push_back(
                "slot \"" + postgres::slot_name(target.id) +
                "\" is still there and is tried again: " + dropped.error().message);
    }
    co_return reply;
}

std::optional<error> settle_voter(const node_parts&, json& args) {
    const auto choice = args.value("votes", std::string());
    if (choice == "on" || choice == "off" || choice == "auto") return std::nullopt;
    return error{errc::usage,
                 "a node's vote is \"on\", \"off\" or \"auto\", not \"" + choice + "\""};
}

task<json> api_voter(node_parts& here, command_call call) {
    const auto name = call.args.value("node", std::string());
    const auto choice = call.args.value("votes", std::string());
    const member* target = member_called(*here.state(), name);
    if (target == nullptr) co_return refuse(no_such_member(*here.state(), name));
    const voter_choice votes = choice == "on"    ? voter_choice::always
                               : choice == "off" ? voter_choice::never
                                                 : voter_choice::automatic;
    const bool dry_run = call.args.value("dry_run", false);
    json result = {{"node", target->name}, {"votes", choice}, {"dry_run", dry_run}};
    cluster_state next = *here.state();
    for (member& m : next.members)
        if (m.id == target->id) m.votes = votes;
    const voter_set wanted = wanted_voters(next, [&here](node_id id) {
        const node_status* s = here.board.find(id);
        return id == here.config.node.id || s != nullptr;
    });
    std::string names;
    for (const node_id id : wanted) names += (names.empty() ? "" : ", ") + here.quoted_name(id);
    result["voters"] = names;
    result["text"] = (dry_run ? "would set" : "set") + std::string(" the vote of \"") +
                     target->name + "\" to " + choice + "; voters: " + names;
    json notices = json::array();
    if (wanted.size() % 2 == 0)
        notices.push_back(std::to_string(wanted.size()) +
                          " voters survive the loss of no more nodes than " +
                          std::to_string(wanted.size() - 1) + " would");
    if (!dry_run) {
        choose_voter order{target->id, votes};
        const auto done = co_await here.core.request(order, commit_limit);
        if (!done) co_return refuse(done.error());
    }
    json reply = answer(std::move(result));
    reply["notices"] = std::move(notices);
    co_return reply;
}

// R24: this node's own; the leader need not be there.
task<json> api_adopt(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    const bool strange = here.core.core().view().role == "idle";
    json result = {{"node", here.config.node.name}, {"dry_run", dry_run}, {"adopted", strange}};
    result["consequences"] = json::array(
        {"This machine is node \"" + here.config.node.name +
             "\" from now on. The machine that its state directory comes from must never run as "
             "that node again.",
         "It votes again when the others have sent their records of it and one lease has passed."});
    result["text"] = !strange ? "this machine is node \"" + here.config.node.name + "\" already"
                     : dry_run
                         ? "would make this machine node \"" + here.config.node.name + "\""
                         : "this machine is node \"" + here.config.node.name + "\" from now on";
    if (strange && !dry_run) {
        adopt_node order;
        const auto done = co_await here.core.request(order, commit_limit);
        if (!done) co_return refuse(done.error());
    }
    co_return answer(std::move(result));
}

}  // namespace repld
