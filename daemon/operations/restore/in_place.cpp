#include "operations/restore/in_place.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/delay.hpp"
#include "node/limits.hpp"
#include "operations/pause.hpp"
#include "operations/paused_server.hpp"
#include "operations/refusal.hpp"
#include "operations/restore/standbys.hpp"
#include "operations/restore/swap_preparation.hpp"
#include "platform/host.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld {

using operation::phase;

const step_table<in_place_restore>& in_place_restore::steps() {
    using self = in_place_restore;
    static const step_table<self> table{
        .forward = {{"stage", phase::preparing, &self::stage},
                    {"check", phase::preparing, &self::check_startable},
                    {"plan", phase::preparing, &self::plan},
                    {"stop staging server", phase::preparing, &self::stop_staging},
                    {"pause", phase::replacing, &self::pause},
                    {"copy WAL", phase::replacing, &self::copy_wal},
                    {"checkpoint", phase::replacing, &self::checkpoint},
                    // So that a later restore can follow the old timeline to its end.
                    {"archive WAL", phase::replacing, &self::archive_wal},
                    {"stop primary", phase::replacing, &self::stop_primary},
                    {"swap", phase::replacing, &self::swap_data},
                    {"start primary", phase::serving, &self::start_primary},
                    {"resume", phase::serving, &self::resume},
                    {"re-clone standbys", phase::finishing, &self::reclone}},
        .undo = {{"swap back", phase::replacing, &self::swap_back},
                 {"restart primary", phase::replacing, &self::restart_old},
                 {"resume", phase::replacing, &self::resume},
                 {"release staged data", phase::preparing, &self::release_staged}}};
    return table;
}

namespace {

constexpr duration own_checkpoint_limit = std::chrono::minutes(10);
constexpr duration cancel_staging_limit = std::chrono::seconds(10);
constexpr duration wal_statement_limit = std::chrono::seconds(5);
constexpr duration wal_archived_limit = std::chrono::seconds(60);
constexpr duration wal_poll_interval = std::chrono::milliseconds(100);
constexpr duration history_limit = std::chrono::seconds(5);
constexpr const char* finish_hint =
    R"(Fix the problem and run "replctl cluster restore --finish" on this node.)";

task<finish_right> ask_right_to_finish(const node_services& node, phase at) {
    finish_view v;
    v.at = at;
    if (at == phase::finishing) co_return right_to_finish(v);
    cluster_service& cluster = node.cluster;
    const auto leads = [&cluster] {
        return cluster.leads() ||
               (cluster.state()->paused && cluster.state()->leader == cluster.id());
    };
    v.leads = co_await cluster.changes.until(leads, platform::boot_now() + lead_again_limit);
    if (v.leads) {
        const auto may = co_await may_start_own(node);
        v.confirmed = may.has_value();
    }
    v.another_leads = another_leads(cluster);
    co_return right_to_finish(v);
}

task<void> cancel_staging(restore_stager& stager) {
    static_cast<void>(co_await stager.cancel(cancel_staging_limit));  // abort reports a timeout
}

}  // namespace

