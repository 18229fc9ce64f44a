#include "postgres/clone/clone.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/clone/clone_backup.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/clone/clone_swap.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/format/tls_files.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/upgrade/seeded_copy.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

constexpr duration programs_limit = 10s;
// The limit for renames and small files. Only a disk that hangs uses it up.
constexpr duration finish_limit = 10min;
// For steps inside this process that move much data and do not report their progress.
constexpr duration unobserved_limit = 48h;

// The command chooses where it restores tablespaces, and repld cannot move them afterwards.
result<void> judge_command(const fs::path& data_directory, const clone_options& options) {
    if (!options.tablespaces.empty())
        return error{errc::usage, "--tablespace-mapping cannot be used with a clone command",
                     "Map the tablespaces in the command itself."};
    if (options.verify)
        return error{errc::usage,
                     "pg_verifybackup cannot verify a backup restored by a clone command"};
    if (!has_tablespaces(data_directory)) return {};
    return error{
        errc::refused, "cannot use a clone command on a node that has tablespaces",
        "The command would overwrite the tablespaces of the existing data directory.",
        "Clone from another node with --from NAME, or let it overwrite them with --in-place."};
}

// None for a clone command, which cannot place them.
result<std::vector<tablespace_place>> plan_tablespaces(const fs::path& data_directory,
                                                       const clone_source& source,
                                                       const clone_options& options) {
    if (options.command.empty())
        return choose_tablespaces(source, options.tablespaces, data_directory,
                                  is_own_data(data_directory, source, options));
    if (auto fits = judge_command(data_directory, options); !fits) return std::move(fits).error();
    return std::vector<tablespace_place>();
}

result<copy_target> prepare_target(const fs::path& data_directory, const clone_source& source,
                                   const clone_options& options) {
    auto spaces = plan_tablespaces(data_directory, source, options);
    if (!spaces) return std::move(spaces).error();
    if (auto made = make_clone_place(data_directory, options.command); !made)
        return std::move(made).error();
    copy_target out{
        clone_place(data_directory), {}, staged_wal(data_directory), source.counts_everybody};
    if (!options.command.empty()) return out;
    out.tablespaces = std::move(*spaces);
    auto staged = stage_tablespaces(out.tablespaces);
    if (staged) staged = check_room(room_for_clone(source, out.tablespaces, data_directory), {});
    if (staged) return out;
    remove_staged_tablespaces(out.tablespaces);
    return std::move(staged).error();
}

task<result<void>> fill(clone_options options, std::string source_conninfo, clone_source source,
                        copy_target to) {
    if (!options.command.empty()) {
        if (options.on_progress) options.on_progress(0, 0, "restoring with the clone command");
        restore_request request = request_for_command(options, source, to.place);
        auto restored = co_await restore_by_command(std::move(request));
        if (!restored || to.wal.empty()) co_return restored;
        co_return co_await options.disk(async::job(move_wal_out, to.place, to.wal),
                                        unobserved_limit);
    }
    const fs::path place = to.place;
    const auto copied =
        co_await copy_by_backup(options, std::move(source_conninfo), std::move(to), options.limit);
    if (!copied) co_return copied;
    co_return co_await options.disk(async::job(remove_copied_leftovers, place), finish_limit);
}

// The restored restore_command. The restore tool has put the folder into it in which it was
// started.
result<std::optional<std::string>> restored_command(const fs::path& place,
                                                    const fs::path& data_directory) {
    auto found = read_users_entry(place, restore_parameter);
    if (!found || !*found) return found;
    std::string text = **found;
    const std::string from = place.string();
    for (auto at = text.find(from); at != std::string::npos; at = text.find(from, at + 1))
        text.replace(at, from.size(), data_directory.string());
    return std::optional(text);
}

// Returns the changes that postgresql.auto.conf still needs.
result<setting_changes> configure(const fs::path& place, const fs::path& data_directory,
                                  const finished_copy& copy, const fs::path& saved) {
    std::error_code failed;
    setting_changes changes{{"primary_conninfo", ""}, {"primary_slot_name", ""}};
    const bool outside = conf_outside(data_directory).has_value();
    if (!saved.empty()) {
        const auto put = copy.replaces_unrelated ? merge_local_files(saved, place)
                                                 : restore_local_files(saved, place);
        if (!put) return put.error();
        if (!copy.replaces_unrelated || outside || fs::exists(saved / "postgresql.conf", failed))
            return changes;
    }
    if (outside) {
        // The configuration outside says where this server listens. Values that ALTER SYSTEM has
        // set at the source would override it.
        for (const char* name : address_settings) changes[name] = std::nullopt;
    } else if (fs::exists(place / "postgresql.conf", failed)) {
        for (const auto& [name, value] : copy.addresses) {
            const auto own = read_auto_setting(place, name);
            if (saved.empty() || !own || !*own) changes[name] = value;
        }
    }
    return changes;
}

