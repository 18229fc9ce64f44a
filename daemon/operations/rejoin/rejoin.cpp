#include "operations/rejoin/rejoin.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "api/names.hpp"
#include "async/delay.hpp"
#include "core/upstream.hpp"
#include "node/commit_waits.hpp"
#include "node/join_state.hpp"
#include "node/limits.hpp"
#include "operations/rejoin/clone.hpp"
#include "operations/rejoin/repair.hpp"
#include "operations/streaming.hpp"
#include "platform/os_error.hpp"
#include "policy/advice.hpp"
#include "policy/preconditions.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/rewind/rewind_run.hpp"
#include "server/server_repair.hpp"

namespace repld {

namespace {

using rejoin_method = rejoin_outlook::rung;
using rejoin_reply = api::reply<api::rejoin_response>;

// What distinguishes the three commands.
struct rejoin_command {
    const char* name;
    const char* verb;
    rejoin_now order;  // before --allow
    api::copy_options copy{};
    bool force = false;
    api::repair_options repair{};
};

constexpr duration rejoin_report_interval = std::chrono::seconds(1);
constexpr duration rejoin_disk_limit = std::chrono::seconds(2);
constexpr duration data_directory_limit = std::chrono::seconds(10);
constexpr duration count_limit = std::chrono::seconds(15);
constexpr std::chrono::seconds rejoin_wait_max = std::chrono::hours(48);
// For a transient state whose end no task of this node announces.
constexpr duration transient_state_limit = std::chrono::seconds(3);
// A start that takes longer is interrupted.
constexpr duration start_patience = std::chrono::seconds(3);
constexpr duration outlook_interval = std::chrono::milliseconds(200);
// News of the cluster may still be on its way to this node.
constexpr duration halted_for = std::chrono::seconds(1);

bool replaces_data(rejoin_method method) {
    return method == rejoin_method::rewind || method == rejoin_method::clone;
}

// The node takes its next step only with an operator's permission.
bool needs_permission(const cluster_service& cluster) {
    const step_hold hold = cluster.view().step.hold;
    return hold == step_hold::setting || hold == step_hold::old_era;
}

advice_facts advice_facts_of(const node_services& ctx, bool has_failed = false) {
    advice_facts facts = repair_facts(snapshot_of(ctx.cluster, ctx.peers), ctx.cluster.id());
    facts.offers_last_resort = has_failed;
    return facts;
}

// The core's answer to the order, once a transient state is over: a task on the server (for at most
// `limit`), an election, a server that is starting or stopping.
task<rejoin_outlook> await_outlook(const node_services& ctx, rejoin_now order, duration limit,
                                   const request_context& call) {
    const boot_time deadline = platform::boot_now() + limit;
    const boot_time interrupts_at = platform::boot_now() + start_patience;
    boot_time idle_since = platform::boot_now();
    for (;;) {
        co_await ctx.server->observe();
        const rejoin_outlook found = ctx.cluster.core().outlook(order);
        const boot_time now = platform::boot_now();
        if (ctx.server->busy()) idle_since = now;
        const bool starts =
            ctx.server->busy() || ctx.server->last().core.state == server_state::starting;
        const bool may_pass =
            ctx.cluster.is_member() && !ctx.cluster.leads() && !ctx.host.stopped() &&
            ((found.next == rejoin_method::refused && found.step.hold == step_hold::none) ||
             (starts && now < interrupts_at));
        if (!may_pass || now >= deadline) co_return found;
        // A daemon that has just started follows no primary for one lease.
        if (now - idle_since >=
            transient_state_limit + ctx.cluster.state()->settings.lease_duration)
            co_return found;
        call.report("waiting", found.reason);
        co_await async::delay(outlook_interval);
    }
}

// Creates the data directory for a clone if it is missing. True: it is still missing, because this
// is a dry run. Errors: refused (it is missing and no clone was requested, or its parent is missing
// too, as when a volume is not mounted), io, timed_out.
task<result<bool>> prepare_data_directory(const node_services& ctx, bool clone, bool dry_run) {
    // A clone that is being put in place renames the directory, and any task holds the disk thread.
    // A start without data only fails.
    const server_observation& seen = ctx.server->last().core;
    const bool lacks_data = seen.state == server_state::stopped && seen.system_identifier == 0 &&
                            !ctx.cluster.durable().rejoining;
    if (ctx.cluster.leads() || (ctx.server->busy() && !lacks_data)) co_return false;
    std::function<result<bool>()> prepare =
        [data = ctx.server->instance().settings().data_directory, clone, dry_run,
         names = advice_facts_of(ctx)]() -> result<bool> {
        std::error_code failed;
        if (std::filesystem::exists(data, failed) || failed) return false;
        const auto missing = fmt::format("data directory \"{}\" does not exist", data.string());
        if (!std::filesystem::exists((data / "").parent_path().parent_path(), failed))
            return error{
                errc::refused, missing, "Its parent directory does not exist either.",
                "Mount its volume, or create the parent directory for the user that runs repld."};
        if (!clone)
            return error{errc::refused, missing, "",
                         advise_repair({.fault = error_kind::data_missing}, names)};
        if (dry_run) return true;
        if (::mkdir(data.c_str(), S_IRWXU) == 0) return false;
        const int cause = errno;
        return platform::os_error(fmt::format("could not create directory \"{}\"", data.string()),
                                  cause);
    };
    co_return co_await ctx.server->instance().read_disk(std::move(prepare), data_directory_limit);
}

// Such data can only be rewound again, or cloned.
task<bool> is_half_rewound(const node_services& ctx) {
    std::function<result<bool>()> check = [state = ctx.host.config.paths.state] {
        return postgres::rewind_interrupted(state);
    };
    const auto marked =
        co_await ctx.server->instance().read_disk(std::move(check), rejoin_disk_limit);
    co_return marked.value_or(false);
}

task<api::lost_wal> count_lost_wal(server_service& server, rejoin_outlook found) {
    api::lost_wal lost;
    if (!found.branch.end.valid() || !found.own.end.valid() || found.own.end < found.branch.end)
        co_return lost;
    lost.bytes = found.own.end.value - found.branch.end.value;
    // Transactions can be counted only in WAL files of one timeline: the one that was left, or the
    // next one.
    const auto& ancestors = server.last().core.ancestors;
    const bool same = found.own.timeline == found.branch.timeline;
    const bool next = !ancestors.empty() && ancestors.back().timeline == found.branch.timeline;
    const std::uint64_t segment = server.last().wal_segment_size;
    if ((!same && !next) || segment == 0) co_return lost;
    const wal_position from{found.own.timeline, found.branch.end};
    const postgres::server_settings& s = server.instance().settings();
    const std::filesystem::path wal = s.data_directory / "pg_wal";
    const auto counted = co_await postgres::count_wal(wal, from, segment, count_limit);
    // A count that stopped at a gap in the WAL would be too low.
    if (counted && !counted->missing &&
        counted->end.value + postgres::wal_page_size >= found.own.end.value)
        lost.transactions = counted->commits;
    co_return lost;
}

std::string loss_text(const api::lost_wal& lost) {
    if (!lost.bytes) return "discard an as yet unknown amount of local WAL";
    return fmt::format(
        "discard {} bytes of local WAL{}", *lost.bytes,
        lost.transactions ? fmt::format(" containing {} transactions", *lost.transactions) : "");
}

// The steps and the cost of a rejoin.
task<api::rejoin_response> describe_rejoin(const node_services& ctx, rejoin_outlook found,
                                           std::string source) {
    api::rejoin_response response{
        .node = ctx.host.config.node.name, .method = found.next, .reason = found.reason};
    if (found.leader != 0) response.leader = ctx.cluster.find(found.leader)->name;
    if (found.own.end.valid()) response.position = to_string(found.own);
    if (found.branch.end.valid()) response.left_at = to_string(found.branch);
    const std::filesystem::path data = ctx.host.config.postgres->data_directory;
    std::function<result<std::string>()> locate = [data]() -> result<std::string> {
        return postgres::clone_place(data).string();
    };
    const auto located =
        co_await ctx.server->instance().read_disk(std::move(locate), rejoin_disk_limit);
    const std::string staging = located.value_or(data.string() + ".repld-clone");
    const auto copied = fmt::format("copy the data directory from {} to \"{}\"", source, staging);
    const auto aside = fmt::format(
        "keep the old data directory as \"{}old-N\"; remove it when it is no longer needed",
        staging.substr(0, staging.size() - std::string_view("clone").size()));
    std::vector<std::string>& steps = response.steps.emplace();
    switch (found.next) {
        case rejoin_method::none: steps.emplace_back("nothing to do"); break;
        case rejoin_method::start:
            steps.emplace_back(
                "start PostgreSQL as a standby, then rewind or re-clone it if necessary");
            break;
        case rejoin_method::follow:
            steps.push_back(fmt::format("follow {} by reloading the configuration; nothing is lost",
                                        ctx.cluster.quoted_name(found.upstream)));
            break;
        case rejoin_method::rewind: {
            response.lost = co_await count_lost_wal(*ctx.server, found);
            steps.push_back(fmt::format("stop PostgreSQL and rewind it to the timeline of {}",
                                        ctx.cluster.quoted_name(found.leader)));
            if (found.step.allowed == rejoin_policy::clone) {
                steps.emplace_back("if that fails:");
                steps.push_back(fmt::format("{}, then stop PostgreSQL", copied));
                steps.push_back(aside);
            }
            steps.push_back(fmt::format("{}; a copy is kept in \"{}\"", loss_text(*response.lost),
                                        (ctx.host.config.paths.state / "divergent").string()));
            break;
        }
        case rejoin_method::clone:
            steps.push_back(fmt::format("{} while PostgreSQL keeps running", copied));
            steps.emplace_back("stop PostgreSQL only to swap the directories");
            steps.push_back(aside);
            if (found.branch.end.valid()) {
                response.lost = co_await count_lost_wal(*ctx.server, found);
                steps.push_back(loss_text(*response.lost));
            }
            break;
        case rejoin_method::refused: break;
    }
    co_return response;
}

std::string streaming_text(const node_services& ctx) {
    const postgres::observation& seen = ctx.server->last();
    const std::string streams =
        fmt::format("\"{}\" is streaming from {} on timeline {}", ctx.host.config.node.name,
                    ctx.cluster.quoted_name(seen.core.upstream), seen.received_timeline);
    if (seen.by_files) return fmt::format("{}; {}", streams, seen.core.reason);
    return fmt::format("{}; {}{} bytes left to replay", streams,
                       seen.replay_paused ? "replay is paused, with " : "",
                       seen.wal_end > seen.replay ? seen.wal_end.value - seen.replay.value : 0);
}

// It streams from the leader or its chosen upstream, on the agreed timeline.
bool streams_as_agreed(const node_services& ctx) {
    const postgres::observation& seen = ctx.server->last();
    const node_view view = ctx.cluster.view();
    return !ctx.server->busy() && seen.core.streaming && view.leader != 0 &&
           (seen.core.upstream == view.leader || seen.core.upstream == view.upstream) &&
           seen.received_timeline == ctx.cluster.state()->last_timeline();
}

// The text of the first event with one of these names since that time.
std::optional<std::string> find_event(const event_history& history, boot_time since,
                                      std::initializer_list<std::string_view> names) {
    for (const event_history::entry& one : history.decisions())
        if (one.at >= since && std::ranges::find(names, one.what.name) != names.end())
            return one.what.text;
    return std::nullopt;
}

task<error> rejoin_failure(const node_services& ctx, std::string cause, bool was_clone) {
    std::function<result<bool>()> check = [state = ctx.host.config.paths.state] {
        return postgres::repair_unfinished(state);
    };
    const auto repairing =
        co_await ctx.server->instance().read_disk(std::move(check), rejoin_disk_limit);
    if (repairing.value_or(false))
        co_return error{errc::needs_person, "could not repair this node", cause + ".",
                        advise_repair({.fault = error_kind::repair_stopped}, advice_facts_of(ctx))};
    const bool half = co_await is_half_rewound(ctx);
    co_return error{half ? errc::needs_person : errc::failed_undone, "could not rejoin this node",
                    cause + ".",
                    (half ? "The data directory is partially rewound. " : "") +
                        advise_repair(ctx.cluster.view().step, advice_facts_of(ctx, !was_clone))};
}

void report_rejoin(const rejoin_context& ctx, const request_context& call) {
    if (ctx.server->doing().empty())
        call.report("waiting", fmt::format("waiting for streaming from {} to start",
                                           ctx.cluster.quoted_name(ctx.cluster.leader())));
    else if (ctx.copies->under_way())
        report_copy(*ctx.copies, call.progress);
    else
        call.report(ctx.server->doing(), "PostgreSQL");
}

error rejoin_refusal(const node_services& ctx, const rejoin_command& command,
                     const rejoin_outlook& found) {
    const advice_facts names = advice_facts_of(ctx);
    const std::string advice = advise_repair(found.step, names);
    const bool must_clone = found.step.action == step_action::clone;
    return {errc::refused, fmt::format("cannot {} now", command.verb),
            fmt::format("Reason: {}{}.", found.reason, must_clone ? "; it must be re-cloned" : ""),
            advice.empty() ? R"(See "replctl cluster explain".)" : advice};
}

// A clone needs the leader, which this node can follow only once repld owns the start.
task<result<void>> prepare_order(const node_services& ctx, const rejoin_command& command,
                                 rejoin_now order, duration limit, const request_context& call) {
    rejoin_outlook found = co_await await_outlook(ctx, order, limit, call);
    if (!order.afresh) co_return result<void>();
    if (found.next == rejoin_method::start) {
        const auto begun = co_await ctx.cluster.request(order, commit_limit);
        if (!begun) co_return begun;
        found = co_await await_outlook(ctx, order, limit, call);
    }
    if (found.next != rejoin_method::clone) co_return rejoin_refusal(ctx, command, found);
    co_return result<void>();
}

// `patience` counts while nothing is done to the server: a copy takes as long as it takes.
task<rejoin_reply> execute_rejoin(const rejoin_context& ctx, api::rejoin_response response,
                                  const rejoin_command& command, rejoin_now order,
                                  duration patience, const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    auto ordered = co_await prepare_order(ctx, command, order, patience, call);
    boot_time begun = platform::boot_now();
    if (ordered) ordered = co_await cluster.request(order, commit_limit);
    if (!ordered && order.afresh) static_cast<void>(co_await ctx.copies->drop());
    if (!ordered) co_return ordered.error();
    boot_time deadline = begun + patience;
    boot_time reported_at{};
    boot_time moved_at = begun;
    for (;;) {
        const boot_time now = platform::boot_now();
        if (ctx.server->busy()) deadline = now + patience;
        const auto failed =
            find_event(ctx.events.history, begun,
                       {"rejoin_failed", "rejoin_given_up", "follow_failed", "start_failed"});
        if (failed) {
            if (order.afresh) co_await ctx.copies->drop_outdated();
            co_return co_await rejoin_failure(ctx, *failed, order.afresh);
        }
        // Streaming that was seen before the task began is not its result.
        const auto done = find_event(ctx.events.history, begun, {"node_rejoin"});
        if (done) response.done = done;
        if (streams_as_agreed(ctx) && (done || !replaces_data(response.method))) {
            const bool lasts = co_await walreceiver_survives(*ctx.server);
            if (lasts) break;
        }
        // Only a server that runs shows where its WAL ends, and that it cannot just follow.
        if (order.afresh || ctx.server->busy() || !needs_permission(cluster)) moved_at = now;
        if (now - moved_at >= halted_for) {
            const rejoin_outlook found = cluster.core().outlook(order);
            if (found.next == rejoin_method::refused) co_return rejoin_refusal(ctx, command, found);
            begun = moved_at = now;
            order.automatic = order.automatic || done.has_value();
            const auto more = co_await cluster.request(order, commit_limit);
            if (!more) co_return more.error();
            response.method = found.next;
        }
        if (now >= deadline)
            co_return error{
                errc::timed_out, "this node is not streaming yet; repld keeps trying",
                ctx.server->doing().empty() ? ctx.peers.own_status().reason : ctx.server->doing(),
                "See \"replctl cluster show\"."};
        if (now - reported_at >= rejoin_report_interval) {
            reported_at = now;
            report_rejoin(ctx, call);
        }
        co_await cluster.changes.next(deadline);
    }
    co_await await_synchronous(ctx, cluster.id(), call.progress);
    response.text = streaming_text(ctx);
    response.steps.emplace();
    if (response.done) response.steps->push_back(*response.done);
    co_return response;
}

// What a clone is copied from, for the list of steps.
result<std::string> describe_source(const node_services& ctx, const rejoin_command& command,
                                    node_id leader) {
    if (!command.order.afresh) return ctx.cluster.quoted_name(leader);
    if (!command.force)
        if (const auto why = commits_would_wait(ctx.cluster, ctx.peers)) return *why;
    const auto clone = clone_options_of(*ctx.host.config.postgres, command.copy);
    if (!clone) return clone.error();
    if (!command.copy.from.empty()) return fmt::format("\"{}\"", command.copy.from);
    if (!clone->command.empty()) return std::string("a backup (clone command)");
    return ctx.cluster.quoted_name(leader);
}

// `standby clone --discard` and `--in-place`.
task<rejoin_reply> run_repair(const rejoin_context& ctx, const rejoin_command& command,
                              api::rejoin_response response, rejoin_outlook found, duration wait,
                              const request_context& call) {
    auto plan = co_await plan_repair(ctx, command.repair, command.copy, std::move(found));
    if (!plan) co_return plan.error();
    if (response.dry_run) {
        response.text = "would destroy this node's data and replace it";
        if (response.lost && !command.repair.save) plan->steps.push_back(loss_text(*response.lost));
        for (const std::string& line : plan->warnings) plan->steps.push_back("WARNING: " + line);
        response.steps = std::move(plan->steps);
        co_return response;
    }
    ctx.events.record({severity::notice,
                       "",
                       fmt::format("{} requested \"standby clone {}\" on this node", call.by,
                                   command.repair.discard ? "--discard" : "--in-place"),
                       {}});
    for (const std::string& line : plan->warnings) call.report("repair", line);
    const auto ordered = ctx.repair->order(std::move(plan->wish));
    co_return co_await execute_rejoin(ctx, std::move(response), command, command.order, wait, call);
}

bool is_waiting_for_delay(const node_services& ctx, const rejoin_outlook& found) {
    return found.next == rejoin_method::follow && ctx.peers.own_status().awaits_delay() &&
           ctx.server->last().core.upstream == found.upstream;
}

api::rejoin_response nothing_but_delay(api::rejoin_response response) {
    response.method = rejoin_method::none;
    response.steps.reset();
    response.text = fmt::format(
        "\"{}\" will stream once it has replayed its WAL, which recovery_min_apply_delay holds "
        "back; nothing to do",
        response.node);
    return response;
}

task<rejoin_reply> run_rejoin(const rejoin_context& ctx, rejoin_command command,
                              const api::rejoin_options& request, const request_context& call) {
    const std::chrono::seconds wait = request.wait.value_or(api::wait_default);
    if (wait.count() < 1 || wait > rejoin_wait_max)
        co_return error{errc::usage, "--wait must be between 1s and 2d"};
    if (ctx.server == nullptr)
        co_return error{errc::refused, "this node is a witness", "",
                        "A witness has no PostgreSQL server."};
    if (ctx.joining.under_way())
        co_return error{errc::refused, "this node is joining", ctx.joining.step()};
    rejoin_now order = command.order;
    if (request.allow == "rewind") order.allow = rejoin_policy::rewind;
    if (request.allow == "clone") order.allow = rejoin_policy::clone;
    if (!request.allow.empty() && !order.allow)
        co_return error{
            errc::usage,
            fmt::format("--allow must be \"rewind\" or \"clone\", not \"{}\"", request.allow)};
    const auto missing = co_await prepare_data_directory(ctx, order.afresh, request.dry_run);
    if (!missing) co_return missing.error();
    rejoin_outlook found = ctx.cluster.core().outlook(order);
    if (!*missing) found = co_await await_outlook(ctx, order, wait, call);
    if (order.afresh && found.next == rejoin_method::start && ctx.cluster.leader() != 0) {
        found.next = rejoin_method::clone;  // after prepare_order()
        found.leader = ctx.cluster.leader();
    }
    if (*missing && found.leader != 0) {
        found.next = rejoin_method::clone;
        found.reason = "its data directory does not exist";
    }
    if (found.next == rejoin_method::refused) co_return rejoin_refusal(ctx, command, found);
    const auto source = describe_source(ctx, command, found.leader);
    if (!source) co_return source.error();
    api::rejoin_response response = co_await describe_rejoin(ctx, found, *source);
    response.dry_run = request.dry_run;
    if (command.repair.discard || command.repair.in_place)
        co_return co_await run_repair(ctx, command, std::move(response), found, wait, call);
    if (is_waiting_for_delay(ctx, found)) co_return nothing_but_delay(std::move(response));
    if (request.dry_run && order.afresh && !*missing) {
        const auto wish = co_await clone_wish_for(ctx, command.copy);
        if (!wish) co_return wish.error();
        if (const auto fits = co_await ctx.copies->check(*wish); !fits) co_return fits.error();
    }
    const bool in_order = found.next == rejoin_method::none && streams_as_agreed(ctx);
    if (in_order) response.steps.reset();
    if (in_order && !request.dry_run)
        co_await await_synchronous(ctx, ctx.cluster.id(), call.progress);
    if (in_order || request.dry_run) {
        const char* method =
            wire_names(response.method).at(static_cast<std::size_t>(response.method));
        response.text = found.next == rejoin_method::none
                            ? streaming_text(ctx)
                            : fmt::format("would {}: {}", method, found.reason);
        const server_observation& seen = ctx.server->last().core;
        const bool retries =
            !found.failure.empty() && !order.afresh && found.next != rejoin_method::none;
        if (retries)
            response.text =
                fmt::format("would retry a {} that has already failed: {}", method, found.failure);
        rejoin_reply reply = std::move(response);
        if (found.next == rejoin_method::follow && seen.upstream == found.upstream)
            reply.notices.push_back(fmt::format(
                "it is already configured to follow {}, but is not streaming{}{}; \"replctl "
                "doctor\" tests the connection",
                ctx.cluster.quoted_name(found.upstream), seen.reason.empty() ? "" : ": ",
                seen.reason));
        std::string advice = advise_repair(found.step, advice_facts_of(ctx, retries));
        if (!advice.empty() && found.step.allowed != rejoin_policy::clone)
            reply.notices.push_back(std::move(advice));
        co_return reply;
    }
    if (!order.automatic)
        ctx.events.record({severity::notice,
                           "",
                           fmt::format("{} requested \"{}\" on this node", call.by, command.name),
                           {}});
    if (order.afresh) {
        const auto prepared = co_await prepare_order(ctx, command, order, wait, call);
        if (!prepared) co_return prepared.error();
        const auto copied = co_await copy_member(ctx, *ctx.copies, command.copy, call.progress);
        if (!copied) co_return copied.error();
    }
    co_return co_await execute_rejoin(ctx, std::move(response), command, order, wait, call);
}

task<rejoin_reply> rejoin_node(const rejoin_context& ctx, const api::rejoin_request& request,
                               const request_context& call) {
    if (const member* sender = ctx.cluster.find(call.from);
        sender != nullptr && sender->role != node_role::data)
        co_return error{errc::refused, "a witness cannot rejoin another node"};
    // Another member asks only after a restore, and repeats that until this node follows.
    const rejoin_now order{.automatic = call.from != 0};
    const rejoin_command command{api::rejoin_request::command.name, "rejoin", order};
    co_return co_await run_rejoin(ctx, command, request, call);
}

// R21, R27: the choice would have no effect, whichever standbys are available.
std::optional<error> why_no_cascade(const cluster_state& state, node_id id) {
    const auto others = std::ranges::count_if(state.members, [&](const member& m) {
        return m.id != id && m.id != state.leader && m.may_be_synchronous();
    });
    if (!state.find(id)->may_be_synchronous() ||
        std::cmp_greater_equal(others, state.settings.synchronous))
        return std::nullopt;
    return error{
        errc::refused, fmt::format("cannot make {} a cascading standby", quoted_name(&state, id)),
        fmt::format("With synchronous set to {}, it is needed as a synchronous standby, and "
                    "those stream from the primary.",
                    state.settings.synchronous),
        "Lower synchronous or add a standby first."};
}

// `standby follow --upstream`. The members agree on the choice; the core decides when the standby
// follows it (R27). Precondition: request.upstream.
task<api::reply<api::rejoin_response>> follow_chosen_upstream(const node_services& ctx,
                                                              const api::follow_request& request,
                                                              const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    if (ctx.server == nullptr || !cluster.is_member())
        co_return error{errc::refused, "this node is not a standby in a cluster"};
    const auto chosen = upstream_called(*cluster.state(), *request.upstream);
    if (!chosen) co_return chosen.error();
    if (const auto conflict = wish_conflict(*cluster.state(), cluster.id(), *chosen))
        co_return *conflict;
    if (*chosen != 0 && !cluster.leads())
        if (const auto why = why_no_cascade(*cluster.state(), cluster.id())) co_return *why;
    const std::string name = *chosen == 0 ? "the primary" : cluster.quoted_name(*chosen);
    const std::string own = cluster.quoted_name(cluster.id());
    api::rejoin_response response{ctx.host.config.node.name, request.dry_run};
    response.upstream = *chosen == 0 ? "primary" : cluster.find(*chosen)->name;
    if (request.dry_run) {
        response.text = fmt::format("would make {} stream from {}", own, name);
        co_return response;
    }
    const api::upstream_request order{cluster.id(), *chosen, call.by};
    const auto agreed = co_await ctx.peers.call_leader(order);
    if (!agreed) co_return agreed.error();
    if (cluster.leads()) {
        response.text =
            fmt::format("{} is the primary; as a standby it will stream from {}", own, name);
        co_return response;
    }
    const boot_time deadline = platform::boot_now() + request.wait.value_or(api::wait_default);
    boot_time reported_at = platform::boot_now();
    for (;;) {
        const node_status status = ctx.peers.own_status();
        const node_id from = *chosen == 0 ? cluster.leader() : *chosen;
        bool streams = status.streaming && status.upstream == from && from != 0;
        if (streams) streams = co_await walreceiver_survives(*ctx.server);
        if (streams) {
            co_await await_synchronous(ctx, cluster.id(), call.progress);
            response.text = fmt::format("{} is streaming from {}", own, cluster.quoted_name(from));
            co_return response;
        }
        const std::string why =
            status.reason.empty() ? "the upstream is being changed" : status.reason;
        if (platform::boot_now() >= deadline)
            co_return error{
                errc::timed_out,
                fmt::format("{} is not streaming from {} yet; repld keeps trying", own, name),
                why + ".", "See \"replctl cluster explain\"."};
        if (platform::boot_now() - reported_at >= rejoin_report_interval) {
            reported_at = platform::boot_now();
            call.report("waiting", why);
        }
        co_await cluster.changes.next(deadline);
    }
}

// The leader's part.
task<result<api::committed>> record_upstream(cluster_service& cluster, event_service& events,
                                             const api::upstream_request& request) {
    events.record({severity::notice,
                   "",
                   fmt::format("{} changed the upstream of {}", request.by,
                               cluster.quoted_name(request.node)),
                   {}});
    const choose_upstream_of order{request.node, request.upstream};
    const auto done = co_await cluster.request(order, commit_limit);
    if (!done) co_return done.error();
    co_return api::committed{cluster.state()->version};
}

// Without an upstream: the next step that loses nothing.
task<rejoin_reply> follow_primary(const rejoin_context& ctx, const api::follow_request& request,
                                  const request_context& call) {
    if (request.upstream) return follow_chosen_upstream(ctx, request, call);
    const rejoin_now order{rejoin_policy::follow, false};
    return run_rejoin(ctx, {api::follow_request::command.name, "follow", order}, request, call);
}

}  // namespace

task<rejoin_reply> clone_standby(const rejoin_context& ctx, const api::clone_request& request,
                                 const request_context& call) {
    const rejoin_now order{std::nullopt, true};
    return run_rejoin(ctx,
                      {api::clone_request::command.name, "clone", order, request.copy,
                       request.force, request.repair},
                      request, call);
}

std::optional<error> commits_would_wait(const cluster_service& cluster, const peer_service& peers) {
    const node_status own = peers.own_status();
    if (!commits_depend_on(snapshot_of(cluster, peers, &own), cluster.id())) return std::nullopt;
    return error{errc::refused, "cannot clone this node now",
                 fmt::format("Commits would block: strict is on, and fewer than {} synchronous "
                             "standby(s) would remain without this one.",
                             cluster.state()->settings.synchronous),
                 "Run \"replctl cluster settings strict off\" first, or use --force."};
}

void add_rejoin_commands(command_table& table, const rejoin_context& ctx) {
    table.add<api::rejoin_request>(rejoin_node, ctx);
    table.add<api::clone_request>(clone_standby, ctx);
    table.add<api::follow_request>(follow_primary, ctx);
    table.add<api::upstream_request>(record_upstream, std::ref(ctx.cluster), std::ref(ctx.events));
}

}  // namespace repld