// Recovery to a time needs a commit after it, and the archive has whole segments only.
task<result<api::archive_wal_response>> archive_current_wal(const node_services& node) {
    if (node.server == nullptr || node.server->last().core.state != server_state::primary)
        co_return error{errc::refused, "PostgreSQL is not running as the primary on this node"};
    postgres::local_server& server = node.server->instance();
    const auto commit = co_await server.query_value(
        "SELECT pg_catalog.pg_current_wal_insert_lsn()::text FROM pg_catalog.pg_current_xact_id()",
        wal_statement_limit);
    if (!commit) co_return commit.error();
    // From version 17 on, a position at a boundary is named after the next segment.
    const bool names_next = node.server->last().server_version >= 170000;
    const std::string switch_wal =
        fmt::format("SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_switch_wal(){})",
                    names_next ? " - 1" : "");
    const auto segment = co_await server.query_value(switch_wal, wal_statement_limit);
    if (!segment) co_return segment.error();
    const std::string count_ready = fmt::format(
        "SELECT count(*)::text FROM pg_catalog.pg_ls_archive_statusdir() WHERE name = '{}.ready'",
        *segment);
    const boot_time deadline = platform::boot_now() + wal_archived_limit;
    for (;;) {
        const auto waiting = co_await server.query_value(count_ready, wal_statement_limit);
        if (!waiting) co_return waiting.error();
        if (*waiting == "0") break;
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out,
                            fmt::format("WAL segment {} has not been archived yet", *segment), "",
                            "Check the primary's PostgreSQL log for archive_command failures."};
        co_await async::delay(wal_poll_interval);
    }
    const bool complete = co_await node.server->complete_archive(history_limit);
    if (!complete) node.events.log.warning("timeline history files are missing from the archive");
    co_return api::archive_wal_response{*segment, *commit};
}

in_place_restore::in_place_restore(restore_context& context, net::progress_sink progress)
    : context_(context),
      stager_(context.stager),
      progress_(context.host.loop.get_executor(), std::move(progress)) {}

task<result<void>> in_place_restore::check_possible(restore_context& context) {
    if (context.cluster.state()->paused)
        co_return error{errc::refused, "the cluster is paused", "",
                        "Run \"replctl cluster resume\" first."};
    if (context.operations.find(operation::kind::upgrade) != nullptr ||
        context.operations.find(operation::kind::restart) != nullptr)
        co_return context.operations.check(operation::kind::restore);
    if (context.cluster.state()->switchover)
        co_return error{errc::refused, "a switchover is in progress", "",
                        "Try again when it has finished."};
    const auto plan = [own = context.host.config.postgres->data_directory] {
        return plan_swap(own);
    };
    const auto planned = co_await context.stager.on_disk(plan);
    if (!planned) co_return planned.error();
    co_return result<void>();
}

task<result<restore_journal>> in_place_restore::run(restore_context& context,
                                                    restore_options options,
                                                    net::progress_sink progress) {
    if (auto idle = context.stager.check_idle(); !idle) co_return idle.error();
    const auto lock = context.operations.acquire(operation::kind::restore);
    if (!lock) co_return lock.error();
    in_place_restore restore(context, std::move(progress));
    restore.options_ = std::move(options);
    restore.planned_.work = platform::random_nonce();
    active_operation& status = **lock;
    status.title = fmt::format("restore to {}", describe(restore.options_.target));
    status.by = restore.options_.by;
    status.pause = restore.planned_.work;
    status.interrupt = [&stager = context.stager] { return cancel_staging(stager); };
    restore.progress_.copy_to(status.progress);
    const operation_result ended = co_await run_operation(restore, status);
    if (ended.end == operation::outcome::done) co_return restore.journal_;
    if (status.abort_requested && !restore.staging_stopped_)
        co_return error{errc::failed_undone, "the restore was cancelled"};
    co_return restore.describe_failure(ended);
}

error in_place_restore::describe_failure(const operation_result& ended) const {
    error why = ended.cause.value();
    if (!replacing_recorded_) {
        // Without the journal the staged data may be removed, so nobody is sent there.
        if (staging_stopped_ && !ended.undo_error && why.hint.empty())
            why.hint = "The restored data was kept; see \"replctl cluster restore --inspect\".";
        return why;
    }
    if (ended.end == operation::outcome::incomplete && !ended.undo_error)
        return {errc::needs_person,
                "the restored data is in place, but the cluster is not running on it yet",
                fmt::format("{}. {}", why.message, why.detail), finish_hint};
    why.detail = one_line(why);
    why.message = "could not restore the cluster";
    why.code = ended.undo_error ? errc::needs_person : errc::failed_undone;
    if (ended.undo_error) {
        why.detail += fmt::format(" Could not put the old data back: {}. {}",
                                  ended.undo_error->message, ended.undo_error->detail);
        why.hint = finish_hint;
        return why;
    }
    why.hint = "The cluster continues with its previous data.";
    if (journal_.inspected || keep_staged_)
        why.hint += " The restored data was kept; see \"replctl cluster restore --inspect\".";
    return why;
}

