#include "postgres/upgrade/upgrade_trial.hpp"

#include <spdlog/fmt/fmt.h>

#include <memory>
#include <system_error>
#include <utility>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "core/upgrade.hpp"
#include "platform/boottime.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/clone/clone_backup.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/upgrade/upgrade_run.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr duration trial_question_limit = std::chrono::seconds(10);
constexpr duration trial_files_limit = std::chrono::minutes(10);
constexpr duration trial_kill_limit = std::chrono::seconds(30);
constexpr duration trial_kill_again = std::chrono::milliseconds(50);
constexpr duration trial_room_again = std::chrono::seconds(1);
constexpr duration trial_initdb_limit = std::chrono::minutes(5);
constexpr std::chrono::seconds trial_server_limit = std::chrono::minutes(30);
constexpr std::uint64_t trial_rate_max = std::uint64_t{100} * 1024 * 1024;

// Without these a server would not replay the copy's WAL, or pg_upgrade would fail in the copy
// alone.
constexpr const char* carried_question = R"(
SELECT name, setting FROM pg_catalog.pg_settings
WHERE name IN ('shared_preload_libraries', 'dynamic_library_path', 'max_prepared_transactions',
  'max_locks_per_transaction', 'max_replication_slots'))";

void tell_step(const trial_request& r, std::string step) {
    if (r.on_step) r.on_step(std::move(step));
}

task<result<setting_changes>> ask_carried(std::string session) {
    auto opened = co_await connection::open(std::move(session), trial_question_limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query(carried_question, {}, trial_question_limit);
    if (!rows) co_return rows.error();
    setting_changes carried;
    for (std::size_t row = 0; row < rows->size(); ++row)
        carried[rows->text(row, "name")] = rows->text(row, "setting");
    co_return carried;
}

result<void> make_trial_room(const trial_request& r, const clone_source& source) {
    std::uint64_t bytes = source.bytes;
    for (const source_tablespace& each : source.tablespaces) bytes += each.bytes;
    std::error_code failed;
    const auto room = fs::space(r.place.root.parent_path(), failed);
    if (failed) return platform::path_error("use directory", r.place.root.parent_path(), failed);
    if (source.bytes == 0)
        return error{errc::refused, "could not determine the size of the server in time"};
    if (room.available < room_for_trial(bytes))
        return error{
            errc::refused, "not enough disk space for a copy next to the data directory",
            fmt::format("The copy needs {}, and {} is free.", rounded_size(room_for_trial(bytes)),
                        rounded_size(room.available))};
    return make_trial_place(r.place, r.data_directory);
}

struct room_watch {
    bool over = false;  // the trial
    bool full = false;  // it was ended for that
};

error trial_fills_disk() {
    return {errc::refused, "removed the copy because the disk was nearly full"};
}

// Errors: refused (the disk is nearly full).
result<void> look_for_room(const trial_place& place) {
    std::error_code failed;
    const auto room = fs::space(place.root.parent_path(), failed);
    if (failed || !fills_the_disk(room.available)) return {};
    return trial_fills_disk();
}

task<void> watch_room(trial_place place, disk_runner disk, std::shared_ptr<room_watch> watch) {
    for (;;) {
        co_await async::delay(trial_room_again);
        if (watch->over) co_return;
        const auto room = co_await disk(async::job(look_for_room, place), trial_question_limit);
        if (watch->over) co_return;
        if (room || room.error().code != errc::refused) continue;
        watch->full = true;
        std::function<result<void>()> end = [place]() -> result<void> {
            const auto ended = end_trial_programs(place);
            return ended ? result<void>() : result<void>(ended.error());
        };
        static_cast<void>(co_await disk(std::move(end), trial_kill_limit));
    }
}

task<result<void>> order_trial_server(fs::path programs, trial_place place, fs::path data,
                                      std::vector<std::string> more) {
    std::vector<std::string> words{(programs / "pg_ctl").string(),
                                   "-w",
                                   "-s",
                                   "-t",
                                   fmt::to_string(trial_server_limit.count()),
                                   "-D",
                                   data.string(),
                                   "-l",
                                   place.log().string()};
    words.insert(words.end(), more.begin(), more.end());
    const std::string purpose = fmt::format("{} the trial server", more.front());
    process::command what = c_locale_command(std::move(words));
    what.working_dir = place.root;
    co_return co_await run_program(std::move(what), purpose,
                                   trial_server_limit + std::chrono::seconds(10));
}

task<result<void>> copy_for_trial(const trial_request& r, clone_source source, boot_time deadline) {
    clone_options options;
    options.bin_directory = r.old_programs;
    options.transfer.max_rate = trial_rate_max;
    options.on_progress = [say = r.on_step](std::uint64_t done, std::uint64_t total,
                                            const std::string&) {
        if (say && total > 0) say(fmt::format("copying the server: {} %", 100 * done / total));
    };
    copy_target to;
    to.place = r.place.old();
    to.tablespaces = trial_tablespaces(r.place, source.tablespaces);
    to.without_slot = true;
    std::string from = under_name(r.source, copy_name);
    co_return co_await copy_by_backup(std::move(options), std::move(from), std::move(to),
                                      deadline - platform::boot_now());
}

// Both servers are ready for pg_upgrade, except that the old one runs.
task<result<void>> make_both(const trial_request& r, old_properties properties,
                             boot_time deadline) {
    auto source = co_await ask_clone_source(r.session);
    if (!source) co_return std::move(source).error();
    const auto carried = co_await ask_carried(r.session);
    if (!carried) co_return carried.error();
    auto done = co_await r.disk(async::job(make_trial_room, r, *source), trial_files_limit);
    if (!done) co_return done;
    tell_step(r, "copying the server");
    done = co_await copy_for_trial(r, std::move(*source), deadline);
    if (!done) co_return done;
    tell_step(r, "starting the copy");
    const setting_changes settings = trial_settings(*carried, r.place.sockets);
    done = co_await r.disk(async::job(isolate_trial, r.place.old(), settings), trial_files_limit);
    std::vector<std::string> start{"start"};
    if (done)
        done =
            co_await order_trial_server(r.old_programs, r.place, r.place.old(), std::move(start));
    if (!done) co_return done;
    auto arguments = initdb_arguments(properties, r.place.fresh(), {}, r.to);
    done = co_await make_new_data(r.new_programs, std::move(arguments), trial_initdb_limit);
    if (!done) co_return done;
    co_return co_await r.disk(async::job(isolate_trial, r.place.fresh(), settings),
                              trial_files_limit);
}

task<result<void>> run_trial(const trial_request& r, trial_outcome& out) {
    const boot_time deadline = platform::boot_now() + r.limit;
    const auto properties = co_await ask_properties(r.session, trial_question_limit);
    if (!properties) co_return properties.error();
    const auto made = co_await make_both(r, *properties, deadline);
    if (!made) co_return made.error();
    boot_time begun = platform::boot_now();
    const auto lap = [&begun] {
        const boot_time now = platform::boot_now();
        return now - std::exchange(begun, now);
    };
    tell_step(r, "stopping the copy");
    std::vector<std::string> stop{"stop", "-m", "fast"};
    const auto stopped =
        co_await order_trial_server(r.old_programs, r.place, r.place.old(), std::move(stop));
    if (!stopped) co_return stopped.error();
    out.stop = lap();
    upgrade_request request;
    request.old_programs = r.old_programs;
    request.new_programs = r.new_programs;
    request.old.data = r.place.old();
    request.fresh.data = r.place.fresh();
    request.sockets = r.place.sockets;
    request.owner = properties->owner;
    request.on_step = [say = r.on_step](const std::string& step) {
        if (say) say(fmt::format("pg_upgrade on the copy: {}", step));
    };
    request.limit = deadline - platform::boot_now();
    request.old_version = r.from;
    request.logs = r.logs;
    request.disk = r.disk;
    const auto upgraded = co_await run_upgrade(std::move(request));
    result<void> done;
    if (!upgraded) done = upgraded.error();
    out.upgrade = lap();
    std::vector<std::string> start{"start"};
    if (done)
        done =
            co_await order_trial_server(r.new_programs, r.place, r.place.fresh(), std::move(start));
    out.start = lap();
    if (!done) out.failed = done.error();
    // One that is killed leaves its shared memory.
    std::vector<std::string> end{"stop", "-m", "immediate"};
    if (done)
        static_cast<void>(
            co_await order_trial_server(r.new_programs, r.place, r.place.fresh(), std::move(end)));
    co_return result<void>();
}

}  // namespace

