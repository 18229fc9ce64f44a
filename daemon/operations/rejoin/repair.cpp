#include "operations/rejoin/repair.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/restored.hpp"
#include "operations/rejoin/clone.hpp"
#include "postgres/format/controldata.hpp"
#include "server/inspect/server_checks.hpp"
#include "server/server_repair.hpp"

namespace repld {

namespace {

constexpr duration source_facts_limit = std::chrono::seconds(3);

std::optional<error> why_options_clash(const api::repair_options& request,
                                       const api::copy_options& copy) {
    if (request.discard && request.in_place)
        return error{errc::usage, "--discard and --in-place cannot be used together"};
    if (request.in_place == copy.command.empty())
        return error{errc::usage,
                     request.in_place ? "--in-place requires --command"
                                      : "--discard cannot be used with --command",
                     "",
                     "For example: --in-place --command \"pgbackrest --stanza=main --pg1-path=%d "
                     "--delta restore\"."};
    if (request.in_place && (!copy.tablespaces.empty() || copy.verify))
        return error{errc::usage,
                     "--in-place cannot be used with --tablespace-mapping or --verify"};
    return std::nullopt;
}

error data_is_kept(std::string detail, std::string hint) {
    return {errc::refused, "cannot destroy this node's data now", std::move(detail),
            std::move(hint)};
}

// The old data may be what the cluster needs next.
std::optional<error> why_data_stays(const node_services& ctx, const api::repair_options& request,
                                    const rejoin_outlook& found, timeline_id stored) {
    const cluster_state& state = *ctx.cluster.state();
    if (state.paused)
        return data_is_kept("The cluster is paused.", R"(Run "replctl cluster resume" first.)");
    const node_status* const primary = ctx.peers.status(found.leader);
    if (primary == nullptr || !primary->writable || !primary->has_quorum || state.switchover)
        return data_is_kept("There is no healthy primary.", R"(See "replctl cluster explain".)");
    const bool old_era = ctx.cluster.durable().old_era_data.has_value();
    // A stopped standby does not tell where its WAL ends.
    const bool restored_since =
        found.own.end.valid()
            ? left_by_restore(state, found.own)
            : std::ranges::any_of(state.timelines, [stored](const timeline_entry& each) {
                  return each.restored && each.timeline > stored;
              });
    if (request.accept_data_loss || (!old_era && !restored_since)) return std::nullopt;
    return data_is_kept(
        fmt::format("It may be the only copy of writes that the cluster gave up when {}.",
                    old_era ? "a quorum was forced" : "it was restored to an earlier time"),
        "Copy what you need, then add --accept-data-loss.");
}

std::string other_copies(const node_services& ctx, node_id primary) {
    const cluster_state& state = *ctx.cluster.state();
    node_set streaming;
    for (const member& m : state.members)
        if (const node_status* seen = ctx.peers.status(m.id);
            m.id != ctx.cluster.id() && seen != nullptr && seen->streaming)
            streaming.insert(m.id);
    if (!streaming.empty()) return {};
    return fmt::format(
        "this is the last other copy: until the repair ends, only {} has the data, and there can "
        "be no failover",
        ctx.cluster.quoted_name(primary));
}

}  // namespace

task<result<repair_plan>> plan_repair(const rejoin_context& ctx, api::repair_options request,
                                      api::copy_options copy, rejoin_outlook found) {
    if (auto clash = why_options_clash(request, copy)) co_return std::move(*clash);
    const postgres::server_settings& own = ctx.server->instance().settings();
    const auto control = co_await postgres::read_control_data(own.bin_directory, own.data_directory,
                                                              source_facts_limit);
    if (auto why = why_data_stays(ctx, request, found, control ? control->timeline : 0))
        co_return std::move(*why);
    auto wish = co_await clone_wish_for(ctx, copy);
    if (!wish) co_return wish.error();
    repair_plan plan{std::move(*wish)};
    plan.wish.command = copy.command;  // never postgres.clone_command
    if (request.discard && copy.from.empty()) {
        const api::server_facts_request question{};
        const auto facts = co_await ctx.peers.call(found.leader, question, source_facts_limit);
        if (const auto obstacle = check_copy_source(facts.value_or(api::server_facts{})))
            co_return error{errc::refused, "cannot clone from the primary", obstacle->text + ".",
                            obstacle->hint};
    }
    if (const auto possible = co_await ctx.repair->check(plan.wish); !possible)
        co_return error{errc::refused, possible.error().message, possible.error().detail,
                        possible.error().hint};

    const std::string data = ctx.host.config.postgres->data_directory.string();
    plan.steps.emplace_back("archive this node's remaining WAL, and save any lost rows");
    plan.steps.emplace_back("stop PostgreSQL until the repair has finished");
    plan.steps.push_back(
        fmt::format("{} \"{}\" and its tablespaces; the old data cannot be recovered, the "
                    "configuration is kept",
                    request.discard ? "DELETE the data in" : "let the command OVERWRITE", data));
    if (request.discard)
        plan.steps.push_back(fmt::format("copy the data from {}",
                                         copy.from.empty() ? ctx.cluster.quoted_name(found.leader)
                                                           : fmt::format("\"{}\"", copy.from)));
    if (std::string last = other_copies(ctx, found.leader); !last.empty())
        plan.warnings.push_back(std::move(last));
    if (!request.save) co_return plan;
    const bool on_own_timeline = found.branch.timeline == found.own.timeline;
    rejoin_server rejoin{found.leader, on_own_timeline ? found.branch.end : lsn{}, found.own,
                         rejoin_policy::clone, true};
    auto saved = co_await ctx.save_lost_data(rejoin);
    if (!saved) co_return saved.error();
    plan.steps.erase(plan.steps.begin());
    plan.warnings.insert(plan.warnings.begin(), saved->begin(), saved->end());
    co_return plan;
}

}  // namespace repld