task<result<void>> in_place_restore::record(phase at) {
    if (at == phase::preparing) co_return result<void>();  // the stager writes that one
    if (at == phase::replacing) {
        journal_ = planned_;
        journal_.newest = context_.cluster.state()->last_timeline();
    }
    journal_.at = at;
    const auto written = co_await stager_.write_journal(journal_);
    if (written) replacing_recorded_ = true;
    co_return written;
}

task<result<void>> in_place_restore::withdraw(phase at) {
    // A refusal before the pause leaves the staged data to the operator.
    if (at == phase::preparing) journal_.inspected = true;
    restore_journal earlier = at == phase::preparing ? staged_ : journal_;
    earlier.at = at;
    const auto written = co_await stager_.force_journal(earlier);
    if (written) journal_ = earlier;
    co_return written;
}

// Steps

task<result<void>> in_place_restore::stage() {
    const auto staged = co_await stager_.is_staged_at(options_.target);
    if (!staged) co_return staged.error();
    if (!*staged) {
        const auto done = co_await stager_.stage(options_, progress_);
        if (!done) co_return done;
    }
    const auto found = co_await stager_.read_journal();
    if (!found) co_return found.error();
    if (!found->has_value() || !(*found)->ready)
        co_return error{errc::refused, "there is no restored data on this node"};
    journal_ = **found;
    journal_.at = phase::preparing;
    journal_.inspected = *staged;
    staged_ = journal_;
    staged_.inspected = true;
    // Staging may have taken hours.
    co_return co_await check_possible(context_);
}

// The restored data has to start with the primary's settings, and to let the standbys in.
task<result<void>> in_place_restore::check_startable() {
    const auto setting = co_await context_.server->instance().query_value(
        "SELECT pg_catalog.current_setting('max_prepared_transactions')", look_limit);
    if (!setting) co_return setting.error();
    const auto own = postgres::conninfo::parse(context_.host.config.postgres->conninfo);
    const std::string role = own ? own->get("user").value_or("repld") : "repld";
    const std::string address = stager_.server_of(journal_).conninfo();
    const auto link = co_await postgres::connection::open(address, look_limit);
    if (!link) co_return link.error();
    const std::string query = fmt::format(
        "SELECT (SELECT count(*) FROM pg_catalog.pg_prepared_xacts) AS prepared,"
        " (SELECT count(*) FROM pg_catalog.pg_roles WHERE rolname = {}) AS roles",
        postgres::quote_literal(role));
    const auto found = co_await (*link)->query_simple(query, look_limit);
    if (!found) co_return found.error();
    const std::string prepared = found->text(0, "prepared");
    if (std::stol(prepared) > std::stol(*setting))
        co_return error{
            errc::refused, "PostgreSQL would not start with the restored data",
            fmt::format("It has {} prepared transactions, and max_prepared_transactions is {}.",
                        prepared, *setting),
            "Commit or roll them back on the restored server (replctl cluster restore --inspect), "
            "then repeat this command."};
    if (found->text(0, "roles") == "0")
        co_return error{
            errc::refused, fmt::format("role \"{}\" does not exist in the restored data", role),
            "No standby could connect to it.",
            "Create the role with LOGIN REPLICATION and its current password on the restored "
            "server (replctl cluster restore --inspect), then repeat this command."};
    co_return result<void>();
}

