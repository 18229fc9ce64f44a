// `cluster pause` and `cluster resume` (R34): the daemon's half. The leader commits both; a resume
// by force is this node's own, since it is for when there is no leader.
#include <tuple>

#include "commands/promotion.hpp"
#include "commands/remedies.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration acknowledge_limit = std::chrono::seconds(2);
// A peer that was refused is dialed again after five seconds and a little more.
constexpr duration links_limit = std::chrono::seconds(8);
// The pause between attempts to resume, for reasons that the core does not show.
constexpr duration resume_again = std::chrono::seconds(1);
constexpr std::int64_t pause_seconds_max = 30LL * 24 * 3600;
constexpr std::size_t reason_bytes_max = 400;

// The consequences when a person declares the paused primary fenced.
json consequences(const std::string& primary) {
    return json::array(
        {"You state that the PostgreSQL of \"" + primary +
             "\" is stopped, or can be reached by no client. repld cannot check that.",
         "Another node is elected at once. If \"" + primary +
             "\" still accepts writes there are two primaries, and the writes that one of them "
             "acknowledges are lost.",
         "Writes that \"" + primary +
             "\" acknowledged and no standby has received are lost, as after a crash of its host.",
         "When its daemon comes back, the PostgreSQL of \"" + primary +
             "\" is stopped there and rejoins as a standby."});
}

// A pause allows a restart of all daemons. After that the links need some seconds, and the core
// refuses until they are up.
task<result<void>> resume_when_possible(node_parts& here) {
    const boot_time patience = platform::boot_now() + links_limit;
    const auto situation = [&here] {
        const node_view core = here.core.core().view();
        return std::make_tuple(core.state, core.leader, core.reached, core.has_quorum,
                               here.core.core().server().state);
    };
    for (;;) {
        const auto before = situation();
        resume_cluster resume;
        auto done = co_await here.core.request(resume, commit_limit);
        const bool later = !done && done.error().code == errc::refused;
        if (!later || platform::boot_now() >= patience) co_return done;
        const auto changed = [&] { return situation() != before; };
        co_await here.changes.until(changed, platform::boot_now() + resume_again);
    }
}

task<json> resume_plainly(node_parts& here, json args) {
    const bool dry_run = args.value("dry_run", false);
    // The paused primary's own daemon decides, also when it does not lead any more.
    const bool own =
        here.leads() || (here.state()->paused && here.state()->leader == here.config.node.id);
    if (!own) {
        if (here.leader() != 0 || here.state()->paused) {
            // Its daemon may live although nobody leads: its server has died in the pause.
            const node_id to = here.leader() != 0 ? here.leader() : here.state()->leader;
            json reply = co_await here.pass_to(to, "cluster resume", std::move(args));
            if (here.leader() != 0 ||
                reply.value("exit_code", 3) != exit_code_of(errc::unreachable))
                co_return reply;
        }
        if (!here.state()->paused)
            co_return answer({{"paused", false}, {"text", "it is not paused"}});
        error why{
            errc::unreachable,
            "the paused leader " + here.quoted_name(here.state()->leader) + " does not answer",
            "The cluster is resumed by its own daemon.",
            "Start repld on that host. If that is impossible and its PostgreSQL is certainly "
            "stopped, type \"replctl cluster resume --force\" on a data node."};
        co_return refuse(why);
    }
    if (here.operations.owns_server())
        co_return refuse({errc::refused, "PostgreSQL is being upgraded", "",
                          "The cluster resumes by itself when that is done, or undone."});
    const bool was = here.state()->paused.has_value();
    json result = {{"paused", was && dry_run}, {"was_paused", was}, {"dry_run", dry_run}};
    result["text"] = !was      ? "the cluster is not paused"
                     : dry_run ? "would resume the cluster"
                               : "resumed the cluster: failover is automatic again";
    if (was && here.state()->settings.failover == failover_mode::manual)
        result["text"] = dry_run ? "would resume the cluster" : "resumed the cluster";
    if (was && !dry_run) {
        here.tell(
            {severity::notice, "", args.value("by", std::string()) + " resumes the cluster", {}});
        // Its data may have been restored a moment ago.
        if (here.server) co_await here.server->look();
        const auto done = co_await resume_when_possible(here);
        if (!done) co_return refuse(done.error());
    }
    json reply = answer(std::move(result));
    if (was && here.server && here.server->last().core.state == server_state::stopped)
        reply["notices"].push_back("PostgreSQL of " + here.quoted_name(here.config.node.id) +
                                   ", the primary, is stopped: another node " +
                                   (dry_run ? "would be" : "is") +
                                   " elected. To keep it, start it before: \"replctl node service "
                                   "--action start\"");
    co_return reply;
}