// A new disk may have a postgresql.auto.conf from the failed start of a server that is gone.
bool has_configuration(const clone_options& options) {
    std::error_code failed;
    const auto& from = options.keep_config_from;
    return from && fs::exists(*from / "PG_VERSION", failed) &&
           fs::exists(*from / "postgresql.auto.conf", failed);
}

// What the copy's configuration depends on, determined while the old data is still in place.
struct config_plan {
    bool replaces_unrelated = false;
    adapted_settings addresses{};
};

result<config_plan> plan_config(const fs::path& data_directory, const clone_source& source,
                                const clone_options& options) {
    config_plan plan;
    plan.replaces_unrelated =
        stored_system_identifier(data_directory) && !is_own_data(data_directory, source, options);
    const auto own = conninfo::parse(options.own_conninfo);
    if (!own) return own.error();
    const auto local = conninfo::parse(options.local_conninfo);
    if (!local) return local.error();
    plan.addresses = adapt_settings(source.settings, *own, *local, local_interfaces());
    const bool default_conf =
        plan.replaces_unrelated && is_initdb_default(data_directory, "postgresql.conf");
    if (conf_outside(data_directory) || (has_configuration(options) && !default_conf))
        plan.addresses.warning.clear();
    return plan;
}

// A generated certificate is lost with the data directory, while a configuration outside it stays.
result<void> settle_certificate(const fs::path& place, const fs::path& data_directory) {
    const server_configuration conf = read_server_configuration(data_directory, place);
    if (!conf.has_tls() || conf.value("ssl_cert_file", default_certificate) != default_certificate)
        return {};
    std::error_code failed;
    if (!fs::exists(place / default_certificate, failed) && conf.from_setup.contains("ssl"))
        return generate_certificate(place);
    // set_mode() may have let the group read it, which PostgreSQL refuses.
    if (is_generated_certificate(place / default_certificate))
        fs::permissions(place / default_key, fs::perms::owner_read | fs::perms::owner_write,
                        failed);
    return {};
}

result<void> saved_and_finished(const fs::path& data_directory, const clone_options& options,
                                const finished_copy& copy) {
    if (auto free = check_no_server(data_directory); !free) return free;
    if (copy.seeded)
        if (auto same = check_unchanged(*copy.seeded, data_directory); !same) return same;
    const fs::path place = clone_place(data_directory);
    const fs::path staging = place.string() + "-config";
    std::error_code failed;
    fs::remove_all(staging, failed);
    fs::path saved;
    if (has_configuration(options)) {
        saved = staging;
        if (auto done = save_local_files(*options.keep_config_from, saved); !done) return done;
        // Nobody chose initdb's defaults, and they would replace files that somebody did write.
        for (const char* name : {"postgresql.conf", "pg_hba.conf", "pg_ident.conf"})
            if (copy.replaces_unrelated && is_initdb_default(*options.keep_config_from, name) &&
                fs::exists(place / name, failed))
                fs::remove(saved / name, failed);
    }
    // First, so that files written into it later get the same mode.
    if (auto set = set_mode(place, mode_of_copy(place, data_directory)); !set) return set;
    auto done = make_standby(place, data_directory, options, copy, saved);
    fs::remove_all(staging, failed);
    if (done) done = settle_certificate(place, data_directory);
    if (!done) return done;
    const auto swap = plan_clone_swap(data_directory, copy.tablespaces);
    if (!swap) return swap.error();
    return run_clone_swap({*swap, copy.seeded != nullptr});
}

// Its tables are links.
void needs_no_room(clone_source& source) {
    source.bytes = 0;
    for (source_tablespace& each : source.tablespaces) each.bytes = 0;
}

// The copy is also useful without it, if the WAL happens to last.
task<std::shared_ptr<wal_reservation>> reserve(clone_options options, std::string source) {
    if (options.upstream_conninfo.empty() || !options.command.empty()) co_return nullptr;
    auto begun = co_await wal_reservation::begin(options.upstream_conninfo, std::move(source));
    if (begun) co_return std::move(*begun);
    if (options.on_warning)
        options.on_warning(fmt::format("could not reserve the WAL that the clone will need: {} {}",
                                       begun.error().message, begun.error().detail));
    co_return nullptr;
}

