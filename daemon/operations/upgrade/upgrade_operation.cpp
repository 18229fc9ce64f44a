#include "operations/upgrade/upgrade_operation.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "async/delay.hpp"
#include "core/assert.hpp"
#include "features/poolers/pooler_coordinator.hpp"
#include "node/commit_waits.hpp"
#include "node/limits.hpp"
#include "operations/paused_server.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/program_conninfo.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/upgrade/seeded_copy.hpp"
#include "postgres/upgrade/single_user.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_logs.hpp"
#include "process/runner.hpp"

namespace repld {

using operation::phase;

const step_table<upgrade_operation>& upgrade_operation::steps() {
    using op = upgrade_operation;
    static const step_table<op> table{
        .forward =
            {
                {"plan", phase::preparing, &op::plan},
                {"create new data", phase::preparing, &op::create_new_data},
                {"check column options", phase::preparing, &op::check_column_options},
                {"pg_upgrade --check", phase::preparing, &op::run_checks},
                {"review", phase::preparing, &op::review},
                {"checkpoint", phase::preparing, &op::checkpoint},
                {"pause cluster", phase::preparing, &op::pause},
                {"hold clients", phase::preparing, &op::hold_clients},
                {"find subscriptions", phase::preparing, &op::find_subscriptions},

                {"stop old server", phase::replacing, &op::stop_old_server},
                {"set old data aside", phase::replacing, &op::set_old_data_aside},
                {"find end of old WAL", phase::replacing, &op::find_old_wal_end},
                {"save subscriptions", phase::replacing, &op::save_subscriptions},
                {"pg_upgrade", phase::replacing, &op::run_pg_upgrade},
                {"restore subscriptions", phase::replacing, &op::restore_subscriptions},
                {"finalize new data", phase::replacing, &op::finalize_new_data},
                {"write standby seed", phase::replacing, &op::write_standby_seed},

                {"kill orphans", phase::serving, &op::kill_orphans},
                {"register new data", phase::serving, &op::register_new_data},
                {"install new data", phase::serving, &op::install_new_data},
                {"start new server", phase::serving, &op::start_new_server},
                {"register after start", phase::serving, &op::register_after_start},
                {"resume cluster", phase::serving, &op::resume_cluster},

                {"analyze", phase::finishing, &op::analyze},
                {"remove journal", phase::finishing, &op::remove_journal},
            },
        .undo = {
            {"kill programs", phase::preparing, &op::kill_programs},
            {"return old data", phase::replacing, &op::return_old_data},
            {"keep logs", phase::replacing, &op::keep_logs},
            {"discard new data", phase::preparing, &op::discard_new_data},
            {"start old server", phase::replacing, &op::start_old_server},
            {"resume cluster", phase::preparing, &op::resume_after_undo},
            {"close journal", phase::preparing, &op::close_journal},
        }};
    return table;
}

namespace {

constexpr duration small_files_limit = std::chrono::minutes(5);
constexpr duration initdb_limit = std::chrono::minutes(5);
constexpr duration first_checkpoint_limit = std::chrono::minutes(10);
constexpr duration short_query_limit = std::chrono::seconds(10);
constexpr duration stop_old_limit = std::chrono::minutes(2);
constexpr duration pg_upgrade_limit = std::chrono::hours(6);
constexpr duration first_slots_limit = std::chrono::seconds(60);
// Nobody can write meanwhile.
constexpr duration seed_limit = std::chrono::seconds(10);
constexpr duration seed_hang_limit = seed_limit + std::chrono::seconds(5);
// If the majority is away for longer, the new server stays in service and the cluster paused.
constexpr duration agree_limit = std::chrono::minutes(5);
constexpr duration agree_interval = std::chrono::milliseconds(200);
constexpr duration kill_limit = std::chrono::seconds(30);
constexpr duration kill_interval = std::chrono::milliseconds(20);
constexpr duration analyze_limit = std::chrono::hours(24);
constexpr unsigned analyze_jobs_max = 4;

// ANALYZE of a root covers all levels below it. pg_upgrade 18 keeps all but extended statistics.
constexpr const char* unanalyzed_roots_sql = R"(
SELECT DISTINCT pg_partition_root(c.oid)::text AS name FROM pg_class c
WHERE relkind = 'p' AND relpersistence <> 't'
  AND (NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = c.oid)
    OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = c.oid)))";

