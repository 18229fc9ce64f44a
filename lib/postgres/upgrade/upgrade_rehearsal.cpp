#include "postgres/upgrade/upgrade_rehearsal.hpp"

#include <spdlog/fmt/fmt.h>

#include <memory>
#include <system_error>
#include <utility>

#include "async/disk_worker.hpp"
#include "logging/redact.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/program_conninfo.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_logs.hpp"
#include "postgres/upgrade/upgrade_run.hpp"
#include "postgres/upgrade/upgrade_server.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr duration rehearsal_query_limit = std::chrono::seconds(30);
constexpr duration rehearsal_step_limit = std::chrono::minutes(5);
constexpr std::uint64_t default_segment_size = std::uint64_t{16} << 20U;
constexpr const char* throwaway_options =
    " -c fsync=off -c full_page_writes=off -c wal_keep_size=0";

struct rehearsal_files {
    server_home home{};
    renamed_texts names{};    // real paths, and those of the rehearsal
    std::string arguments{};  // of the start
    std::vector<std::string> left_behind{};
};

// A configuration that the operator has prepared is used where it is. It may name files in the new
// data directory, which does not exist yet.
result<void> use_prepared(const rehearsal_request& r, rehearsal_files& files) {
    files.home.configuration = r.after.configuration;
    const auto settings =
        read_conf(r.after.configuration / "postgresql.conf",
                  {"hba_file", "ident_file", "ssl_cert_file", "ssl_key_file", "ssl_ca_file",
                   "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file"});
    if (!settings) return settings.error();
    for (const auto& [name, value] : *settings) {
        const std::string moved =
            rename_texts(value, {{r.after.data.string(), files.home.data.string()}});
        if (moved != value && moved.find('\'') == std::string::npos)
            files.arguments += fmt::format(" -c '{}={}'", name, moved);
    }
    return {};
}

// The same steps as for the real new data directory.
result<void> copy_real_files(const rehearsal_request& r,
                             const std::vector<unknown_setting>& unknown, rehearsal_files& files) {
    files.home.data = r.trial.place.fresh();
    if (!r.before.configuration.empty())
        files.home.configuration = r.trial.place.root / "configuration";
    files.names = texts_of_move(r.before, files.home, r.moves ? r.from : r.trial.to, r.trial.to);
    auto done = carry_configuration(r.before.data, files.home.data, &files.left_behind);
    if (done) done = rename_in_data(files.home.data, files.names);
    if (!done) return done;
    files.arguments = start_arguments(files.home.data);
    std::error_code failed;
    if (!r.after.configuration.empty() && fs::exists(r.after.configuration, failed))
        return use_prepared(r, files);
    return copy_configuration(r.before, files.home, files.names, unknown);
}

task<result<rehearsal_files>> build_empty_cluster(const rehearsal_request& r,
                                                  old_properties properties) {
    const trial_request& t = r.trial;
    auto done = co_await t.disk(async::job(make_trial_place, t.place, t.data_directory),
                                rehearsal_step_limit);
    auto arguments = initdb_arguments(properties, t.place.fresh(), {}, t.to);
    if (done)
        done = co_await make_new_data(t.new_programs, std::move(arguments), rehearsal_step_limit);
    if (!done) co_return done.error();
    std::vector<unknown_setting> unknown;
    if (r.before.configuration != r.after.configuration) {
        // An error matters only if this configuration is the one that is used; the start shows it.
        auto found = co_await find_unknown_settings(t.new_programs, r.before, rehearsal_step_limit);
        if (found) unknown = std::move(*found);
    }
    const auto files = std::make_shared<rehearsal_files>();
    std::function<result<void>()> copy = [r, unknown, files] {
        return copy_real_files(r, unknown, *files);
    };
    done = co_await t.disk(std::move(copy), rehearsal_step_limit);
    if (!done) co_return done.error();
    co_return *files;
}

// Names the operator's files instead of their copies.
error with_real_paths(error why, renamed_texts names) {
    for (auto& each : names) std::swap(each.first, each.second);
    why.detail = rename_texts(why.detail, names);
    return why;
}

// Dumps and restores as pg_upgrade does (dump.c and create_new_objects()), except for what would
// reach outside the rehearsal: tablespaces and subscriptions.
class schema_rehearsal {
public:
    schema_rehearsal(const trial_request& request, private_server server,
                     rehearsal_outcome& outcome)
        : request_(request),
          server_(std::move(server)),
          outcome_(outcome),
          dump_file_((request.place.root / "schema.dump").string()),
          deadline_(platform::boot_now() + request.limit) {}

    task<void> run() {
        auto opened = co_await connection::open(request_.session, rehearsal_query_limit);
        if (!opened) co_return static_cast<void>(outcome_.schema_untested = opened.error());
        const std::string list = "SELECT datname FROM pg_database WHERE datallowconn ORDER BY oid";
        const auto databases = co_await (*opened)->query_simple(list, rehearsal_query_limit);
        if (!databases) co_return static_cast<void>(outcome_.schema_untested = databases.error());
        bool passed = co_await globals();
        for (std::size_t row = 0; passed && row < databases->size(); ++row)
            passed = co_await database(databases->text(row, "datname"));
    }

private:
    task<bool> globals() {
        std::vector<std::string> dump{"pg_dumpall", "--globals-only", "--no-role-passwords"};
        std::vector<std::string> restore{"psql",
                                         "--no-psqlrc",
                                         "--quiet",
                                         "--echo-errors",
                                         "--set=ON_ERROR_STOP=on",
                                         "--dbname=" + server_.conninfo("template1"),
                                         "--file=" + dump_file_};
        const std::string what = "the roles";
        const std::string any_database = "template1";
        co_return co_await copy(what, any_database, std::move(dump), std::move(restore));
    }