// A failed pg_basebackup signals its WAL streamer, but does not wait for it to exit.
task<void> await_unused(fs::path data_directory, disk_runner disk) {
    constexpr int polls_max = 50;
    const std::function<result<void>()> check = [data_directory] {
        return check_unused(clone_place(data_directory));
    };
    for (int poll = 0; poll < polls_max; ++poll) {
        const auto unused = co_await disk(check, finish_limit);
        if (unused || unused.error().code != errc::refused) co_return;
        co_await async::delay(100ms);
    }
}

}  // namespace

result<void> check_no_server(const fs::path& data_directory) {
    std::error_code failed;
    if (!fs::exists(data_directory, failed)) return {};
    auto living = living_server_processes(data_directory);
    if (!living) return std::move(living).error();
    std::erase_if(*living, [](const auto& p) { return has_ended(p, ended_when::exiting); });
    if (living->empty()) return {};
    return error{errc::refused, "cannot clone while PostgreSQL is running",
                 fmt::format(R"(Process {} is using data directory "{}".)", living->front().pid,
                             data_directory.string())};
}

bool is_own_data(const fs::path& data_directory, const clone_source& source,
                 const clone_options& options) {
    const auto stored = stored_system_identifier(data_directory);
    if (stored && *stored == source.system_identifier) return true;
    const auto mark = read_mark(data_directory);
    return mark && *mark && options.owner && (*mark)->owner.identity == options.owner->identity &&
           (*mark)->owner.cluster == options.owner->cluster;
}

restore_request request_for_command(const clone_options& options, const clone_source& source,
                                    const fs::path& folder) {
    return {.bin_directory = options.bin_directory,
            .folder = folder,
            .command = options.command,
            .system_identifier = source.system_identifier,
            .history = options.history,
            .disk = options.disk,
            .stall_limit = options.limit,
            .major = source.major};
}

result<void> make_standby(const fs::path& place, const fs::path& data_directory,
                          const clone_options& options, const finished_copy& copy,
                          const fs::path& saved) {
    for (const char* name : {"recovery.signal", "promote"}) {
        if (auto gone = platform::remove_file_durably(place / name); !gone) return gone;
    }
    if (auto dropped = drop_reservations(place); !dropped) return dropped;
    const auto archive = options.command.empty() ? result<std::optional<std::string>>(std::nullopt)
                                                 : restored_command(place, data_directory);
    if (!archive) return archive.error();
    auto configured = configure(place, data_directory, copy, saved);
    if (!configured) return configured.error();
    setting_changes changes = std::move(*configured);
    if (*archive) {
        const auto kept = read_users_entry(place, restore_parameter);
        if (saved.empty() || copy.replaces_unrelated || !kept || !*kept)
            changes["restore_command"] = **archive;
    }
    if (auto written = write_auto_settings(place, changes); !written) return written;
    // The copy has the mark of its source, or, if the configuration is kept, the mark of the
    // replaced server.
    member_mark mark;
    if (options.owner) mark.owner = *options.owner;
    // The source was shut down and is no backup, so its data have not changed since.
    if (const auto control = stored_control_of(place); options.seed && control)
        mark.from = *control;
    auto marked = options.owner ? write_mark(place, mark) : remove_mark(place);
    if (!marked) return marked;
    return put_standby_signal(place);
}

task<result<void>> check_copy(std::string source_conninfo, fs::path data_directory,
                              clone_options options) {
    const auto source = co_await ask_clone_source(under_name(source_conninfo, copy_name));
    if (!source) co_return source.error();
    std::function<result<void>()> check = [=]() -> result<void> {
        if (auto spaces = plan_tablespaces(data_directory, *source, options); !spaces)
            return std::move(spaces).error();
        return check_transfer(options.transfer, source->major);
    };
    co_return co_await options.disk(std::move(check), finish_limit);
}