// Neither vacuumdb nor autovacuum analyzes them. Tries all, then returns the last error.
task<result<void>> analyze_partitioned_tables(std::string conninfo) {
    auto session = co_await postgres::connection::open(std::move(conninfo), short_query_limit);
    if (!session) co_return session.error();
    const auto tables = co_await (*session)->query_simple(unanalyzed_roots_sql, analyze_limit);
    if (!tables) co_return tables.error();
    result<void> outcome;
    for (std::size_t row = 0; row < tables->size(); ++row) {
        const auto done = co_await (*session)->query_simple("ANALYZE " + tables->text(row, "name"),
                                                            analyze_limit);
        if (!done) outcome = done.error();
    }
    co_return outcome;
}
constexpr int statistics_kept_from_version = 18;
// For drop_new_data(). Until pg_upgrade has run, directories of the new version in a tablespace
// belong to somebody else's server.
constexpr int spare_tablespaces = 0;
constexpr const char* restart_hint =
    "Fix the problem and restart repld on this host; the operation will resume.";

// Gives the new server the configuration of the old one. Blocks on the disk.
result<void> copy_old_configuration(const upgrade_journal& journal,
                                    const std::vector<postgres::unknown_setting>& omitted) {
    const new_home& home = journal.home;
    auto done = postgres::carry_configuration(home.before.data, journal.staged);
    if (!done || !home.is_another()) return done;
    const auto names = postgres::texts_of_move(home.before, home.now, journal.from, journal.to);
    done = postgres::rename_in_data(journal.staged, names);
    if (done && journal.owns_configuration) done = postgres::drop_configuration(home.now);
    return done ? postgres::copy_configuration(home.before, home.now, names, omitted) : done;
}

std::vector<std::string> standby_slots(const cluster_service& cluster) {
    std::vector<std::string> names;
    for (const member& m : cluster.state()->members)
        if (m.role == node_role::data && m.id != cluster.id())
            names.push_back(postgres::slot_name(m.id));
    return names;
}

duration wall_clock_offset() {
    return platform::realtime_since_epoch() - platform::boot_now().time_since_epoch();
}

}  // namespace

upgrade_operation::upgrade_operation(const upgrade_context& context, active_operation& status,
                                     upgrade_journal journal)
    : node_(context),
      server_(*context.server),
      status_(status),
      journal_(std::move(journal)),
      file_(upgrade_journal_file(context.host.config, disk())) {
    status_.title = journal_.title();
    status_.pause = journal_.pause;
    status_.at = journal_.phase;
    status_.interrupt = [this] { return interrupt(); };
    status_.owns_server = journal_.phase == phase::replacing || journal_.phase == phase::serving;
    if (journal_.phase != phase::preparing) node_.new_programs = journal_.programs.string();
}

task<result<upgrade_summary>> upgrade_operation::run(upgrade_options options) {
    options_ = std::move(options);
    const operation_result ended = co_await run_operation(*this, status_);
    if (ended.end == operation::outcome::done) co_return summary_;
    REPLD_ASSERT(ended.cause.has_value());
    const error& why = *ended.cause;
    if (!committed_) co_return why;
    if (ended.end == operation::outcome::undone)
        co_return error{errc::failed_undone, fmt::format("the upgrade was undone: {}", why.message),
                        why.detail,
                        why.hint.empty() ? "The old version is running as before." : why.hint};
    report_failure(ended);
    const error& last = ended.undo_error ? *ended.undo_error : why;
    if (ended.end == operation::outcome::incomplete)
        co_return error{errc::needs_person,
                        fmt::format("the upgrade is not complete: {}", last.message),
                        fmt::format("{} The upgrade is past the point of no return.", last.detail),
                        restart_hint};
    co_return error{
        errc::needs_person, "the upgrade failed and could not be undone",
        fmt::format("{}. {} The undo then failed: {}", why.message, why.detail, to_string(last)),
        restart_hint};
}

task<void> upgrade_operation::resume() {
    committed_ = resumed_ = true;
    analysis_begun_ = journal_.phase == phase::finishing;
    const operation_result ended = co_await resume_operation(*this, status_, journal_.phase);
    if (status_.failure) report_failure(ended);
}

task<void> upgrade_operation::remove_leftovers() {
    REPLD_ASSERT(journal_.phase == phase::preparing);
    co_await resume_operation(*this, status_, phase::preparing);
}

// The journal stays on disk, and the next daemon continues from it.
void upgrade_operation::report_failure(const operation_result& ended) {
    const error& why = ended.undo_error ? *ended.undo_error : ended.cause.value();
    const std::string text = fmt::format("the {} needs your intervention", journal_.title());
    node_.events.record(
        {severity::error, "upgrade_failed", fmt::format("{}: {}", text, to_string(why)), {}});
    node_.events.health.set("failed upgrade", {{fmt::format("{}: {}", text, why.message),
                                                restart_hint, cause_id::upgrade}});
}

// Kills pg_upgrade at once. The step then fails, and the runner undoes the upgrade.
task<void> upgrade_operation::interrupt() {
    if (journal_.staged.empty()) co_return;
    static_cast<void>(co_await node_.host.disk.run(
        async::job(postgres::kill_processes_in, journal_.staged), kill_limit));
}

