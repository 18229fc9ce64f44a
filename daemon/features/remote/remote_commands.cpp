#include "features/remote/remote_commands.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "api/remote.hpp"
#include "core/previous_release.hpp"
#include "features/remote/remote_policy.hpp"
#include "node/commands/dispatch.hpp"

namespace repld {

namespace {

using remote_reply = api::reply<api::no_fields>;

// A clone takes as long as it takes. The call ends as soon as the link does.
constexpr duration remote_limit_max = std::chrono::hours(24 * 30);

struct remote_context {
    node_services node;
    dispatcher& requests;
};

task<remote_reply> run_here(dispatcher& requests, std::string command, json arguments,
                            std::string by, api::progress_sink progress) {
    json reply = co_await requests.answer_for(std::move(by), std::move(command),
                                              std::move(arguments), std::move(progress));
    co_return api::decode_reply<api::no_fields>(std::move(reply));
}

error no_answer_from(const std::string& node, const error& why, bool changes) {
    const bool late = why.code == errc::timed_out;
    if (why.code != errc::unreachable && !late)
        return {why.code, fmt::format(R"(the request to node "{}" failed: {})", node, why.message),
                why.detail};
    return {why.code,
            late ? fmt::format(R"(node "{}" did not respond in time)", node)
                 : fmt::format(R"(lost the connection to node "{}")", node),
            changes ? "The command may have been carried out, or may still be running there." : "",
            R"(See "replctl cluster show".)"};
}

task<remote_reply> send_to_node(const remote_context& ctx, api::remote_request request,
                                const request_context& call) {
    const cluster_service& cluster = ctx.node.cluster;
    const member* const found = member_called(*cluster.state(), request.node);
    if (found == nullptr) co_return no_such_member(*cluster.state(), request.node);
    const node_id id = found->id;
    const std::string name = found->name;
    if (id == cluster.id())
        co_return co_await run_here(ctx.requests, request.wrapped, request.arguments, call.by,
                                    call.progress);
    if (auto why = refuse_remote(request.wrapped, request.arguments, cluster.own_member().role))
        co_return std::move(*why);
    // A daemon that has just started is still connecting.
    const auto linked = [&ctx, id] { return ctx.node.peers.is_linked(id); };
    const boot_time patience = ctx.node.host.process.started + std::chrono::seconds(3);
    co_await ctx.node.cluster.changes.until(linked, patience);
    if (!linked())
        co_return error{errc::unreachable, fmt::format(R"(node "{}" is unreachable)", name),
                        "Nothing was changed.", R"(See "replctl cluster show".)"};
    // [previous release] It does not know the request.
    if (const node_status* const status = ctx.node.peers.status(id);
        status != nullptr && status->program_version.starts_with(previous_release::name))
        co_return error{errc::refused,
                        fmt::format(R"(node "{}" runs an older repld, without --node)", name),
                        {},
                        "Upgrade it, or run the command there."};
    const api::relayed_request relayed{request.wrapped, request.arguments, call.by};
    const duration limit = request.limit ? duration(*request.limit) : remote_limit_max;
    remote_reply reply = co_await ctx.node.peers.call(id, relayed, limit, call.progress);
    if (!reply.answered)
        co_return no_answer_from(
            name, reply.error(),
            describe_remote_change(request.wrapped, request.arguments).has_value());
    co_return api::decode_reply<api::no_fields>(name_node_in_reply(reply.received, name));
}

task<remote_reply> run_for_member(const remote_context& ctx, api::relayed_request request,
                                  const request_context& call) {
    const member* const sender = ctx.node.cluster.find(call.from);
    if (sender == nullptr) co_return error{errc::refused, "only members may run commands here"};
    if (auto why = refuse_remote(request.wrapped, request.arguments, sender->role))
        co_return std::move(*why);
    // The sender vouches for the user, but its own name comes from the link.
    const std::string by =
        fmt::format("{}@{}", request.by.substr(0, request.by.rfind('@')), sender->name);
    if (const auto change = describe_remote_change(request.wrapped, request.arguments))
        ctx.node.events.record({severity::notice,
                                "remote_command",
                                fmt::format(R"({} requested "{}" on {})", by, *change,
                                            ctx.node.cluster.quoted_name(ctx.node.cluster.id())),
                                {{"by", by}, {"command", request.wrapped}}});
    co_return co_await run_here(ctx.requests, request.wrapped, request.arguments, by,
                                call.progress);
}

}  // namespace

void add_remote_commands(command_table& table, const node_services& node, dispatcher& requests) {
    const remote_context ctx{node, requests};
    table.add<api::remote_request>(send_to_node, ctx);
    table.add<api::relayed_request>(run_for_member, ctx);
}

}  // namespace repld
