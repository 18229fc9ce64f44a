#include "operations/restore/new_cluster.hpp"

#include <spdlog/fmt/fmt.h>

#include <system_error>

#include "api/secrets.hpp"
#include "features/security/secret_changes.hpp"
#include "node/limits.hpp"
#include "operations/membership/after_patroni.hpp"
#include "operations/paused_server.hpp"
#include "operations/restore/first_data.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/clone/repair.hpp"
#include "server/rewind_marks.hpp"

namespace repld {

using operation::phase;

// The previous data belongs to no cluster, so the point of no return comes before the swap.
const step_table<new_cluster_restore>& new_cluster_restore::steps() {
    using self = new_cluster_restore;
    static const step_table<self> table{
        .forward = {{"disable subscriptions", phase::preparing, &self::disable_subscriptions},
                    {"stop staging server", phase::preparing, &self::stop_staging},
                    {"configure", phase::replacing, &self::configure},
                    {"stop previous server", phase::serving, &self::stop_previous},
                    {"swap", phase::serving, &self::swap_data},
                    {"start server", phase::serving, &self::start_server},
                    {"create cluster", phase::finishing, &self::create},
                    {"renew password", phase::finishing, &self::renew_password},
                    {"remove staging directory", phase::finishing, &self::remove_staging}},
        .undo = {{"restart staging server", phase::preparing, &self::restart_staging}}};
    return table;
}

namespace {

constexpr duration writable_limit = std::chrono::seconds(15);
constexpr duration subscription_limit = std::chrono::seconds(10);

result<void> needs_finish(const char* message, const result<void>& done) {
    if (done) return done;
    return error{errc::needs_person, message,
                 fmt::format("{}. {}", done.error().message, done.error().detail),
                 R"(Fix the problem and run "replctl cluster restore --finish" on this node.)"};
}

result<void> not_serving(const result<void>& done) {
    return needs_finish("could not start PostgreSQL on the restored data", done);
}

// The other cluster continues to archive there, with the same system identifier.
result<void> check_archives(const config::postgres_section& own,
                            const std::string& archive_command) {
    if (names_archive(archive_command, own.backup))
        return error{errc::refused, "the new cluster needs its own WAL archive",
                     fmt::format("\"{}\" writes to the archive that postgres.backup reads from.",
                                 archive_command),
                     "Use another directory, stanza or server, or omit --archive-command to start "
                     "without archiving."};
    for (const auto& [key, command] :
         {std::pair("restore_command", own.standby.restore_command),
          std::pair("archive_cleanup_command", own.standby.archive_cleanup_command)})
        if (names_archive(command, own.backup))
            return error{errc::refused,
                         "the new cluster must not use the original cluster's WAL archive",
                         fmt::format("postgres.standby.{} in repld.yaml refers to it.", key),
                         "Remove that line and restart repld."};
    return {};
}

task<result<void>> check_own_key(const create_context& node) {
    std::function<result<void>(host_secrets&)> load = [](host_secrets& s) { return s.load_key(); };
    const auto loaded = co_await node.secrets.make(std::move(load));
    if (!loaded) co_return loaded;
    if (!node.proofs.secrets().key()) co_return result<void>();
    co_return error{errc::refused, "this host already has a cluster key",
                    "A new cluster generates its own key.",
                    fmt::format("Move \"{}\" elsewhere if no cluster on this host needs it.",
                                node.host.config.peer.key_file.string())};
}

task<result<void>> check_present_data(const create_context& node, bool replace) {
    const auto seen = co_await node.server->observe();
    const std::filesystem::path own = node.host.config.postgres->data_directory;
    if (!seen.core.marked.empty())
        co_return error{
            errc::refused,
            fmt::format("the data directory is marked as belonging to {}", seen.core.marked),
            "The server may be a member that other hosts depend on.",
            fmt::format("Restore on another host, or move \"{}\" elsewhere if its data is no "
                        "longer needed.",
                        own.string())};
    std::function<result<bool>()> check = [own]() -> result<bool> {
        if (const auto planned = plan_swap(own); !planned) return planned.error();
        return postgres::is_vacant(own);
    };
    const auto vacant = co_await node.server->instance().read_disk(std::move(check), look_limit);
    if (!vacant) co_return vacant.error();
    if (*vacant || replace) co_return result<void>();
    co_return error{errc::refused, fmt::format("data directory \"{}\" is not empty", own.string()),
                    "", "Use --replace to move it aside; nothing is deleted."};
}

}  // namespace

new_cluster_restore::new_cluster_restore(restore_context& context, const create_context& creation,
                                         net::progress_sink progress)
    : context_(context),
      creation_(creation),
      stager_(context.stager),
      progress_(context.host.loop.get_executor(), std::move(progress)) {}

task<result<void>> new_cluster_restore::check_possible(const create_context& node,
                                                       api::restore_new_request request) {
    auto may = co_await may_create_cluster(node, request.name);
    if (may) may = co_await check_no_other_manager(node);
    if (!may) co_return may;
    if (const durable_state& d = node.cluster.durable(); d.in_cluster())
        co_return error{
            errc::refused, fmt::format("this host has left cluster \"{}\"", d.cluster),
            "Its state directory still has that cluster's history.",
            "Clear the state directory first; see \"On new machines\" in docs/design/restore.md."};
    may = check_archives(*node.host.config.postgres, request.archive_command);
    if (may) may = co_await check_own_key(node);
    if (may) may = co_await check_present_data(node, request.replace);
    co_return may;
}

task<result<created_cluster>> new_cluster_restore::run(restore_context& context,
                                                       const create_context& creation,
                                                       api::restore_new_request request,
                                                       net::progress_sink progress) {
    // Staging may have taken hours.
    const auto may = co_await check_possible(creation, request);
    if (!may) co_return may.error();
    const auto found = co_await context.stager.read_journal();
    if (!found) co_return found.error();
    if (!found->has_value() || !(*found)->ready)
        co_return error{errc::refused, "there is no restored data on this host"};
    new_cluster_restore restore(context, creation, std::move(progress));
    restore.request_ = std::move(request);
    restore.staged_ = **found;
    restore.staged_.inspected = true;  // an operator has access to it after any failure
    restore.journal_ = restore.staged_;
    co_return co_await restore.drive(std::nullopt);
}

task<result<std::optional<created_cluster>>> new_cluster_restore::finish(
    restore_context& context, const create_context& creation, net::progress_sink progress) {
    const auto found = co_await context.stager.read_journal();
    if (!found) co_return found.error();
    if (!found->has_value() || (*found)->cluster.empty())
        co_return std::optional<created_cluster>();
    new_cluster_restore restore(context, creation, std::move(progress));
    restore.journal_ = **found;
    restore.request_.name = restore.journal_.cluster;
    // Even at `finishing`: no daemon starts the server before the cluster exists.
    const auto created = co_await restore.drive(phase::serving);
    if (!created) co_return created.error();
    co_return std::optional(*created);
}

task<result<created_cluster>> new_cluster_restore::drive(std::optional<phase> recorded) {
    const auto lock = context_.operations.acquire(operation::kind::restore);
    if (!lock) co_return error{errc::refused, "the restored data is in use by another command"};
    active_operation& status = **lock;
    status.title = fmt::format("restore to {}", describe(journal_.target));
    status.by = journal_.by;
    resumed_ = recorded.has_value();
    created_.name = request_.name;
    created_.journal = journal_;
    task<operation_result> work =
        resumed_ ? resume_operation(*this, status, *recorded) : run_operation(*this, status);
    const operation_result ended = co_await std::move(work);
    if (ended.end == operation::outcome::done) {
        for (const std::string& name : disabled_subscriptions_)
            created_.remarks.push_back(fmt::format(
                "disabled subscription \"{}\" because its slot belongs to the original cluster",
                name));
        co_return created_;
    }
    error why = ended.cause.value();
    if (ended.end == operation::outcome::undone && staging_stopped_ && why.hint.empty())
        why.hint = "The restored data was kept; see \"replctl cluster restore --inspect\".";
    co_return why;
}

// The file's steps are those of a restore in place, which is what a daemon takes it for once the
// cluster exists. The name of the cluster marks the point of no return.
task<result<void>> new_cluster_restore::record(phase at) {
    if (at == phase::preparing) co_return result<void>();  // the stager has written that one
    if (at == phase::serving) {
        journal_.cluster = request_.name;
        journal_.at = std::max(journal_.at, phase::replacing);
    }
    if (at == phase::finishing) journal_.at = at;
    const auto written = co_await stager_.write_journal(journal_);
    if (at != phase::finishing) co_return written;
    co_return needs_finish(
        "PostgreSQL is running on the restored data, but the restore journal could not be updated",
        written);
}

task<result<void>> new_cluster_restore::withdraw(phase) {
    journal_.cluster.clear();
    journal_.at = phase::preparing;
    return stager_.force_journal(journal_);
}

// Their slots belong to the original cluster, whose own subscriber would miss rows.
task<result<void>> new_cluster_restore::disable_subscriptions() {
    progress_.at("subscriptions", "disabling subscriptions in the restored data");
    const staging_server s = stager_.server_of(journal_);
    auto link = co_await postgres::connection::open(s.conninfo(), subscription_limit);
    if (!link) co_return link.error();
    const auto enabled = co_await (*link)->query_simple(
        "SELECT d.datname, s.subname FROM pg_catalog.pg_subscription s"
        " JOIN pg_catalog.pg_database d ON d.oid = s.subdbid WHERE s.subenabled ORDER BY 1, 2",
        subscription_limit);
    if (!enabled) co_return enabled.error();
    for (std::size_t row = 0; row < enabled->size(); ++row) {
        const std::string database = enabled->text(row, "datname");
        const std::string name = enabled->text(row, "subname");
        auto there = co_await postgres::connection::open(s.conninfo(database), subscription_limit);
        if (!there) co_return there.error();
        const std::string disable =
            fmt::format("ALTER SUBSCRIPTION {} DISABLE", postgres::quote_identifier(name));
        const auto done = co_await (*there)->query_simple(disable, subscription_limit);
        if (!done) co_return done.error();
        disabled_subscriptions_.push_back(fmt::format("{}.{}", database, name));
    }
    co_return result<void>();
}

task<result<void>> new_cluster_restore::stop_staging() {
    progress_.at("stop", "stopping the restored server");
    staging_stopped_ = true;
    const staging_server s = stager_.server_of(journal_);
    const auto choose = [s] { return plan_first(s.own_data, s.place.data()); };
    const auto swap = co_await stager_.on_disk(choose, look_limit);
    if (!swap) co_return swap.error();
    const auto done = co_await stager_.stop_server(journal_);
    if (!done) co_return done;
    const auto control =
        co_await postgres::read_control_data(s.bin_directory, swap->staged, look_limit);
    if (!control) co_return control.error();
    stopped_ = *control;
    // Recorded before the next step, so that a removal also finds the WAL on another disk.
    journal_.old_data = swap->old;
    journal_.linked = swap->linked;
    co_return result<void>();
}

task<result<void>> new_cluster_restore::configure() {
    return stager_.on_disk([x = stager_.swap_of(journal_), stopped = stopped_,
                            archive_command = request_.archive_command] {
        const auto carried = carry_wal(x, stopped);
        return carried ? make_first(x, archive_command) : carried;
    });
}

// After a reboot the server may run on either data.
task<result<void>> new_cluster_restore::stop_previous() {
    if (resumed_) {
        const auto check = [x = stager_.swap_of(journal_)] {
            return result<bool>(postgres::is_staged(x));
        };
        const auto staged = co_await stager_.on_disk(check, look_limit);
        if (!staged) co_return not_serving(staged.error());
        const auto seen = co_await context_.server->observe();
        already_serving_ = !*staged && seen.core.state == server_state::primary;
        if (already_serving_) co_return result<void>();
    }
    const auto stopped = co_await stop_own(context_);
    if (stopped || resumed_) co_return not_serving(stopped);
    facts_.new_data_unused = true;
    error why = stopped.error();
    why.detail += " It may still stop later; its data is unchanged.";
    co_return why;
}

task<result<void>> new_cluster_restore::swap_data() {
    progress_.at("replace", "moving the restored data into the data directory");
    const auto swap = [x = stager_.swap_of(journal_), place = staging_dir{journal_.place},
                       state = context_.host.config.paths.state]() -> result<bool> {
        auto done = postgres::is_staged(x) ? postgres::install(x) : result<void>();
        if (done) done = forget_rewind(state);
        if (done) done = postgres::forget_repair(state);
        if (done) done = relocate_tablespaces(x.live, place);
        if (!done) return done.error();
        std::error_code not_empty;
        std::filesystem::remove(x.old, not_empty);
        return postgres::lies_there(x.old);
    };
    const auto has_old_data = co_await stager_.on_disk(swap);
    if (!has_old_data) co_return not_serving(has_old_data.error());
    if (*has_old_data) created_.old_data = journal_.old_data.string();
    co_return result<void>();
}

task<result<void>> new_cluster_restore::start_server() {
    if (already_serving_) co_return result<void>();
    progress_.at("start", "starting PostgreSQL on the restored data");
    co_await context_.server->observe();
    const auto started = co_await context_.server->start_as_primary(false);
    if (started) co_await context_.server->observe();
    co_return not_serving(started);
}

task<result<void>> new_cluster_restore::create() {
    progress_.at("create", fmt::format("creating cluster \"{}\"", journal_.cluster));
    api::create_request request;
    request.name = journal_.cluster;
    request.restored = true;
    const auto created = co_await found_cluster(creation_, std::move(request));
    if (created) co_return result<void>();
    const error& why = created.error();
    co_return error{
        errc::needs_person,
        fmt::format(
            "PostgreSQL is running on the restored data, but cluster \"{}\" could not be created",
            journal_.cluster),
        fmt::format("{}. {}{}{}", why.message, why.detail, why.hint.empty() ? "" : " ", why.hint),
        "Fix the problem and run \"replctl cluster restore --finish\"."};
}

// The restored role has a password that only the original cluster knows.
task<result<void>> new_cluster_restore::renew_password() {
    const auto own = postgres::conninfo::parse(context_.host.config.postgres->conninfo);
    const bool managed_by_owner = !own || own->has("password") || own->has("passfile");
    if (managed_by_owner || creation_.proofs.secrets().password()) co_return result<void>();
    const auto writable = [this] {
        return context_.cluster.view().writable || context_.host.stopped();
    };
    co_await context_.cluster.changes.until(writable, platform::boot_now() + writable_limit);
    request_context call;
    call.arguments = {{"by", journal_.by}};
    const api::password_request request;
    const auto done = co_await context_.peers.forward_to_leader(request, call);
    if (!done)
        created_.remarks.push_back(
            fmt::format("run \"replctl cluster password --generate\" before other hosts join: {}",
                        done.error().message));
    co_return result<void>();
}

task<result<void>> new_cluster_restore::remove_staging() {
    const auto removed = co_await stager_.remove();
    if (!removed)
        context_.events.log.warning(fmt::format("could not remove the restore's staging files: {}",
                                                removed.error().message));
    co_return result<void>();
}

task<result<void>> new_cluster_restore::restart_staging() {
    if (!staging_stopped_) co_return result<void>();
    const auto back = [x = stager_.swap_of(journal_)] { return return_wal(x); };
    const auto returned = co_await stager_.on_disk(back);
    if (!returned) staged_.linked = journal_.linked;  // to be removed with the rest
    const auto written = co_await stager_.force_journal(staged_);
    if (written) static_cast<void>(co_await stager_.restart_server(staged_));
    co_return written;
}

}  // namespace repld