task<result<void>> upgrade_operation::record(phase at) {
    if (journal_.staged.empty()) co_return result<void>();  // plan() writes the first journal
    const phase before = std::exchange(journal_.phase, at);
    const auto written = co_await save();
    // Either phase may be on disk now, and a later save() must not write the earlier one.
    if (!written) journal_.phase = std::max(before, at);
    co_return written;
}

task<result<void>> upgrade_operation::save() {
    return file_.write(journal_, small_files_limit);
}

task<result<void>> upgrade_operation::on_disk(std::function<result<void>()> job) {
    return server_.instance().on_disk(std::move(job), small_files_limit);
}

postgres::disk_runner upgrade_operation::disk() const {
    return [&server = server_](std::function<result<void>()> job, duration limit) {
        return server.instance().on_disk(std::move(job), limit);
    };
}

postgres::server_home upgrade_operation::staged_home() const {
    return {journal_.staged, journal_.home.now.configuration};
}

postgres::upgrade_request upgrade_operation::request_for(const char* log_name) const {
    postgres::upgrade_request request;
    request.old_programs = server_.instance().settings().bin_directory;
    request.new_programs = journal_.programs;
    request.old = journal_.home.before;
    request.fresh = staged_home();
    request.sockets = node_.host.config.paths.run;
    request.owner = properties_.owner;
    request.limit = pg_upgrade_limit;
    request.old_version = journal_.from;
    request.disk = disk();
    request.logs = upgrade_logs(node_.host, log_name);
    return request;
}

postgres::private_server upgrade_operation::private_server(std::filesystem::path programs,
                                                           postgres::server_home home) const {
    return {std::move(programs), std::move(home), node_.host.config.paths.run,
            properties_.owner,   journal_.staged, disk(),
            journal_.from};
}

// Those that a copy of the old configuration directory must not contain.
task<result<upgrade_operation::settings>> upgrade_operation::settings_to_omit() {
    if (!journal_.owns_configuration) co_return settings();
    co_return co_await postgres::find_unknown_settings(journal_.programs, journal_.home.before,
                                                       initdb_limit);
}

void upgrade_operation::warn_of_omitted(const std::string& setting) const {
    node_.events.log.warning(fmt::format(
        "omitting setting {}, which PostgreSQL {} does not recognize", setting, journal_.to));
}

void upgrade_operation::warn_of_clones(const error& why) const {
    node_.events.log.warning(fmt::format(
        "the standbys will be re-cloned instead of reusing their files: {}", to_string(why)));
}

// --- preparing: the old server runs -------------------------------------------------------------

task<result<void>> upgrade_operation::plan() {
    status_.progress = "creating the new data directory";
    const auto home = co_await find_home(node_.host, journal_.to);
    if (!home) co_return home.error();
    journal_.home = *home;
    std::function<result<upgrade_journal>()> job =
        [journal = journal_]() mutable -> result<upgrade_journal> {
        const new_home& planned = journal.home;
        auto wal = postgres::plan_upgrade_wal(planned.before.data);
        if (!wal) return wal.error();
        journal.wal = std::move(*wal);
        journal.staged = postgres::upgrade_place(planned.before.data);
        // A configuration that already exists is the operator's.
        std::error_code failed;
        journal.owns_configuration =
            planned.now.configuration != planned.before.configuration &&
            std::filesystem::symlink_status(planned.now.configuration, failed).type() ==
                std::filesystem::file_type::not_found;
        return journal;
    };
    const auto planned = co_await node_.host.disk.run(std::move(job), small_files_limit);
    if (!planned) co_return planned.error();
    journal_ = *planned;
    co_return co_await save();
}

task<result<void>> upgrade_operation::create_new_data() {
    auto old = co_await postgres::ask_properties(node_.host.conninfo.own_session(), look_limit);
    if (!old) co_return old.error();
    properties_ = std::move(*old);
    auto done = co_await on_disk(async::job(postgres::drop_new_data, journal_.home.before.data,
                                            journal_.staged, spare_tablespaces));
    if (!done) co_return done;
    const std::filesystem::path wal = journal_.wal ? journal_.wal->staged : std::filesystem::path();
    auto arguments = postgres::initdb_arguments(properties_, journal_.staged, wal, journal_.to);
    done = co_await postgres::make_new_data(journal_.programs, std::move(arguments), initdb_limit);
    if (!done) co_return done;
    const auto omitted = co_await settings_to_omit();
    if (!omitted) co_return omitted.error();
    done = co_await on_disk(async::job(copy_old_configuration, journal_, *omitted));
    if (!done) co_return done;
    const postgres::server_home home = staged_home();
    const postgres::disk_runner worker = disk();
    const auto removed =
        co_await postgres::leave_unknown_out(journal_.programs, home, worker, initdb_limit);
    if (!removed) co_return removed.error();
    co_return result<void>();
}

