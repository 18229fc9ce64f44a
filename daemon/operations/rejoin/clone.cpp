#include "operations/rejoin/clone.hpp"

#include <spdlog/fmt/fmt.h>

#include <limits>

#include "api/names.hpp"
#include "core/server_copy.hpp"
#include "operations/refusal.hpp"
#include "postgres/clone/clone_backup.hpp"
#include "postgres/clone/clone_restore.hpp"
#include "postgres/clone/staging.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

namespace {

constexpr duration copy_report_interval = std::chrono::seconds(1);
constexpr duration copy_facts_limit = std::chrono::seconds(3);
constexpr int copies_again_max = 2;
constexpr duration next_leader_limit = std::chrono::minutes(1);

// Null: nothing is known against it.
const char* why_too_stale(const api::server_facts& facts, const cluster_settings& settings) {
    if (!facts.answered()) return "It is not responding.";
    if (facts.apply_delay_ms > 0 || facts.replay_paused)
        return "Its replay is delayed or paused, so a clone would be equally far behind.";
    if (std::cmp_greater(facts.replay_bytes_behind.value_or(0), settings.max_lag_bytes))
        return "Its replay lag exceeds max_lag, so a clone would be equally far behind.";
    return nullptr;
}

task<void> make_copy(server_copies& copies, clone_wish options,
                     std::shared_ptr<std::optional<result<void>>> outcome,
                     std::shared_ptr<asio::steady_timer> waiter) {
    auto made = co_await copies.make(std::move(options));
    outcome->emplace(std::move(made));
    waiter->cancel();
}

task<result<void>> copy_once(const node_services& ctx, server_copies& copies,
                             const api::copy_options& options, net::progress_sink progress) {
    auto clone = co_await clone_wish_for(ctx, options);
    if (!clone) co_return clone.error();
    clone_wish ready = std::move(*clone);
    co_return co_await copy_with_progress(copies, std::move(ready), std::move(progress));
}

}  // namespace

result<clone_wish> clone_options_of(const config::postgres_section& postgres,
                                    const api::copy_options& options) {
    clone_wish clone{
        .command = options.command, .verify = options.verify, .by_links = options.by_links};
    if (!options.from.empty() && !clone.command.empty())
        return error{errc::usage, "cannot clone from both a member and a command"};
    clone.transfer = {options.max_rate, options.compress};
    const bool by_basebackup = options.max_rate != 0 || !options.compress.empty();
    if (by_basebackup && !clone.command.empty())
        return error{errc::usage, "--max-rate and --compress cannot be used with a clone command"};
    if (auto valid = postgres::check_transfer(clone.transfer, std::numeric_limits<int>::max());
        !valid)
        return valid.error();
    if (clone.command.empty() && options.from.empty() && !clone.verify && !by_basebackup)
        clone.command = postgres.clone_command;
    for (const std::string& text : options.tablespaces) {
        auto mapping = postgres::parse_mapping(text);
        if (!mapping) return mapping.error();
        clone.tablespaces.insert(std::move(*mapping));
    }
    if (clone.command.empty()) return clone;
    const auto line = postgres::restore_command_line(clone.command, "/");
    if (!line) return line.error();
    return clone;
}

task<result<clone_wish>> clone_wish_for(const node_services& ctx, api::copy_options options) {
    auto clone = clone_options_of(*ctx.host.config.postgres, options);
    if (!clone) co_return clone.error();
    clone->upstream = ctx.host.conninfo.upstream(ctx.cluster.leader());
    // Without a host libpq would connect to the local server.
    if (clone->upstream.empty())
        co_return error{errc::refused, "cannot clone this node now",
                        "There is currently no primary.", "See \"replctl cluster show\"."};
    clone->source = clone->upstream;
    if (!options.from.empty()) {
        auto source = co_await conninfo_to_copy(ctx, options.from);
        if (!source) co_return source.error();
        clone->source = std::move(*source);
    }
    co_return clone;
}

task<result<std::string>> conninfo_to_copy(const node_services& ctx, std::string name) {
    const cluster_service& cluster = ctx.cluster;
    const member* m = cluster.state()->find(name);
    if (m == nullptr || m->role != node_role::data)
        co_return no_such_member(*cluster.state(), name);
    const node_id id = m->id;
    if (id == cluster.id()) co_return error{errc::usage, "cannot clone a node from itself"};
    if (id == cluster.leader()) co_return ctx.host.conninfo.upstream(id);
    const api::server_facts_request request{};
    const auto reply = co_await ctx.peers.call(id, request, copy_facts_limit);
    const api::server_facts facts = reply.value_or(api::server_facts{});
    if (const char* why = why_too_stale(facts, cluster.state()->settings))
        co_return error{errc::refused,
                        fmt::format("cannot clone from {} now", cluster.quoted_name(id)), why,
                        "Clone from the primary (omit --from) or from another standby."};
    if (const auto obstacle = check_copy_source(facts))
        co_return error{errc::refused, fmt::format("cannot clone from {}", cluster.quoted_name(id)),
                        obstacle->text + ".", obstacle->hint};
    co_return ctx.host.conninfo.upstream(id);
}

void report_copy(const server_copies& copies, const net::progress_sink& progress) {
    if (!progress) return;
    const copy_progress copied = copies.progress();
    json report = {{"step", "clone"},
                   {"text", copied.text.empty() ? "starting the copy" : copied.text},
                   {"bytes_done", copied.done},
                   {"bytes_total", copied.total}};
    if (copied.total > 0)
        report["percent"] =
            100.0 * static_cast<double>(copied.done) / static_cast<double>(copied.total);
    progress(std::move(report));
}

task<result<void>> copy_with_progress(server_copies& copies, clone_wish options,
                                      net::progress_sink progress) {
    const auto executor = co_await asio::this_coro::executor;
    const auto outcome = std::make_shared<std::optional<result<void>>>();
    const auto timer = std::make_shared<asio::steady_timer>(executor);
    async::spawn(executor, make_copy(copies, std::move(options), outcome, timer));
    while (!*outcome) {
        timer->expires_after(copy_report_interval);
        co_await timer->async_wait(as_result);
        if (!*outcome) report_copy(copies, progress);
    }
    co_return std::move(**outcome);
}

// A copy may take hours. It is made again if another node was promoted meanwhile.
task<result<void>> copy_member(const node_services& ctx, server_copies& copies,
                               api::copy_options options, net::progress_sink progress) {
    auto copied = co_await copy_once(ctx, copies, options, progress);
    for (int more = copies_again_max; more > 0 && copied && !copies.is_current(); --more) {
        const auto led = [&ctx] { return ctx.cluster.leader() != 0 || ctx.host.stopped(); };
        co_await ctx.cluster.changes.until(led, platform::boot_now() + next_leader_limit);
        // It was elected itself. The core refuses the rest, and a primary never copies itself.
        if (!is_copied_again(ctx.cluster.id(), ctx.cluster.leader())) break;
        ctx.events.log.warning(
            "restarting the clone because another node was promoted in the meantime");
        copied = co_await copy_once(ctx, copies, options, progress);
    }
    if (copied) co_return copied;
    co_await copies.drop_outdated();
    const error& why = copied.error();
    if (why.code == errc::refused || why.code == errc::usage) co_return copied;
    co_return error{errc::failed_undone, "could not re-clone this node", one_line(why),
                    why.hint.empty() ? "PostgreSQL on this node is unaffected." : why.hint};
}

}  // namespace repld