task<result<void>> in_place_restore::plan() {
    // Before anything is stopped: a failing archive would lose the old history.
    const auto archived = co_await archive_wal();
    if (!archived) co_return archived;
    const auto highest = co_await stager_.highest_timeline();
    if (!highest) co_return highest.error();
    if (*highest >= journal_.timeline)
        co_return error{
            errc::refused, "another node was promoted after this data was restored",
            fmt::format(
                "The restored data is on timeline {}, but the cluster has reached timeline {}.",
                journal_.timeline, *highest),
            "Run \"replctl cluster restore --inspect --end\" and restore again."};
    const auto choose = [x = stager_.swap_of(journal_)] {
        return plan_swap(x.live, x.staged, x.linked);
    };
    const auto swap = co_await stager_.on_disk(choose, look_limit);
    if (!swap) co_return swap.error();
    const nonce work = planned_.work;
    planned_ = journal_;
    planned_.work = work;
    planned_.old_data = swap->old;
    planned_.linked = swap->linked;
    planned_.pause =
        fmt::format("restore to {}; if it is stuck, run replctl cluster restore --finish on {}",
                    describe(journal_.target), context_.host.config.node.name);
    co_return result<void>();
}

task<result<void>> in_place_restore::stop_staging() {
    progress_.at("stop", "stopping the restored server");
    staging_stopped_ = true;
    const auto done = co_await stager_.stop_server(journal_);
    if (!done) co_return done;
    const datadir_swap x = stager_.swap_of(planned_);
    const std::filesystem::path programs = context_.server->instance().settings().bin_directory;
    const auto control = co_await postgres::read_control_data(programs, x.staged, look_limit);
    if (!control) co_return control.error();
    stopped_ = *control;
    // PostgreSQL takes the first number without a history file, and the cluster would refuse it.
    if (stopped_.timeline < journal_.timeline)
        co_return error{errc::refused,
                        fmt::format("the restored data is on timeline {}, not on {}",
                                    stopped_.timeline, journal_.timeline),
                        fmt::format("The archive lacks {}, so PostgreSQL reused that number.",
                                    postgres::history_name(stopped_.timeline)),
                        "Archive that file from the primary's pg_wal, run \"replctl cluster "
                        "restore --inspect --end\", and restore again."};
    const auto check = [x, stopped = stopped_] { return check_wal(x, stopped); };
    co_return co_await stager_.on_disk(check);
}

task<result<void>> in_place_restore::pause() {
    if (context_.cluster.state()->paused)
        co_return error{errc::refused, "the cluster was paused in the meantime", "",
                        "Run \"replctl cluster resume\" first."};
    pause_note why{journal_.by, journal_.pause, {}, journal_.work};
    std::function<bool()> wanted = [this] {
        return !context_.operations.find(operation::kind::restore)->abort_requested;
    };
    co_return co_await pause_for_work(context_, std::move(why), std::move(wanted));
}

task<result<void>> in_place_restore::copy_wal() {
    return stager_.on_disk(
        [x = stager_.swap_of(journal_), stopped = stopped_] { return carry_wal(x, stopped); });
}

task<result<void>> in_place_restore::checkpoint() {
    progress_.at("stop", "running a checkpoint and stopping the primary");
    const auto done = co_await context_.server->instance().checkpoint(own_checkpoint_limit);
    keep_staged_ = !done && done.error().code == errc::timed_out;
    co_return done;
}

task<result<void>> in_place_restore::archive_wal() {
    const auto archived = co_await archive_current_wal(context_);
    keep_staged_ = !archived && archived.error().code == errc::timed_out;
    co_return as_refusal(archived);
}

task<result<void>> in_place_restore::stop_primary() {
    return stop_own(context_);
}

task<result<void>> in_place_restore::swap_data() {
    progress_.at("replace", "replacing the data directory with the restored data");
    const takeover now{context_.cluster.state()->last_timeline(),
                       platform::realtime_since_epoch() / std::chrono::microseconds(1)};
    return stager_.on_disk([x = stager_.swap_of(journal_), stopped = stopped_, now] {
        auto done = record_takeover(x.staged, stopped.timeline, now);
        if (done) done = adopt_configuration(x, stopped);
        return done ? postgres::install(x) : done;
    });
}