// pg_upgrade --check ignores them, and pg_upgrade then fails.
task<result<void>> upgrade_operation::check_column_options() {
    if (options_.column_options.empty()) co_return result<void>();
    const postgres::server_home home = staged_home();
    const postgres::disk_runner worker = disk();
    const auto unknown = co_await postgres::unknown_column_options(
        journal_.programs, home, options_.column_options, worker, initdb_limit);
    if (!unknown) co_return unknown.error();
    if (unknown->empty()) co_return result<void>();
    co_return error{
        errc::refused,
        fmt::format("pg_upgrade would fail: the installed release of PostgreSQL {} does not "
                    "recognize column option \"{}\"",
                    journal_.to, unknown->front()),
        "Some columns use that option.",
        fmt::format("Install a later minor release of PostgreSQL {} on every data node.",
                    journal_.to)};
}

task<result<void>> upgrade_operation::run_checks() {
    status_.progress = "running pg_upgrade --check";
    postgres::upgrade_request request = request_for("check");
    auto warnings = co_await postgres::check_upgrade(std::move(request));
    if (!warnings) co_return warnings.error();
    summary_.warnings = std::move(*warnings);
    std::function<result<upgrade_journal>()> job = [journal = journal_]() mutable {
        journal.old = postgres::free_old_place(journal.home.before.data, journal.from);
        journal.options = postgres::start_options(journal.home.before.data);
        return journal;
    };
    const auto complete = co_await node_.host.disk.run(std::move(job), small_files_limit);
    if (!complete) co_return complete.error();
    journal_ = *complete;
    co_return result<void>();
}

task<result<void>> upgrade_operation::review() {
    const auto approved = co_await options_.review(summary_.warnings);
    if (!approved) co_return approved;
    if (node_.cluster.state()->paused)
        co_return error{errc::refused, "the cluster was paused in the meantime", "",
                        R"(Run "replctl cluster resume" first.)"};
    committed_ = true;
    // The configuration may have changed. This starts a program, so it comes before the pause.
    auto omitted = co_await settings_to_omit();
    if (!omitted) co_return omitted.error();
    omitted_settings_ = std::move(*omitted);
    co_return result<void>();
}

// Shortens the checkpoint of the shutdown.
task<result<void>> upgrade_operation::checkpoint() {
    status_.progress = "running a checkpoint";
    return server_.instance().checkpoint(first_checkpoint_limit);
}

task<result<void>> upgrade_operation::pause() {
    status_.progress = "pausing the cluster";
    return pause_for_work(node_, {status_.by, journal_.title(), {}, journal_.pause},
                          [this] { return !status_.abort_requested; });
}

task<result<void>> upgrade_operation::hold_clients() {
    return node_.poolers.hold_for_restart();
}

// Right before the stop. Without subscriptions the upgrade saves two server starts.
task<result<void>> upgrade_operation::find_subscriptions() {
    const auto found = co_await server_.instance().query_value(
        "SELECT (EXISTS (SELECT FROM pg_catalog.pg_subscription)"
        " OR EXISTS (SELECT FROM pg_catalog.pg_replication_origin))::text",
        short_query_limit);
    if (!found) co_return found.error();
    has_subscriptions_ = *found == "true";
    co_return result<void>();
}

// --- replacing: nobody can write ----------------------------------------------------------------

task<result<void>> upgrade_operation::stop_old_server() {
    for (const postgres::unknown_setting& each : omitted_settings_) warn_of_omitted(each.name);
    status_.progress = fmt::format("stopping PostgreSQL {}", journal_.from);
    status_.owns_server = true;
    node_.new_programs = journal_.programs.string();
    stopped_at_ = platform::boot_now();
    // A fast shutdown waits until the standbys have received everything.
    return server_.stop(postgres::stop_mode::fast, stop_old_limit);
}

task<result<void>> upgrade_operation::set_old_data_aside() {
    std::function<result<void>()> job = [journal = journal_, omitted = omitted_settings_,
                                         config = node_.host.config]() -> result<void> {
        if (auto kept = keep_home(config, journal.home); !kept) return kept;
        if (auto copied = copy_old_configuration(journal, omitted); !copied) return copied;
        return postgres::set_old_data_aside(journal.swap());
    };
    const auto aside = co_await on_disk(std::move(job));
    if (!aside) co_return aside;
    const postgres::server_home home = staged_home();
    const postgres::disk_runner worker = disk();
    const auto removed =
        co_await postgres::leave_unknown_out(journal_.programs, home, worker, initdb_limit);
    if (!removed) co_return removed.error();
    for (const std::string& name : *removed) warn_of_omitted(name);
    co_return result<void>();
}

