#include "operations/rejoin/clone.hpp"

#include "async/spawn.hpp"
#include "checks/server_checks.hpp"
#include "checks/server_facts.hpp"
#include "commands/names.hpp"
#include "core/server_copy.hpp"
#include "platform/boottime.hpp"
#include "postgres/clone/clone_restore.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr duration copy_report_interval = std::chrono::seconds(1);
constexpr duration copy_facts_limit = std::chrono::seconds(3);
constexpr int copies_again_max = 2;
constexpr duration next_leader_limit = std::chrono::minutes(1);

}  // namespace

result<clone_wish> clone_wish_of(const local_node& here, const json& args) {
    clone_wish wish;
    const bool named = !args.value("from", std::string()).empty();
    wish.verify = args.value("verify", false);
    wish.by_links = args.value("by_links", false);
    wish.command = args.value("command", std::string());
    if (named && !wish.command.empty())
        return error{errc::usage, "a copy comes from a member or from a command, not from both"};
    if (wish.command.empty() && !named && !wish.verify)
        wish.command = here.config.postgres->clone_command;
    for (const json& each : args.value("tablespaces", json::array())) {
        auto mapping = postgres::parse_mapping(each.get<std::string>());
        if (!mapping) return mapping.error();
        wish.tablespaces.insert(std::move(*mapping));
    }
    if (wish.command.empty()) return wish;
    const auto line = postgres::restore_command_line(wish.command, "/");
    if (!line) return line.error();
    return wish;
}

task<result<std::string>> conninfo_to_copy(local_node& here, std::string name) {
    const member* m = here.state()->find(name);
    if (m == nullptr || m->role != node_role::data) co_return no_such_member(*here.state(), name);
    const node_id id = m->id;
    if (id == here.config.node.id)
        co_return error{errc::usage, "a node cannot be copied from itself"};
    if (id == here.leader()) co_return here.conninfo.upstream(id);
    json request = {{"command", "server facts"}, {"args", json::object()}};
    const auto told = co_await here.mesh.call(id, std::move(request), copy_facts_limit, {});
    const json facts = told ? told->value("result", json::object()) : json::object();
    std::string why;
    if (!facts.contains("limits"))
        why = "It does not answer.";
    else if (number_in(facts, "apply_delay_ms").value_or(0) > 0 ||
             facts.value("replay_paused", false))
        why = "Its replay is delayed or paused, and a copy of it would be as old.";
    else if (number_in(facts, "replay_bytes_behind").value_or(0) >
             static_cast<double>(here.state()->settings.max_lag_bytes))
        why = "It replays more than max_lag behind, and a copy of it would be as old.";
    if (const auto closed = why_no_copy(facts); closed && why.empty())
        co_return error{errc::refused, "cannot copy " + here.quoted_name(id), closed->text + ".",
                        closed->hint};
    if (!why.empty())
        co_return error{errc::refused, "cannot copy " + here.quoted_name(id) + " now", why,
                        "Copy the primary (without --from), or another standby."};
    co_return here.conninfo.upstream(id);
}

json copy_report(const local_node& here) {
    const copy_progress copied = here.server->copies().progress();
    json report = {{"step", "clone"},
                   {"text", copied.text.empty() ? "begins to copy" : copied.text},
                   {"bytes_done", copied.done},
                   {"bytes_total", copied.total}};
    if (copied.total > 0)
        report["percent"] =
            100.0 * static_cast<double>(copied.done) / static_cast<double>(copied.total);
    return report;
}

task<result<void>> copy_and_tell(local_node& here, clone_wish wish, net::progress_sink progress) {
    const auto done = std::make_shared<std::optional<result<void>>>();
    const auto ended = std::make_shared<asio::steady_timer>(here.loop);
    async::spawn(
        here.loop.get_executor(),
        [](server_copies* copies, clone_wish how, std::shared_ptr<std::optional<result<void>>> to,
           std::shared_ptr<asio::steady_timer> waker) -> task<void> {
            auto made = co_await copies->make(std::move(how));
            to->emplace(std::move(made));
            waker->cancel();
        }(&here.server->copies(), std::move(wish), done, ended));
    while (!*done) {
        ended->expires_after(copy_report_interval);
        if (*done) break;
        co_await ended->async_wait(as_result);
        if (!*done && progress) progress(copy_report(here));
    }
    co_return std::move(**done);
}

namespace {

task<result<void>> copy_once(local_node& here, json args, net::progress_sink progress) {
    auto wish = clone_wish_of(here, args);
    if (!wish) co_return wish.error();
    wish->upstream = here.conninfo.upstream(here.leader());
    // Without a host libpq would connect to the server of this one.
    if (wish->upstream.empty())
        co_return error{errc::refused, "cannot copy this node now", "No primary is known.",
                        "See \"replctl cluster show\"."};
    wish->source = wish->upstream;
    if (const auto from = args.value("from", std::string()); !from.empty()) {
        auto source = co_await conninfo_to_copy(here, from);
        if (!source) co_return source.error();
        wish->source = std::move(*source);
    }
    clone_wish ready = std::move(*wish);
    co_return co_await copy_and_tell(here, std::move(ready), std::move(progress));
}

}  // namespace

// A copy may take hours. It is made again if another node was promoted meanwhile.
task<result<void>> copy_member(local_node& here, json args, net::progress_sink progress) {
    auto copied = co_await copy_once(here, args, progress);
    for (int more = copies_again_max; more > 0 && copied; --more) {
        if (here.server->copies().is_current()) break;
        const auto led = [&here] { return here.leader() != 0 || here.stopped; };
        co_await here.changes.until(led, platform::boot_now() + next_leader_limit);
        // It was elected itself. The core refuses the rest, and a primary never copies itself.
        if (!is_copied_again(here.id(), here.leader())) break;
        here.log.warning("copies this node again: another one was promoted meanwhile");
        copied = co_await copy_once(here, args, progress);
    }
    if (!copied) co_await here.server->copies().drop_outdated();
    if (copied || copied.error().code == errc::refused || copied.error().code == errc::usage)
        co_return copied;
    error why = copied.error();
    co_return error{errc::failed_undone, "could not copy this node afresh",
                    why.message + (why.detail.empty() ? "" : ": " + why.detail),
                    why.hint.empty() ? "Its PostgreSQL runs as before." : why.hint};
}

}  // namespace repld