    task<bool> database(std::string name) {
        const std::string other = server_.conninfo(name == "template1" ? "postgres" : "template1");
        const bool built_in = name == "template1" || name == "postgres";
        std::vector<std::string> dump{"pg_dump", "--schema-only", "--format=custom",
                                      "--no-subscriptions"};
        std::vector<std::string> restore{"pg_restore",      "--create",          "--no-tablespaces",
                                         "--exit-on-error", "--dbname=" + other, dump_file_};
        if (built_in) restore.insert(restore.begin() + 1, "--clean");
        const std::string what = fmt::format("database \"{}\"", name);
        const bool passed = co_await copy(what, name, std::move(dump), std::move(restore));
        if (!passed || built_in) co_return passed;
        // Only to save disk space, so a failure does not matter.
        auto opened = co_await connection::open(other, rehearsal_query_limit);
        const std::string drop = "DROP DATABASE " + quote_identifier(name);
        if (opened)
            static_cast<void>(co_await (*opened)->query_simple(drop, rehearsal_query_limit));
        co_return true;
    }

    task<bool> copy(std::string what, std::string name, std::vector<std::string> dump,
                    std::vector<std::string> restore) {
        // Like pg_upgrade: in a dump by another role, the owner is created a second time.
        auto as_owner = conninfo::parse(request_.session);
        if (as_owner) as_owner->set("user", server_.owner);
        if (as_owner) as_owner->set("dbname", name);
        const auto login = for_program(as_owner ? as_owner->to_string() : request_.session);
        if (!login) {
            outcome_.schema_untested = login.error();
            co_return false;
        }
        dump.insert(dump.end(), {"--binary-upgrade", "--quote-all-identifiers", "--no-tablespaces",
                                 "--no-sync", "--no-password", "--lock-wait-timeout=10000",
                                 "--file=" + dump_file_, "--dbname=" + login->text});
        process::command dumping = command(std::move(dump));
        login->hand_secrets_to(dumping);
        auto done = co_await execute(std::move(dumping), "dump " + what);
        if (!done) {
            outcome_.schema_untested = done.error();
            co_return false;
        }
        process::command restoring = command(std::move(restore));
        done = co_await execute(std::move(restoring), "restore " + what);
        if (done) co_return true;
        const bool slow = done.error().code == errc::timed_out;
        (slow ? outcome_.schema_untested : outcome_.schema_failure) = done.error();
        co_return false;
    }

    [[nodiscard]] process::command command(std::vector<std::string> words) const {
        words.front() = (request_.new_programs / words.front()).string();
        process::command what = c_locale_command(std::move(words));
        what.working_dir = request_.place.root;
        return what;
    }

    task<result<void>> execute(process::command what, std::string purpose) {
        auto outcome =
            co_await process::run_command(std::move(what), deadline_ - platform::boot_now());
        const std::string cause = outcome ? last_logged_error(outcome->output) : std::string();
        const auto done = process::require_success(std::move(outcome), purpose);
        if (done) co_return result<void>();
        error why = done.error();
        why.detail = logging::redact(cause.empty() ? why.detail : cause);
        co_return why;
    }

    const trial_request& request_;
    private_server server_;
    rehearsal_outcome& outcome_;
    std::string dump_file_;
    boot_time deadline_;
};

task<result<void>> run_rehearsal(const rehearsal_request& r, rehearsal_outcome& outcome) {
    const trial_request& t = r.trial;
    auto properties = co_await ask_properties(t.session, rehearsal_query_limit);
    if (!properties && r.schema) co_return properties.error();
    // The files of a standby whose server is down can still be tested.
    if (!properties)
        properties =
            old_properties{"postgres", "UTF8", "C", "C", 'c', "", false, default_segment_size};
    const auto files = co_await build_empty_cluster(r, *properties);
    if (!files) co_return files.error();
    outcome.left_behind = files->left_behind;
    const private_server server{t.new_programs,   files->home, t.place.sockets, properties->owner,
                                files->home.data, t.disk,      r.from};
    const auto known =
        co_await leave_unknown_out(t.new_programs, files->home, t.disk, rehearsal_step_limit);
    result<void> done;
    if (!known) done = known.error();
    if (done) done = co_await start_as_configured(server, files->arguments + throwaway_options);
    if (!done) {
        outcome.start_failure = with_real_paths(done.error(), files->names);
        co_return result<void>();
    }
    done = co_await stop_private(server);
    if (!done || !r.schema) co_return done;
    const std::string options = std::string(throwaway_options) + " -c max_wal_size=256MB";
    done = co_await start_for_upgrade(server, options);
    if (!done) co_return done;
    schema_rehearsal schema(t, server, outcome);
    co_await schema.run();
    co_return co_await stop_private(server);
}

}  // namespace

task<result<rehearsal_outcome>> rehearse_upgrade(rehearsal_request request) {
    rehearsal_outcome outcome;
    task<result<void>> work = run_rehearsal(request, outcome);
    const auto done = co_await in_trial_place(request.trial, std::move(work));
    if (!done) co_return done.error();
    co_return outcome;
}

}  // namespace repld::postgres