// A standby that has replayed up to this point can keep its own files. This must come before any
// step that starts the old server again, which writes more WAL.
task<result<void>> upgrade_operation::find_old_wal_end() {
    if (standby_slots(node_.cluster).empty()) co_return result<void>();
    const auto control = co_await postgres::read_control_data(
        server_.instance().settings().bin_directory, journal_.old, short_query_limit);
    if (!control) {
        warn_of_clones(control.error());
        co_return result<void>();
    }
    std::function<result<old_server_end>()> job =
        [old = journal_.old, stopped = postgres::stopped_server_of(*control),
         segment_size = control->wal_segment_size]() mutable -> result<old_server_end> {
        const auto wal = postgres::find_end_of_wal(old, stopped.checkpoint, segment_size);
        if (!wal) return wal.error();
        const auto moment = postgres::stopped_at(old);
        if (!moment) return moment.error();
        stopped.end = wal->end;
        return old_server_end{stopped, *moment, wall_clock_offset()};
    };
    const auto found = co_await server_.instance().read_disk(std::move(job), short_query_limit);
    if (found)
        old_end_ = *found;
    else
        warn_of_clones(found.error());
    co_return result<void>();
}

// pg_upgrade loses their positions, which are final only now that the server has stopped.
task<result<void>> upgrade_operation::save_subscriptions() {
    if (!has_subscriptions_) co_return result<void>();
    status_.progress = "saving the state of the subscriptions";
    const postgres::private_server old =
        private_server(server_.instance().settings().bin_directory,
                       {journal_.old, journal_.home.before.configuration});
    auto saved = co_await postgres::save_subscriptions(old);
    if (!saved) co_return saved.error();
    subscriptions_ = std::move(*saved);
    co_return result<void>();
}

task<result<void>> upgrade_operation::run_pg_upgrade() {
    status_.progress = "running pg_upgrade";
    postgres::upgrade_request request = request_for("upgrade");
    request.old.data = journal_.old;
    request.on_step = [this](const std::string& text) {
        status_.progress = fmt::format("pg_upgrade: {}", text);
    };
    auto warnings = co_await postgres::run_upgrade(request);
    if (!warnings) co_return warnings.error();
    summary_.warnings = std::move(*warnings);
    for (const std::string& text : summary_.warnings)
        node_.events.log.warning(fmt::format("pg_upgrade: {}", text));
    co_return result<void>();
}

task<result<void>> upgrade_operation::restore_subscriptions() {
    if (subscriptions_.empty()) co_return result<void>();
    status_.progress = "restoring the state of the subscriptions";
    const postgres::private_server fresh = private_server(journal_.programs, staged_home());
    co_return co_await postgres::restore_subscriptions(fresh, std::move(subscriptions_));
}

task<result<void>> upgrade_operation::finalize_new_data() {
    status_.progress = "finalizing the new data directory";
    // Above the cluster's timelines, and above one that a manual promotion may have taken (R26).
    journal_.timeline = node_.cluster.state()->highest_reserved() + 2;
    const auto identifier = co_await postgres::put_on_timeline(journal_.programs, journal_.staged,
                                                               journal_.timeline, initdb_limit);
    if (!identifier) co_return identifier.error();
    journal_.system_identifier = *identifier;
    const durable_state& own = node_.cluster.durable();
    const postgres::mark_owner owner{own.cluster, *identifier, own.id, own.identity};
    std::function<result<void>()> job = [owner, journal = journal_] {
        std::string options = journal.options;
        if (const new_home& home = journal.home; home.is_another())
            options = postgres::rename_texts(
                options, postgres::texts_of_move(home.before, home.now, journal.from, journal.to));
        return postgres::make_new_data_ready(journal.staged, journal.timeline, options, owner);
    };
    co_return co_await on_disk(std::move(job));
}

// Copies the files that pg_upgrade has created, before the new server changes them. Without this
// copy the standbys are cloned.
task<result<void>> upgrade_operation::write_standby_seed() {
    if (!old_end_) co_return result<void>();
    if (clock_was_set(old_end_->wall_clock_offset, wall_clock_offset())) {
        warn_of_clones({errc::refused, "the system clock was changed during the upgrade"});
        co_return result<void>();
    }
    status_.progress = "saving the new catalogs for the standbys";
    const std::vector<std::string> slots = standby_slots(node_.cluster);
    const postgres::server_home home = staged_home();
    const postgres::disk_runner worker = disk();
    const auto redo = co_await postgres::make_first_slots(journal_.programs, home, slots, worker,
                                                          first_slots_limit);
    // After any other error the new data may be damaged.
    if (!redo && redo.error().code != errc::refused) co_return redo.error();
    if (!redo) {
        warn_of_clones(redo.error());
        co_return result<void>();
    }
    const postgres::seed_head head{journal_.system_identifier, journal_.timeline, *redo,
                                   old_end_->server};
    const auto written = co_await server_.instance().on_disk(
        async::job(postgres::write_seed, journal_.staged, journal_.old, old_end_->stopped_at, head,
                   platform::boot_now() + seed_limit),
        seed_hang_limit);
    // The job gives up much earlier, so the disk hangs, and the next steps would hang too.
    if (!written && written.error().code == errc::timed_out) co_return written;
    if (!written) warn_of_clones(written.error());
    co_return result<void>();
}

