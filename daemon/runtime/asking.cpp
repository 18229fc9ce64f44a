// How this node asks others.
#include <algorithm>

#include "local_node.hpp"
#include "protocol/base64.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

constexpr duration seed_answer_limit = std::chrono::seconds(20);
constexpr std::int64_t leader_wait_seconds = 10;

// An answer that cannot be read must not throw here: nobody would catch it.
result<std::string> bytes_in(const json& reply, const char* place) {
    const json::json_pointer there(place);
    const json::json_pointer why("/error/message");
    if (reply.contains(there) && reply.at(there).is_string())
        if (auto bytes = protocol::from_base64(reply.at(there).get_ref<const std::string&>()))
            return std::move(*bytes);
    const bool said = reply.contains(why) && reply.at(why).is_string();
    return error{errc::protocol,
                 said ? reply.at(why).get<std::string>() : "its answer cannot be read"};
}

bool can_ask_leader(const local_node& here) {
    if (here.leads()) return true;
    const node_id to = here.leader();
    const auto links = here.mesh.links();
    return std::any_of(links.begin(), links.end(),
                       [to](const auto& link) { return link.up && link.peer == to; });
}

// The daemon of the leader may be restarting, and then has no links for a moment; or an election is
// under way.
task<void> wait_for_leader(local_node& here, boot_time deadline, net::progress_sink progress) {
    for (bool told = false; !here.stopped && !can_ask_leader(here); told = true) {
        const boot_time now = platform::boot_now();
        if (now >= deadline || !here.without_leader.ends_soon(now)) co_return;
        if (!told) report(progress, "leader", "waits until the leader answers");
        co_await here.changes.next(deadline);
    }
}

}  // namespace

error local_node::not_in_a_cluster() const {
    if (server && !server->last().core.marked.empty())
        return {errc::refused, "this node is not in a cluster",
                "Its data directory bears the mark of " + server->last().core.marked +
                    ": the state directory was lost, or is another one.",
                "Use \"replctl node join\"; where nothing of that cluster will run again, "
                "\"replctl cluster create --adopt-marked\"."};
    return {errc::refused, "this node is not in a cluster yet", "",
            server ? "Run \"replctl cluster create\" or \"replctl node join\" first."
                   : "Run \"replctl witness join\" first."};
}

task<json> local_node::ask_leader(std::string command, json args, net::progress_sink progress,
                                  duration limit) {
    const std::int64_t wait =
        std::min(args.value("wait_seconds", leader_wait_seconds), leader_wait_seconds);
    const duration patience = std::min<duration>(limit, std::chrono::seconds(wait));
    co_await wait_for_leader(*this, platform::boot_now() + patience, progress);
    if (leads()) {
        json request = {{"command", std::move(command)}, {"args", std::move(args)}};
        net::request_origin self;
        self.node = config.node.id;
        self.identity = core.core().durable().identity;
        co_return co_await answer_(std::move(request), std::move(self), std::move(progress));
    }
    const node_id to = leader();
    if (to == 0 || to == config.node.id)
        co_return refuse({errc::unreachable, "no node holds the lease at present",
                          core.core().view().state, "See \"replctl cluster show\"."});
    co_return co_await pass_to(to, std::move(command), std::move(args), std::move(progress), limit);
}

task<json> local_node::pass_to(node_id to, std::string command, json args,
                               net::progress_sink progress, duration limit) {
    if (args.value("forwarded", false))
        co_return refuse({errc::unreachable, "the leader changed while the request was on its way",
                          "", "Try again."});
    args["forwarded"] = true;
    json request = {{"command", std::move(command)}, {"args", std::move(args)}};
    auto reply = co_await mesh.call(to, std::move(request), limit, std::move(progress));
    if (!reply) co_return refuse(reply.error());
    co_return std::move(*reply);
}

task<result<std::string>> local_node::ask_for_wal(node_id source, wal_position from,
                                                  duration limit) {
    json request = {{"command", "unsent wal"},
                    {"args", {{"from", {from.timeline, from.end.value}}}}};
    const auto reply = co_await mesh.call(source, std::move(request), limit, {});
    if (!reply) co_return reply.error();
    co_return bytes_in(*reply, "/result/wal");
}

task<result<std::string>> local_node::ask_for_seed(std::uint64_t from) {
    json request = {{"command", "upgrade seed"}, {"args", {{"from", from}}}};
    const auto reply = co_await mesh.call(leader(), std::move(request), seed_answer_limit, {});
    if (!reply) co_return reply.error();
    co_return bytes_in(*reply, "/result/bytes");
}

}  // namespace repld
