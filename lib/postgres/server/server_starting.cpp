// Recovery that waits for WAL from an upstream before the server accepts connections. A rewound
// server is consistent only with the WAL that its source wrote meanwhile.
#include "postgres/server/server_starting.hpp"

#include <spdlog/fmt/fmt.h>

#include "postgres/format/controldata.hpp"
#include "postgres/server/server_limits.hpp"
#include "postgres/server/server_reload.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// Recovery that makes progress reads and writes, so it is not in one sleep for that long.
constexpr duration long_sleep = 200ms;

// The startup process. 0 if it has help: a walreceiver brings WAL, or a child of its own runs
// restore_command.
pid_t lonely_startup(pid_t postmaster) {
    const auto children = server_children(postmaster);
    if (!children) return 0;
    pid_t startup = 0;
    for (const auto& child : *children) {
        if (is_walreceiver_title(child.title)) return 0;
        if (is_startup_title(child.title)) startup = child.pid;
    }
    if (startup == 0) return 0;
    const auto own = process::children_of(startup);
    return own && own->empty() ? startup : 0;
}

}  // namespace

task<bool> halted_recovery::waits_for_upstream(process_life postmaster, duration limit) {
    const auto startup =
        co_await server_.looking.run(async::job(lonely_startup, postmaster.pid), limit);
    const auto rest = startup && *startup != 0 ? rest_of(*startup) : std::nullopt;
    if (!rest || rest->state != 'S') {
        asleep_ = {};
        co_return false;
    }
    const boot_time now = platform::boot_now();
    if (asleep_.startup != *startup || asleep_.sleeps != rest->sleeps)
        asleep_ = {*startup, rest->sleeps, now};
    co_return now - asleep_.since >= long_sleep;
}

// From 14 on a running standby pauses its replay for good instead, and refuses to be promoted.
task<void> halted_recovery::explain_pause(observation& seen, pid_t startup, boot_time deadline) {
    if (!seen.replay_paused) {
        paused_ = {};
        co_return;
    }
    if (paused_.startup != startup || paused_.replay != seen.replay) {
        auto rows = co_await link_.statement_until(
            "SELECT name, setting FROM pg_catalog.pg_settings WHERE name IN ('max_connections', "
            "'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions', "
            "'max_locks_per_transaction')",
            deadline);
        const auto control = co_await read_control_data(
            server_.settings.bin_directory, server_.settings.data_directory, until(deadline));
        if (!rows || !control) co_return;
        limit_values own;
        for (std::size_t row = 0; row < rows->size(); ++row)
            own[rows->text(row, "name")] = rows->number(row, "setting").value_or(0);
        paused_ = {startup, seen.replay, too_low(own, control->primary_limits)};
    }
    if (!paused_.why.empty())
        seen.core.start_again = fmt::format(
            "replay is paused because parameters are lower than on the primary: {}", paused_.why);
}

}  // namespace repld::postgres