// --- serving: the old data is never started again -----------------------------------------------

// Kills every process in either directory: pg_upgrade, which may have outlived its daemon, the
// programs that it has started, and their servers.
task<result<void>> upgrade_operation::kill_until_none_left() {
    const boot_time deadline = platform::boot_now() + kill_limit;
    for (int quiet_rounds = 0; quiet_rounds < 2;) {
        std::function<result<std::size_t>()> job = [staged = journal_.staged, old = journal_.old] {
            auto first = postgres::kill_processes_in(staged);
            if (!first || old.empty()) return first;
            const auto second = postgres::kill_processes_in(old);
            return second ? result<std::size_t>(*first + *second) : second;
        };
        const auto killed = co_await node_.host.disk.run(std::move(job), kill_limit);
        if (!killed) co_return killed.error();
        quiet_rounds = *killed == 0 ? quiet_rounds + 1 : 0;
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "could not terminate pg_upgrade"};
        co_await async::delay(kill_interval);
    }
    co_return result<void>();
}

task<result<void>> upgrade_operation::kill_orphans() {
    if (!resumed_) co_return result<void>();
    co_return co_await kill_until_none_left();
}

// Retries until a majority answers: the next leader must know of the new data.
task<result<void>> upgrade_operation::propose_new_data(duration limit) {
    status_.progress = "recording the upgrade in the cluster state";
    adopt_upgrade order;
    order.data = {journal_.system_identifier, journal_.to, journal_.timeline,
                  journal_.named_programs};
    const boot_time deadline = platform::boot_now() + limit;
    std::optional<error> undecided;  // the members may still agree on an earlier request
    for (;;) {
        // A node that is about to lead again refuses too, but not for good.
        const bool led = node_.cluster.leads() && node_.cluster.view().has_quorum;
        const auto done = co_await node_.cluster.request(order, limit);
        if (done || (led && done.error().code == errc::refused)) co_return done;
        if (done.error().code != errc::refused) undecided = done.error();
        if (platform::boot_now() >= deadline) co_return undecided.value_or(done.error());
        co_await async::delay(agree_interval);
    }
}

// A restarted daemon leads again only once its server runs, and one without a majority cannot
// register anything. Both continue under the pause, and register after the start.
task<result<void>> upgrade_operation::register_new_data() {
    if (!node_.cluster.leads()) co_return result<void>();
    const auto done = co_await propose_new_data(commit_limit);
    registered_ = done && node_.cluster.leads();
    if (done || done.error().code != errc::refused) co_return result<void>();
    std::function<result<bool>()> job = [journal = journal_] {
        return postgres::is_staged(journal.swap());
    };
    // If it is not staged any more, an earlier daemon may have started a server on it.
    const auto staged = co_await node_.host.disk.run(std::move(job), look_limit);
    rejected_unused_ = staged.value_or(false);
    co_return done;
}

task<result<void>> upgrade_operation::install_new_data() {
    status_.progress = fmt::format("starting PostgreSQL {}", journal_.to);
    return enter_home(node_, journal_.home, [journal = journal_]() -> result<void> {
        if (const new_home& home = journal.home; home.is_another())
            if (auto made = postgres::make_parent(home.before, home.now); !made) return made;
        return postgres::install_new_data(journal.swap());
    });
}

