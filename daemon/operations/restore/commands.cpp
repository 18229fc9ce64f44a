#include "operations/restore/commands.hpp"

#include <spdlog/fmt/fmt.h>

#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "operations/paused_server.hpp"
#include "operations/restore/in_place.hpp"
#include "operations/restore/reports.hpp"

namespace repld {

namespace {

using restore_reply = api::reply<api::restore_response>;

constexpr duration in_place_limit = std::chrono::hours(60);
constexpr int port_max = 65535;

void announce(restore_context& context, severity level, std::string text) {
    context.events.record({level, "", std::move(text), {}});
}

result<restore_options> parse_options(const api::restore_arguments& request, std::string by) {
    if (!request.to) return error{errc::usage, "no recovery target was specified"};
    const auto target = parse_target(*request.to);
    if (!target) return target.error();
    const duration now = platform::realtime_since_epoch();
    if (target->is == restore_target::kind::time &&
        std::chrono::microseconds(target->time_us) > now)
        return error{errc::usage, fmt::format("cannot restore to \"{}\"", target->typed),
                     fmt::format("{} is in the future; the current time is {}.", describe(*target),
                                 utc_text(now / std::chrono::seconds(1) * 1'000'000))};
    const std::filesystem::path directory = request.directory;
    if (!directory.empty() && !directory.is_absolute())
        return error{errc::usage, fmt::format("--directory must be an absolute path, not \"{}\"",
                                              request.directory)};
    if (request.port < 0 || request.port > port_max)
        return error{errc::usage, fmt::format("invalid port {}", request.port)};
    restore_options options{*target, request.backup, directory, static_cast<int>(request.port),
                            std::move(by)};
    options.accept_incomplete = request.accept_incomplete;
    return options;
}

// `reuse`: data that is already staged at the target would be taken.
task<result<restore_plan>> plan_dry_run(restore_context& context, const restore_options& options,
                                        const request_context& call, bool reuse) {
    progress_reporter progress(context.host.loop.get_executor(), call.progress);
    progress.at("plan", "looking for a backup");
    auto plan = co_await context.stager.plan(options);
    if (!plan) co_return plan;
    const auto journal = co_await context.stager.read_journal();
    if (!journal) co_return journal.error();
    if (reuse) {
        const auto staged = co_await context.stager.is_staged_at(options.target);
        plan->taken = staged.value_or(false);
    }
    if (journal->has_value() && !plan->taken) plan->blocking_target = describe((*journal)->target);
    co_return plan;
}

task<result<void>> stage_backup(restore_context& context, const restore_options& options,
                                const request_context& call) {
    progress_reporter progress(context.host.loop.get_executor(), call.progress);
    co_return co_await context.stager.stage(options, progress);
}

task<restore_reply> show_staged(restore_context& context) {
    const auto journal = co_await context.stager.read_journal();
    if (!journal) co_return journal.error();
    if (context.stager.busy())
        co_return api::restore_response{
            .node = context.host.config.node.name,
            .text =
                fmt::format("a restore is in progress on this node: {}", context.stager.doing()),
            .ready = false};
    if (!journal->has_value())
        co_return error{errc::refused, "there is no restored data on this node", "",
                        "Specify a recovery target, for example --to \"2026-03-01 14:05\"."};
    const auto seen = co_await context.stager.observe(**journal);
    co_return describe_staged(context, **journal, seen);
}

task<restore_reply> remove_staged(restore_context& context, bool dry_run) {
    const auto found = co_await context.stager.read_journal();
    if (!found) co_return found.error();
    const restore_journal journal = found->value_or(restore_journal{});
    // The data of a new cluster serves, and the cluster does not exist yet.
    const bool unfinished =
        context.cluster.state() == nullptr && journal.at == operation::phase::finishing;
    // A restore in place holds the lock while it stages, and can still be cancelled then.
    const bool locked = context.operations.find(operation::kind::restore) != nullptr;
    const bool cancels = locked && context.stager.busy();
    const auto may = check_may_remove(unfinished ? operation::phase::replacing : journal.at,
                                      locked && !cancels, another_leads(context.cluster));
    if (!may) co_return may.error();
    const std::string place = journal.place.string();
    api::restore_response response{
        .node = context.host.config.node.name,
        .text = fmt::format("would stop the restored server and remove \"{}\"", place),
        .dry_run = dry_run,
        .directory = place};
    if (dry_run && place.empty())
        co_return error{errc::refused, "there is no restored data on this node"};
    if (dry_run) co_return response;
    // No other command may take the data during its removal.
    const auto lock =
        context.operations.acquire(operation::kind::restore, operation::phase::finishing);
    if (lock) (*lock)->title = "removal of restored data";
    // The restore must not go on to the swap if staging succeeds at this very moment.
    if (cancels) context.operations.request_abort(operation::kind::restore);
    const auto removed = co_await context.stager.remove();
    if (!removed) co_return removed.error();
    response.text = fmt::format("stopped the restored server and removed \"{}\"", place);
    co_return response;
}

task<restore_reply> inspect_backup(restore_context& context, const api::restore_request& request,
                                   const request_context& call) {
    const bool dry_run = request.dry_run.value_or(false);
    if (request.end) co_return co_await remove_staged(context, dry_run);
    if (!request.to) co_return co_await show_staged(context);
    const auto options = parse_options(request, call.by);
    if (!options) co_return options.error();
    if (dry_run) {
        const auto plan = co_await plan_dry_run(context, *options, call, false);
        if (!plan) co_return plan.error();
        co_return describe_inspect_plan(context.host, options->target, *plan);
    }
    announce(
        context, severity::notice,
        fmt::format("{} is restoring {} to a separate server", call.by, describe(options->target)));
    const auto staged = co_await stage_backup(context, *options, call);
    if (!staged) co_return staged.error();
    co_return co_await show_staged(context);
}

task<restore_reply> restore_in_place(restore_context& context, const api::restore_request& request,
                                     const request_context& call) {
    auto options = parse_options(request, call.by);
    if (!options) co_return options.error();
    if (!options->directory.empty())
        co_return error{errc::usage, "--directory can only be used with --inspect", "",
                        "An in-place restore must use the file system of the data directory."};
    options->in_place = true;
    const auto may = co_await in_place_restore::check_possible(context);
    if (!may) co_return may.error();
    if (request.dry_run.value_or(false)) {
        const auto plan = co_await plan_dry_run(context, *options, call, true);
        if (!plan) co_return plan.error();
        co_return describe_in_place_plan(context, options->target, *plan);
    }
    announce(context, severity::warning,
             fmt::format("{} is restoring the cluster to {}", call.by, describe(options->target)));
    const auto done = co_await in_place_restore::run(context, *options, call.progress);
    if (!done) co_return done.error();
    // Commits wait for the former synchronous standbys until these turn out to need a clone.
    if (const cluster_settings settings = context.cluster.state()->settings; !settings.strict)
        co_await await_commits(context,
                               platform::boot_now() + settings.degrade_delay + commit_limit);
    co_return describe_restored(context, *done);
}

task<restore_reply> finish_interrupted(restore_context& context, const create_context& creation,
                                       const request_context& call) {
    api::restore_response response{context.host.config.node.name,
                                   "there is no interrupted restore on this node"};
    if (context.cluster.state() == nullptr) {
        const auto created = co_await new_cluster_restore::finish(context, creation, call.progress);
        if (!created) co_return created.error();
        if (created->has_value()) response = describe_created(context.host, **created);
    } else {
        const auto text = co_await in_place_restore::finish(context, call.progress);
        if (!text) co_return text.error();
        if (text->has_value()) response.text = **text;
    }
    co_return response;
}

task<restore_reply> handle_restore(restore_context& context, const create_context& creation,
                                   api::restore_request request, request_context call) {
    if (context.server == nullptr && (request.inspect || request.finish))
        co_return error{errc::refused, "this node is a witness", "",
                        "Run the command on a data node."};
    if (request.inspect) co_return co_await inspect_backup(context, request, call);
    if (request.finish) co_return co_await finish_interrupted(context, creation, call);
    if (context.cluster.state() == nullptr)
        co_return error{errc::refused, "this host is not in a cluster", "",
                        "Use --new-cluster NAME to create one from the backup, or --inspect to "
                        "start a separate read-only server."};
    if (!context.cluster.leads())
        co_return co_await context.peers.forward_to_leader(request, call, in_place_limit);
    co_return co_await restore_in_place(context, request, call);
}

task<restore_reply> handle_restore_new(restore_context& context, const create_context& creation,
                                       api::restore_new_request request, request_context call) {
    const auto options = parse_options(request, call.by);
    if (!options) co_return options.error();
    if (!options->directory.empty())
        co_return error{errc::usage, "--directory can only be used with --inspect", "",
                        "A new cluster must use the file system of the data directory."};
    const auto may = co_await new_cluster_restore::check_possible(creation, request);
    if (!may) co_return may.error();
    if (request.dry_run.value_or(false)) {
        const auto plan = co_await plan_dry_run(context, *options, call, true);
        if (!plan) co_return plan.error();
        co_return describe_new_cluster_plan(context.host, options->target, *plan, request.name);
    }
    const auto staged = co_await context.stager.is_staged_at(options->target);
    if (!staged) co_return staged.error();
    if (!*staged) {
        const auto done = co_await stage_backup(context, *options, call);
        if (!done) co_return done.error();
    }
    const auto created =
        co_await new_cluster_restore::run(context, creation, request, call.progress);
    if (!created) co_return created.error();
    co_return describe_created(context.host, *created);
}

}  // namespace

void add_restore_commands(command_table& table, restore_context& context,
                          const create_context& creation) {
    table.add<api::restore_request>(handle_restore, std::ref(context), creation);
    table.add<api::restore_new_request>(handle_restore_new, std::ref(context), creation);
    table.add<api::archive_wal_request>(archive_current_wal, std::cref(context));
}

task<void> resume_restore_at_start(restore_context& context) {
    const cluster_service& cluster = context.cluster;
    const auto known = [&] { return cluster.state() != nullptr || context.host.stopped(); };
    co_await context.cluster.changes.until(known, platform::boot_now() + lead_again_limit);
    // The leftovers of an undone upgrade hold the lock for a moment after the start.
    const auto unlocked = [&context] {
        const active_operation* const upgrade = context.operations.find(operation::kind::upgrade);
        return upgrade == nullptr || upgrade->at != operation::phase::preparing ||
               context.host.stopped();
    };
    co_await context.cluster.changes.until(unlocked, platform::boot_now() + lead_again_limit);
    // An operator may have been faster.
    if (context.host.stopped() || context.operations.find(operation::kind::restore) != nullptr)
        co_return;
    const auto found = co_await context.stager.read_journal();
    if (!found && cluster.state() != nullptr)
        context.events.log.warning(
            fmt::format("could not check for an interrupted restore: {}", found.error().message));
    if (!found || !found->has_value()) co_return;
    const restore_journal& journal = **found;
    if (cluster.state() == nullptr) {
        if (!journal.cluster.empty())
            announce(context, severity::warning,
                     fmt::format("the restore of new cluster \"{}\" was interrupted; run \"replctl "
                                 "cluster restore --finish\" to complete it",
                                 journal.cluster));
        co_return;
    }
    if (is_midway(journal.at) && cluster.state()->paused &&
        !is_paused_for(journal, *cluster.state())) {
        announce(context, severity::notice,
                 "an interrupted restore is waiting because the cluster is paused for another "
                 "reason; run \"replctl cluster restore --finish\" to complete it");
        co_return;
    }
    const net::progress_sink nobody;
    const auto done = co_await in_place_restore::finish(context, nobody);
    if (!done)
        announce(context, severity::error,
                 fmt::format("could not complete an interrupted restore: {}. {} Run \"replctl "
                             "cluster restore --finish\" to try again.",
                             done.error().message, done.error().detail));
    else if (done->has_value())
        announce(context, severity::notice, **done);
}

task<bool> restore_needs_pause(restore_stager& stager, nonce work) {
    const auto journal = co_await stager.read_journal();
    co_return !journal || (journal->has_value() && needs_its_pause(**journal, work));
}

}  // namespace repld
