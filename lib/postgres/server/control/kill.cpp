#include "postgres/server/control/kill.hpp"

#include <spdlog/fmt/fmt.h>

#include <csignal>
#include <string>

#include "async/disk_worker.hpp"
#include "postgres/server/server_state.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;
using asio::experimental::awaitable_operators::operator||;

constexpr duration between_looks = 2ms;
constexpr duration killed_dies_within = 50ms;

process_life life_of(const server_process& p) {
    return {p.pid, p.start_ticks};
}

// The logger outlives its postmaster for as long as any process holds its pipe, such as a
// restore_command that hangs. It cannot change the database, and PostgreSQL starts beside it.
bool is_orphaned_logger(const server_process& p) {
    if (p.kind != server_process_kind::by_directory) return false;
    const auto words = process::command_line(p.pid);
    return !words.empty() && words.front().starts_with("postgres: ") &&
           short_title(words.front()) == "logger";
}

// The kernel frees their memory first, which may take tens of milliseconds.
task<void> wait_for_killed(std::vector<server_process> killed, ended_when ended) {
    const auto executor = co_await asio::this_coro::executor;
    const boot_time dead_by = platform::boot_now() + killed_dies_within;
    for (const auto& p : killed) {
        while (!passed(dead_by) && !has_ended(p, ended)) {
            const auto watch = process::process_watch::open(executor, p.pid, p.start_ticks);
            if (!watch) break;
            const duration wait = ended == ended_when::gone ? until(dead_by) : between_looks;
            co_await until_dead(*watch, wait);
        }
    }
}

task<result<bool>> nobody_lives(async::disk_worker& looking, std::filesystem::path data_directory,
                                duration limit) {
    std::function<result<bool>()> look = [data_directory] {
        // The postmaster ends last. The search for backends costs more, so it comes after that.
        auto alive = find_postmaster(data_directory);
        if (!alive || alive->has_value()) return result<bool>(false);
        const auto left = living_server_processes(data_directory);
        return result<bool>(left && left->empty());
    };
    co_return co_await looking.run(std::move(look), limit);
}

}  // namespace

bool lives(const process_life& process) {
    const auto now = process::look_up(process.pid);
    return now && now->state == process::process_state::alive &&
           now->start_ticks == process.start_ticks;
}

bool has_ended(const server_process& p, ended_when ended) {
    const auto now = process::look_up(p.pid);
    return !now || now->state != process::process_state::alive ||
           now->start_ticks != p.start_ticks || (ended == ended_when::exiting && now->exits);
}

bool is_killed(const process_life& process) {
    const auto now = process::look_up(process.pid);
    return now && now->killed && now->start_ticks == process.start_ticks;
}

result<void> signal_process(const asio::any_io_executor& executor, const process_life& process,
                            int signal) {
    auto handle = process::process_watch::open(executor, process.pid, process.start_ticks);
    if (!handle) {
        if (handle.error().code == errc::unreachable) return {};
        return std::move(handle).error();
    }
    auto sent = handle->send(signal);
    if (!sent && sent.error().code != errc::unreachable) return sent;
    return {};
}

task<void> until_dead(const process::process_watch& postmaster, duration limit) {
    asio::steady_timer timer(co_await asio::this_coro::executor, limit);
    auto& watch = const_cast<process::process_watch&>(postmaster);
    auto either = watch.wait_dead() || timer.async_wait(as_result);
    co_await std::move(either);
}

result<std::vector<server_process>> living_server_processes(
    const std::filesystem::path& data_directory) {
    auto all = all_server_processes(data_directory);
    if (!all) return all;
    // A DBA's shell that stands in the folder cannot write to the database.
    std::erase_if(
        *all, [](const server_process& p) { return !p.server_program || is_orphaned_logger(p); });
    return all;
}

task<result<std::vector<server_process>>> living_server_processes(
    async::disk_worker& looking, std::filesystem::path data_directory, duration limit) {
    std::function<result<std::vector<server_process>>()> work = [data_directory] {
        return living_server_processes(data_directory);
    };
    co_return co_await looking.run(std::move(work), limit);
}

task<bool> wait_for_end(async::disk_worker& looking, std::filesystem::path data_directory,
                        boot_time moment) {
    for (;;) {
        const auto ended = co_await nobody_lives(
            looking, data_directory, std::max<duration>(until(moment), kill_look_limit));
        if (ended && *ended) co_return true;
        if (passed(moment)) co_return false;
        co_await pause_for(between_looks);
    }
}

task<result<void>> kill_all(async::disk_worker& looking, std::filesystem::path data_directory,
                            std::vector<server_process> noted, boot_time deadline,
                            second_look second, ended_when ended) {
    const auto executor = co_await asio::this_coro::executor;
    const auto kill = [&](const server_process& p) {
        static_cast<void>(signal_process(executor, life_of(p), SIGKILL).has_value());
    };
    if (second == second_look::of_caller) {
        // Another look would only find them dying.
        for (const auto& p : noted) kill(p);
        co_await wait_for_killed(noted, ended);
    }
    const int enough = second == second_look::own ? 2 : 1;
    int empty_looks = 0;
    for (;;) {
        for (const auto& p : noted) kill(p);
        auto living = co_await living_server_processes(looking, data_directory, kill_look_limit);
        std::vector<server_process> targets = living ? *living : std::vector<server_process>{};
        // One that has gone since the look may have forked before: it counts for this round.
        if (ended == ended_when::exiting)
            std::erase_if(targets, [](const server_process& p) { return p.exits; });
        for (const auto& p : noted) {
            if (!has_ended(p, ended)) targets.push_back(p);
        }
        for (const auto& p : targets) kill(p);
        empty_looks = living && targets.empty() ? empty_looks + 1 : 0;
        if (empty_looks == enough) co_return result<void>{};
        if (passed(deadline)) {
            if (!living) co_return std::move(living).error();
            error e = time_is_up("terminate all PostgreSQL processes");
            if (!targets.empty()) {
                e.detail =
                    fmt::format("Process {} ({}) and {} others are still running.",
                                targets.front().pid, targets.front().comm, targets.size() - 1);
            }
            co_return e;
        }
        const bool none = targets.empty();
        co_await wait_for_killed(std::move(targets), ended);
        if (none) co_await pause_for(between_looks);
    }
}

}  // namespace repld::postgres