task<result<finished_copy>> copy_beside(std::string source_conninfo, fs::path data_directory,
                                        clone_options options) {
    source_conninfo = under_name(source_conninfo, copy_name);
    options.upstream_conninfo = under_name(options.upstream_conninfo, copy_name);
    auto source = co_await ask_clone_source(source_conninfo);
    if (!source) co_return std::move(source).error();
    auto programs = co_await server_programs_version(options.bin_directory, programs_limit);
    if (!programs) co_return std::move(programs).error();
    fs::path others;
    std::vector<fs::path> places;
    if (*programs != source->major && options.other_programs)
        places = options.other_programs(source->major);
    if (!places.empty()) {
        auto found = co_await find_programs(std::move(places), source->major, programs_limit);
        if (!found) co_return std::move(found).error();
        options.bin_directory = others = *found;
    } else if (*programs != source->major) {
        co_return error{
            errc::refused, "cannot clone a server of a different major version",
            fmt::format(
                "The source runs PostgreSQL {}, but the binaries on this host are version {}.",
                source->major, *programs)};
    }
    if (auto fits = check_transfer(options.transfer, source->major); !fits) co_return fits.error();
    if (options.seed) needs_no_room(*source);
    const auto to = std::make_shared<copy_target>();
    const auto plan = std::make_shared<config_plan>();
    std::function<result<void>()> work = [to, plan, data_directory, options,
                                          source = *source]() -> result<void> {
        auto planned = plan_config(data_directory, source, options);
        if (!planned) return std::move(planned).error();
        *plan = std::move(*planned);
        auto made = prepare_target(data_directory, source, options);
        if (!made) return std::move(made).error();
        *to = std::move(*made);
        return {};
    };
    auto done = co_await options.disk(std::move(work), finish_limit);
    finished_copy copy;
    copy.programs = others;
    if (done) {
        copy.tablespaces = to->tablespaces;
        copy.replaces_unrelated = plan->replaces_unrelated;
        copy.addresses = plan->addresses.changes;
        copy.warning = plan->addresses.warning;
    }
    if (done && options.seed) {
        auto seeded =
            co_await unpack_seed(options, *to, source->system_identifier, unobserved_limit);
        if (seeded) copy.seeded = std::move(*seeded);
        if (!seeded) done = std::move(seeded).error();
    } else if (done) {
        copy.wal = co_await reserve(options, source_conninfo);
        // Nothing else keeps the WAL that the copy needs.
        if (copy.wal && to->without_slot) copy.wal->hold();
        done = co_await fill(options, source_conninfo, std::move(*source), *to);
    }
    if (done) {
        if (copy.wal) copy.wal->hold();
        co_return copy;
    }
    error why = std::move(done).error();
    // A restore continues with the files that are there. Half a base backup is useless.
    if (!options.command.empty() && why.code != errc::refused) {
        why.detail += " The restored files are kept for the next attempt.";
        co_return why;
    }
    co_await await_unused(data_directory, options.disk);
    std::function<result<void>()> tidy = [data_directory, to] {
        remove_staged_tablespaces(to->tablespaces);
        return clear_clone_place(data_directory);
    };
    const auto tidied = co_await options.disk(std::move(tidy), finish_limit);
    if (!tidied)
        why.detail +=
            fmt::format(" The incomplete clone could not be removed: {}.", tidied.error().message);
    co_return why;
}

task<result<void>> put_in_place(finished_copy copy, fs::path data_directory,
                                clone_options options) {
    const disk_runner disk = options.disk;
    const auto wal = std::exchange(copy.wal, nullptr);  // belongs to the event loop
    const fs::path programs = copy.programs;
    const auto warn = options.on_warning;
    const auto home = std::make_shared<server_home>();
    std::function<result<void>()> work = [copy = std::move(copy), data_directory, home,
                                          options = std::move(options)] {
        auto finished = saved_and_finished(data_directory, options, copy);
        home->data = data_directory;
        if (const auto file = conf_outside(data_directory))
            home->configuration = file->parent_path();
        return finished;
    };
    auto done = co_await disk(std::move(work), finish_limit);
    if (!done || programs.empty()) co_return done;
    // The configuration that is kept comes from the earlier version.
    const auto left_out = co_await leave_unknown_out(programs, *home, disk, programs_limit);
    for (const std::string& setting : left_out.value_or(std::vector<std::string>{}))
        if (warn)
            warn(fmt::format(
                "omitting parameter {}, which does not exist in this PostgreSQL version", setting));
    if (!left_out && warn) warn(to_string(left_out.error()));
    co_return done;
}

task<result<void>> drop_copy(fs::path data_directory, disk_runner disk) {
    co_return co_await disk(async::job(clear_clone_place, data_directory), finish_limit);
}

task<result<void>> sweep_copy(fs::path data_directory, disk_runner disk) {
    co_return co_await disk(async::job(sweep_clone_place, data_directory), finish_limit);
}

task<result<void>> clone(std::string source_conninfo, fs::path data_directory,
                         clone_options options) {
    auto free = co_await options.disk(async::job(check_no_server, data_directory), finish_limit);
    if (!free) co_return free;
    auto copy = co_await copy_beside(std::move(source_conninfo), data_directory, options);
    if (!copy) co_return std::move(copy).error();
    auto done = co_await put_in_place(std::move(*copy), data_directory, options);
    if (done) co_return done;
    const auto tidied = co_await drop_copy(data_directory, options.disk);
    if (!tidied) {
        error e = std::move(done).error();
        e.detail += fmt::format(" The clone could not be removed: {}.", tidied.error().message);
        co_return e;
    }
    co_return done;
}

}  // namespace repld::postgres