task<result<void>> upgrade_operation::start_server(std::uint64_t system_identifier) {
    if (another_leads(node_.cluster))
        co_return error{errc::needs_person,
                        fmt::format("{} is now the primary",
                                    node_.cluster.quoted_name(node_.cluster.leader()))};
    auto seen = co_await server_.observe();
    // A server that this daemon has not stopped may be the right one, so wait until that is known.
    const boot_time deadline = platform::boot_now() + agree_limit;
    while (!stopped_at_ && (seen.core.state == server_state::unknown ||
                            seen.core.state == server_state::starting)) {
        if (platform::boot_now() >= deadline)
            co_return error{errc::needs_person, "PostgreSQL is not responding"};
        co_await async::delay(agree_interval);
        seen = co_await server_.observe();
    }
    // A server that this daemon has told to stop may be about to.
    const bool running = !stopped_at_ && seen.core.state == server_state::primary &&
                         seen.system_identifier == system_identifier;
    if (!running) {
        // No deadline: it would need an operator even though the majority comes back.
        auto done = co_await may_start_own(node_);
        while (!done && !node_.host.stopped() && node_.cluster.state()->paused &&
               !another_leads(node_.cluster)) {
            node_.events.log.warning(
                fmt::format("still waiting to start PostgreSQL: {}", to_string(done.error())));
            done = co_await may_start_own(node_);
        }
        if (done) done = co_await server_.stop(postgres::stop_mode::immediate, kill_limit);
        starting_ = system_identifier;
        if (done) done = co_await server_.start_as_primary(true);
        starting_.reset();
        if (!done) co_return done;
    }
    status_.owns_server = false;
    if (stopped_at_) summary_.interrupted = platform::boot_now() - *stopped_at_;
    co_await server_.observe();
    acknowledged_at_start_ = commit_watch().acknowledges(server_.last());
    co_return result<void>();
}

task<result<void>> upgrade_operation::start_new_server() {
    return start_server(journal_.system_identifier);
}

task<result<void>> upgrade_operation::register_after_start() {
    if (registered_) co_return result<void>();
    co_return co_await propose_new_data(agree_limit);
}

task<result<void>> upgrade_operation::resume_cluster() {
    status_.progress = "resuming the cluster";
    const auto paused_for_us = [this] {
        const auto& paused = node_.cluster.state()->paused;
        return paused && paused->is_for(journal_.pause, journal_.title());
    };
    const boot_time deadline = platform::boot_now() + agree_limit;
    result<void> done;
    while (paused_for_us()) {
        const repld::resume_cluster order;
        done = co_await node_.cluster.request(order, commit_limit);
        if (done || platform::boot_now() >= deadline) break;
        co_await async::delay(agree_interval);
    }
    if (!paused_for_us()) done = result<void>();  // somebody else may have resumed it
    co_await node_.poolers.release_all();
    if (done && stopped_at_ && !acknowledged_at_start_) co_await time_blocked_commits();
    co_return done;
}

// The new server may start with the old one's synchronous standbys.
task<void> upgrade_operation::time_blocked_commits() {
    const cluster_state& state = *node_.cluster.state();
    const bool needs_standby = state.settings.synchronous > 0 && state.settings.strict;
    const boot_time deadline =
        platform::boot_now() +
        (needs_standby ? duration::zero() : state.settings.degrade_delay + commit_limit);
    const auto waited = co_await await_commits(node_, deadline);
    summary_.interrupted = platform::boot_now() - *stopped_at_;
    summary_.commits_blocked = !waited;
}

// --- finishing ----------------------------------------------------------------------------------

// Without statistics the server works, but with bad plans.
task<result<void>> upgrade_operation::analyze() {
    status_.progress = "collecting optimizer statistics";
    auto connection = postgres::for_program(node_.host.conninfo.own_session());
    if (!connection) co_return result<void>();
    const unsigned jobs = std::clamp(std::thread::hardware_concurrency() / 2, 1U, analyze_jobs_max);
    const auto leave = [this](std::string_view what, const error& why) {
        summary_.to_do.push_back(fmt::format("run ANALYZE {}: {}", what, to_string(why)));
        node_.events.log.warning(summary_.to_do.back());
    };
    // The first stage would overwrite the statistics of an interrupted run with poorer ones.
    std::vector<std::string> arguments{(journal_.programs / "vacuumdb").string(),
                                       "--all",
                                       analysis_begun_ ? "--analyze-only" : "--analyze-in-stages",
                                       "--no-password",
                                       fmt::format("--jobs={}", jobs),
                                       fmt::format("--maintenance-db={}", connection->text)};
    if (journal_.to >= statistics_kept_from_version) arguments.emplace_back("--missing-stats-only");
    process::command vacuumdb = postgres::c_locale_command(std::move(arguments));
    connection->hand_secrets_to(vacuumdb);
    const auto done = co_await postgres::run_program(std::move(vacuumdb),
                                                     "collect optimizer statistics", analyze_limit);
    if (!done) leave("in every database", done.error());
    const auto own = postgres::conninfo::parse(node_.host.conninfo.own_session());
    auto session =
        co_await postgres::connection::open(node_.host.conninfo.own_session(), short_query_limit);
    result<postgres::row_set> databases = error{errc::unreachable, "could not list the databases"};
    if (own && session)
        databases = co_await (*session)->query_simple(
            "SELECT datname FROM pg_database WHERE datallowconn", short_query_limit);
    if (!databases) leave("on all partitioned tables", databases.error());
    for (std::size_t row = 0; databases && row < databases->size(); ++row) {
        const std::string name = databases->text(row, "datname");
        const auto analyzed =
            co_await analyze_partitioned_tables(own->with("dbname", name).to_string());
        if (!analyzed)
            leave(fmt::format(R"(on the partitioned tables of database "{}")", name),
                  analyzed.error());
    }
    co_return result<void>();
}