task<result<void>> in_place_restore::start_primary() {
    return start_own_as_primary(context_);
}

// Leaves a pause alone that an operator has requested meanwhile.
task<result<void>> in_place_restore::resume() {
    if (!is_paused_for(journal_, *context_.cluster.state())) co_return result<void>();
    // A daemon that started during the pause leads again once it has seen its primary.
    const auto leads = [this] { return context_.cluster.leads() || context_.host.stopped(); };
    const boot_time deadline = platform::boot_now() + lead_again_limit;
    const bool led = co_await context_.cluster.changes.until(leads, deadline);
    if (!led)
        co_return error{errc::timed_out, "this node has not regained the primary role", "",
                        "See \"replctl cluster show\"."};
    if (!is_paused_for(journal_, *context_.cluster.state())) co_return result<void>();
    const auto resumed = co_await resume_as_leader(context_, journal_.by);
    co_return as_refusal(resumed);
}

// In the background, and without the lock: a standby may be away for days.
task<result<void>> in_place_restore::reclone() {
    context_.host.spawn(reclone_standbys(context_, journal_.by));
    co_return result<void>();
}

// Undo steps

task<result<bool>> in_place_restore::check_on_disk(bool (*test)(const datadir_swap&)) {
    return stager_.on_disk([x = stager_.swap_of(journal_), test] { return result<bool>(test(x)); });
}

task<result<void>> in_place_restore::swap_back() {
    const auto begun = co_await check_on_disk(postgres::swap_has_begun);
    if (!begun) co_return begun.error();
    // Otherwise the restore never got its pause, and a stopped server is an operator's doing.
    primary_affected_ = *begun || is_paused_for(journal_, *context_.cluster.state());
    if (!*begun) co_return result<void>();
    const auto stopped = co_await stop_own(context_);
    if (!stopped) co_return stopped;
    const auto back = [x = stager_.swap_of(journal_)] { return postgres::roll_back(x); };
    co_return co_await stager_.on_disk(back);
}

task<void> in_place_restore::take_wal_back() {
    const auto back = [x = stager_.swap_of(journal_)] { return return_wal(x); };
    const auto done = co_await stager_.on_disk(back);
    if (!done)
        context_.events.log.warning(
            fmt::format("could not remove the restored WAL: {}", done.error().message));
}

// The restored data and its WAL may have filled a disk that the old server needs.
task<result<void>> in_place_restore::restart_old() {
    if (!primary_affected_) co_return result<void>();
    co_await take_wal_back();
    auto done = co_await start_primary();
    if (done || done.error().code == errc::needs_person) co_return done;
    const auto freed = co_await stager_.free_space(journal_);
    if (freed) {
        keep_staged_ = false;
        done = co_await start_primary();
    }
    if (done || !journal_.inspected) co_return done;
    error why = done.error();
    why.detail += fmt::format(
        " If a disk is full, free some space. The restored data in \"{}\" was kept because it may "
        "have been modified during inspection.",
        journal_.place.string());
    co_return why;
}

task<result<void>> in_place_restore::release_staged() {
    if (journal_.at != phase::preparing) co_return co_await give_up();
    if (!staging_stopped_) co_return result<void>();
    const auto written = co_await stager_.force_journal(staged_);
    if (written) static_cast<void>(co_await stager_.restart_server(staged_));
    co_return written;
}

