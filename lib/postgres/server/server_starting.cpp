// Recovery that waits for WAL from an upstream before the server accepts connections. A rewound
// server is consistent only with the WAL that its source wrote meanwhile.
#include "postgres/server/server_starting.hpp"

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
    const auto children = process::children_of(postmaster);
    if (!children) return 0;
    pid_t startup = 0;
    for (const auto& child : *children) {
        const auto words = process::command_line(child.pid);
        if (words.empty()) continue;
        if (is_walreceiver_title(words.front())) return 0;
        if (is_startup_title(words.front())) startup = child.pid;
    }
    if (startup == 0) return 0;
    const auto own = process::children_of(startup);
    return own && own->empty() ? startup : 0;
}

}  // namespace

task<bool> halted_recovery::waits_for_upstream(process_life postmaster, duration limit) {
    std::function<result<pid_t>()> look = [pid = postmaster.pid] {
        return result<pid_t>(lonely_startup(pid));
    };
    const auto startup = co_await server_.looking.run(std::move(look), limit);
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

}  // namespace repld::postgres