// If it stays, the next daemon only repeats steps that do no harm.
task<result<void>> upgrade_operation::remove_journal() {
    const auto removed = co_await file_.remove(small_files_limit);
    if (!removed) node_.events.log.warning(to_string(removed.error()));
    co_return result<void>();
}

// --- undoing. Until the upgrade is committed, no failure here needs an operator. ----------------

task<result<void>> upgrade_operation::kill_programs() {
    status_.progress = committed_ ? "undoing the upgrade" : "removing the new data";
    if (journal_.staged.empty()) co_return result<void>();
    const auto killed = co_await kill_until_none_left();
    if (killed || committed_) co_return killed;
    discard_failure_ = killed.error();
    co_return result<void>();
}

task<result<void>> upgrade_operation::return_old_data() {
    return return_home(node_, journal_.home, [journal = journal_]() -> result<void> {
        const postgres::datadir_swap swap = journal.swap();
        if (auto returned = postgres::return_old_data(swap); !returned) return returned;
        auto written = postgres::write_start_options(swap.live, journal.options);
        // The new data may have filled the disk.
        if (!written && postgres::drop_new_data(swap.live, journal.staged, journal.to))
            return postgres::write_start_options(swap.live, journal.options);
        return written;
    });
}

// Those of a pg_upgrade whose daemon has died.
task<result<void>> upgrade_operation::keep_logs() {
    std::function<result<void>()> job =
        [staged = journal_.staged, logs = upgrade_logs(node_.host, "upgrade")]() -> result<void> {
        const auto kept = postgres::keep_upgrade_logs(staged, logs, "");
        return kept ? result<void>() : kept.error();
    };
    const auto kept = co_await on_disk(std::move(job));
    if (!kept)
        node_.events.log.warning(
            fmt::format("could not save the pg_upgrade logs: {}", kept.error().message));
    co_return result<void>();
}

// Never fails: files that cannot be removed must not keep the server down or the cluster paused.
task<result<void>> upgrade_operation::discard_new_data() {
    if (journal_.staged.empty() || discard_failure_) co_return result<void>();
    // The removal is recorded, because a later configuration in that place is the operator's.
    if (journal_.owns_configuration) {
        const auto removed =
            co_await on_disk(async::job(postgres::drop_configuration, journal_.home.now));
        journal_.owns_configuration = !removed;
        if (!removed) {
            discard_failure_ = removed.error();
        } else {
            // On a full disk this fails, but there is room once the data is gone.
            const auto saved = co_await save();
            if (!saved) node_.events.log.warning(to_string(saved.error()));
        }
    }
    const int version = journal_.phase == phase::preparing ? spare_tablespaces : journal_.to;
    const auto dropped = co_await on_disk(
        async::job(postgres::drop_new_data, journal_.home.before.data, journal_.staged, version));
    if (!dropped && !discard_failure_) discard_failure_ = dropped.error();
    co_return result<void>();
}

// If another node leads by now, this server becomes its standby in the usual way. A host that was
// cut off learns that only while it waits for permission to start.
task<result<void>> upgrade_operation::start_old_server() {
    const auto started = co_await start_server(node_.cluster.state()->data_identifier());
    co_return another_leads(node_.cluster) ? result<void>() : started;
}

task<result<void>> upgrade_operation::resume_after_undo() {
    if (!committed_) co_return result<void>();
    status_.owns_server = false;
    node_.new_programs.clear();
    const auto resumed = co_await resume_cluster();
    if (resumed)
        node_.events.record({severity::warning,
                             "upgrade_undone",
                             fmt::format("the {} was undone; the old version is running as before",
                                         journal_.title()),
                             {}});
    co_return resumed;
}

// If files are left, the journal stays and names them for the next upgrade or the next daemon. It
// says `preparing`, which spares the tablespaces: by then another server may have files there.
task<result<void>> upgrade_operation::close_journal() {
    result<void> closed;
    if (discard_failure_) {
        node_.events.log.warning(to_string(*discard_failure_));
        closed = co_await record(phase::preparing);
        leftovers_ = {journal_,
                      fmt::format("could not remove the new data: {}", discard_failure_->message)};
    } else {
        closed = co_await file_.remove(small_files_limit);
    }
    if (closed || committed_) co_return closed;
    node_.events.log.warning(to_string(closed.error()));
    co_return result<void>();
}

}  // namespace repld