// Removes the restored data, or serves it again if an operator may have written or will retry.
// Precondition: the cluster's server does not run on it, and never will.
task<result<void>> in_place_restore::give_up() {
    const auto begun = co_await check_on_disk(postgres::swap_has_begun);
    if (!begun) co_return begun.error();
    restore_journal released = journal_;
    const auto running = co_await stager_.observe(released);
    if (!running && running.error().code != errc::refused) co_return running.error();
    if (running || keep_staged_) released.inspected = true;
    released.at = phase::preparing;
    const auto written = co_await stager_.force_journal(released);
    if (!written) co_return written;
    if (!released.inspected) co_return co_await stager_.remove();
    if (running || *begun) co_return result<void>();
    co_await take_wal_back();
    const auto started = co_await stager_.restart_server(released);
    if (!started)
        context_.events.log.warning(
            fmt::format("could not start a server on the restored data in \"{}\": {} {}",
                        released.place.string(), started.error().message, started.error().detail));
    co_return result<void>();
}

// After an interruption

task<result<std::optional<std::string>>> in_place_restore::finish(restore_context& context,
                                                                  net::progress_sink progress) {
    const auto found = co_await context.stager.read_journal();
    if (!found) co_return found.error();
    if (!found->has_value() || (*found)->at == phase::preparing)
        co_return std::optional<std::string>();
    const auto lock = context.operations.acquire(operation::kind::restore, (*found)->at);
    if (!lock) co_return lock.error();
    in_place_restore restore(context, std::move(progress));
    restore.journal_ = **found;
    const auto outcome = co_await restore.continue_interrupted(**lock);
    if (outcome) co_return std::optional(*outcome);
    (*lock)->failure = outcome.error();  // for an abort that is waiting
    co_return outcome.error();
}

task<result<std::string>> in_place_restore::continue_interrupted(active_operation& status) {
    const phase recorded = journal_.at;
    const std::string target = describe(journal_.target);
    status.title = fmt::format("restore to {}", target);
    status.by = journal_.by;
    progress_.at("finish", "completing an interrupted restore");
    const finish_right right = co_await ask_right_to_finish(context_, recorded);
    if (right == finish_right::nobody_leads)
        co_return error{errc::refused, "this node is no longer the primary",
                        "No other primary is known.", "See \"replctl cluster show\"."};
    const bool overtaken = right == finish_right::granted && is_midway(recorded) &&
                           is_overtaken(journal_, *context_.cluster.state());
    if (right == finish_right::another_leads || overtaken) co_return co_await abandon(overtaken);
    // A late write may have recorded `serving` after the swap was rolled back.
    const auto staged = co_await check_on_disk(postgres::is_staged);
    if (!staged) co_return staged.error();
    facts_.new_data_unused = *staged;
    const operation_result ended = co_await resume_operation(*this, status, recorded);
    if (ended.undo_error) co_return *ended.undo_error;
    if (ended.cause) co_return *ended.cause;
    if (ended.end == operation::outcome::undone)
        co_return fmt::format(
            "undid the restore to {}; the cluster is running on its previous data", target);
    if (recorded == phase::serving) co_return fmt::format("restored the cluster to {}", target);
    if (journal_.cluster.empty())
        co_return std::string("re-cloning the standbys from the restored data");
    co_return fmt::format("removed the files left by the restore of cluster \"{}\"",
                          journal_.cluster);
}

// Another node was elected before the pause or by force, so neither the old nor the restored data
// may serve. `overtaken`: this node has been elected again since, with newer data.
task<result<std::string>> in_place_restore::abandon(bool overtaken) {
    const auto begun = co_await check_on_disk(postgres::swap_has_begun);
    if (!begun) co_return begun.error();
    const std::string old_data = journal_.old_data.string();
    if (*begun && !overtaken)
        co_return error{
            errc::refused, "this node is no longer the primary",
            fmt::format(
                "Another node was promoted during the restore. The previous data is in \"{}\".",
                old_data),
            "Run \"replctl cluster restore --inspect --end\" to discard the restore."};
    const auto done = co_await give_up();
    if (!done) co_return done.error();
    std::string text = fmt::format(
        "abandoned the restore to {}: {}", describe(journal_.target),
        overtaken ? "a failover has happened since" : "another node is now the primary");
    if (*begun) text += fmt::format("; the previous data is in \"{}\"", old_data);
    co_return text;
}

}  // namespace repld