task<json> resume_by_force(node_parts& here, json args) {
    const bool dry_run = args.value("dry_run", false);
    // This node may have missed the pause.
    const survey found = co_await survey_members(here);
    resume_cluster resume;
    resume.force = true;
    resume.newest = remedy_for(here.config.node.id, found.reports).newest;
    const cluster_state value = resume.newest->value;
    if (!value.paused)
        co_return refuse({errc::refused, "the cluster is not paused, as far as this node knows", "",
                          "See \"replctl cluster show\"."});
    const bool stranded = here.leads() && !here.core.core().view().has_quorum &&
                          !here.operations.owns_server() &&
                          here.operations.find(operation::kind::restore) == nullptr;
    if (!stranded && here.state()->paused && (here.leads() || value.leader == here.config.node.id))
        co_return co_await resume_plainly(here, std::move(args));
    const std::string primary = quoted_name(&value, value.leader);
    if (here.leader() != 0 && !stranded)
        co_return refuse(
            {errc::refused, "the leader " + primary + " is alive", "", "Resume without --force."});
    if (!here.server)
        co_return refuse({errc::refused, "this node is a witness", "",
                          "Run it on the data node that is to become the primary."});
    const member* old = value.find(value.leader);
    const std::string name = old != nullptr ? old->name : std::to_string(value.leader);
    // The question may have stood open while others worked.
    const auto confirmed = args.value("primary", name);
    if (confirmed != name)
        co_return refuse({errc::refused, "cannot resume by force",
                          "\"" + confirmed + "\" was confirmed, but " + primary +
                              " has become the primary meanwhile.",
                          "See \"replctl cluster show\"."});
    json result = {{"paused", dry_run},
                   {"primary", name},
                   {"consequences", consequences(name)},
                   {"dry_run", dry_run}};
    if (!dry_run) {
        here.tell({severity::warning,
                   "",
                   args.value("by", std::string()) +
                       " resumes the cluster by force and says that " + primary + " is fenced",
                   {}});
        const auto done = co_await here.core.request(resume, commit_limit);
        if (!done) co_return refuse(done.error());
    }
    result["text"] = dry_run ? "would resume the cluster without " + primary
                             : "resumed the cluster without " + primary +
                                   ": a primary is elected now, see \"replctl cluster show\"";
    if (stranded)
        result["text"] = std::string(dry_run ? "would stop" : "stopped") +
                         " accepting writes, since no majority answers; \"replctl cluster "
                         "explain\" shows the next step";
    co_return answer(std::move(result));
}

}  // namespace

task<json> acknowledge_everywhere(local_node& here) {
    json outcome = json::array();
    const std::vector<member> members = here.state()->members;
    for (const member& m : members) {
        bool done = false;
        std::string why;
        if (m.id == here.config.node.id) {
            acknowledge_failovers order;
            const auto own = co_await here.core.request(order, acknowledge_limit);
            done = own.has_value();
            if (!done) why = own.error().message;
        } else {
            json request = {{"command", "cluster acknowledge"}, {"args", json::object()}};
            const auto told =
                co_await here.mesh.call(m.id, std::move(request), acknowledge_limit, {});
            done = told && told->value("exit_code", 6) == 0;
            if (!done) why = told ? "refused" : told.error().message;
        }
        outcome.push_back({{"node", m.name}, {"acknowledged", done}, {"reason", why}});
    }
    co_return outcome;
}

std::optional<error> settle_pause(const node_parts&, json& args) {
    const auto seconds = args.value("for_seconds", std::int64_t{0});
    if (seconds < 0 || seconds > pause_seconds_max)
        return error{errc::usage, "a pause with an end may last between 1s and 30d"};
    if (args.value("reason", std::string()).size() > reason_bytes_max)
        return error{errc::usage,
                     "the reason has more than " + std::to_string(reason_bytes_max) + " bytes"};
    return std::nullopt;
}

task<json> api_pause(node_parts& here, command_call call) {
    const auto reason = call.args.value("reason", std::string());
    const auto seconds = call.args.value("for_seconds", std::int64_t{0});
    pause_cluster pause;
    pause.note.by = call.args.value("by", std::string());
    pause.note.reason = reason;
    pause.note.for_at_most = std::chrono::seconds(seconds);
    const bool dry_run = call.args.value("dry_run", false);
    json notices = json::array();
    if (const auto before = here.state()->paused)
        notices.push_back("the cluster was paused already" +
                          (before->by.empty() ? "" : " by " + before->by) +
                          (before->reason.empty() ? "" : ": " + before->reason));
    if (dry_run && here.state()->switchover)
        co_return refuse({errc::refused, "cannot pause the cluster", "A switchover is under way."});
    std::string text = dry_run ? "would pause the cluster" : "paused the cluster";
    text += seconds > 0 ? "; it resumes by itself after " + format_duration(pause.note.for_at_most)
                        : "; it stays so until \"replctl cluster resume\"";
    json result = {{"paused", !dry_run},     {"by", pause.note.by}, {"reason", reason},
                   {"for_seconds", seconds}, {"dry_run", dry_run},  {"text", text}};
    result["steps"] = json::array({"nobody is elected, whatever fails",
                                   "no lease is enforced: a primary that is cut off "
                                   "goes on accepting writes",
                                   "standbys go on streaming"});
    if (!dry_run) {
        const auto done = co_await here.core.request(std::move(pause), commit_limit);
        if (!done) co_return refuse(done.error());
    }
    json reply = answer(std::move(result));
    reply["notices"] = std::move(notices);
    co_return reply;
}

task<json> api_resume(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    json acknowledged = nullptr;
    if (call.args.value("acknowledge", false)) {
        acknowledged = json::array();
        if (!dry_run) acknowledged = co_await acknowledge_everywhere(here);
        call.args.erase("acknowledge");
        if (!here.state()->paused) {
            json result = {{"paused", false}, {"dry_run", dry_run}, {"acknowledged", acknowledged}};
            result["text"] = dry_run ? "would acknowledge the failovers on every node"
                                     : "acknowledged the failovers: failover_limit counts from now "
                                       "on";
            co_return answer(std::move(result));
        }
    }
    json reply;
    // Not one conditional expression: g++ 12 destroys the temporaries of both branches.
    if (call.args.value("force", false))
        reply = co_await resume_by_force(here, std::move(call.args));
    else
        reply = co_await resume_plainly(here, std::move(call.args));
    if (!acknowledged.is_null() && reply.contains("result"))
        reply["result"]["acknowledged"] = std::move(acknowledged);
    co_return reply;
}

task<json> api_acknowledge(node_parts& here, command_call) {
    acknowledge_failovers order;
    const auto done = co_await here.core.request(order, acknowledge_limit);
    if (!done) co_return refuse(done.error());
    co_return answer(json::object());
}

}  // namespace repld