task<result<void>> end_trial(trial_place place, disk_runner disk) {
    const boot_time deadline = platform::boot_now() + trial_kill_limit;
    for (int quiet = 0; quiet < 2;) {
        const auto found = std::make_shared<std::size_t>(0);
        std::function<result<void>()> end = [place, found]() -> result<void> {
            const auto ended = end_trial_programs(place);
            if (!ended) return ended.error();
            *found = *ended;
            return {};
        };
        const auto looked = co_await disk(std::move(end), trial_kill_limit);
        if (!looked) co_return looked;
        quiet = *found == 0 ? quiet + 1 : 0;
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out,
                            "could not terminate the processes of the trial upgrade"};
        co_await async::delay(trial_kill_again);
    }
    co_return co_await disk(async::job(clear_trial, place), trial_files_limit);
}

task<result<trial_outcome>> try_upgrade(trial_request request) {
    trial_outcome outcome;
    task<result<void>> work = run_trial(request, outcome);
    const auto done = co_await in_trial_place(request, std::move(work));
    if (!done) co_return done.error();
    co_return outcome;
}

task<result<void>> in_trial_place(trial_request request, task<result<void>> work) {
    const auto swept = co_await end_trial(request.place, request.disk);
    if (!swept) co_return swept.error();
    const auto watch = std::make_shared<room_watch>();
    const auto executor = co_await asio::this_coro::executor;
    async::spawn(executor, watch_room(request.place, request.disk, watch));
    auto tried = co_await std::move(work);
    watch->over = true;
    const auto ended = co_await end_trial(request.place, request.disk);
    if (ended && watch->full) co_return trial_fills_disk();
    if (ended) co_return tried;
    error left = ended.error();
    left.detail = fmt::format("The copy remains in \"{}\": {}. {}", request.place.root.string(),
                              left.message, left.detail);
    left.message = "could not remove the copy used for the trial upgrade";
    left.hint = "repld will remove it at its next start.";
    co_return left;
}

}  // namespace repld::postgres
