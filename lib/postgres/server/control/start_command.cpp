#include "postgres/server/control/start_command.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "async/spawn.hpp"
#include "postgres/server/observe/server_progress.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::postgres {
namespace {

constexpr duration start_command_poll_interval = std::chrono::milliseconds(5);
constexpr duration command_find_limit = std::chrono::milliseconds(500);
// pg_ctlcluster probes a server that has died under it for six seconds.
constexpr duration command_patience = std::chrono::seconds(8);

// `moment` may change meanwhile.
task<void> until_moment(const boot_time& moment) {
    while (!passed(moment)) co_await pause_for(start_command_poll_interval);
}

// Kills the command of a start that fails or is cancelled.
struct command_guard {
    explicit command_guard(boot_time& moment) : kill_at(moment) {}
    command_guard(const command_guard&) = delete;
    command_guard& operator=(const command_guard&) = delete;
    ~command_guard() {
        if (kill_at == boot_time::max()) kill_at = boot_time{};
    }
    boot_time& kill_at;
};

}  // namespace

struct start_command::execution {
    boot_time kill_at = boot_time::max();
    bool in_background = false;
    std::optional<result<void>> outcome{};
};

task<void> start_command::supervise(std::shared_ptr<server_base> server,
                                    std::shared_ptr<execution> running, service_command what) {
    using asio::experimental::awaitable_operators::operator||;
    constexpr duration unlimited = std::chrono::hours(24 * 7);
    const std::string name = what.name;
    auto either = server->run_service(std::move(what), unlimited) || until_moment(running->kill_at);
    auto first = co_await std::move(either);
    result<void> outcome = error{errc::timed_out, "", "It did not return, and was killed."};
    if (first.index() == 0) outcome = std::get<0>(std::move(first));
    if (!outcome && running->in_background)
        server->note(note_level::warning,
                     fmt::format("postgres.service.{} failed after PostgreSQL had started: {}",
                                 name, outcome.error().detail));
    running->outcome = std::move(outcome);
}

task<result<void>> start_command::run(service_command what, progress_deadline& deadline,
                                      duration limit) {
    error late = stalled_command(what);
    const auto running = last_ = std::make_shared<execution>();
    const command_guard guard(running->kill_at);
    async::spawn(server_.executor, supervise(server_.shared_from_this(), running, std::move(what)));
    for (;;) {
        const auto found = co_await server_.find(command_find_limit);
        if (running->outcome) co_return *running->outcome;
        if (found && found->has_value() && (*found)->file.status == postmaster_status::ready) break;
        co_await deadline.poll();
        if (passed(deadline.at())) co_return late;
        co_await pause_for(start_command_poll_interval);
    }
    running->in_background = true;
    running->kill_at = platform::boot_now() + limit;
    co_return result<void>{};
}

task<void> start_command::wait() {
    const auto running = last_;
    const boot_time latest = platform::boot_now() + command_patience;
    while (running && !running->outcome && !passed(latest))
        co_await pause_for(start_command_poll_interval);
}

task<void> start_command::finish() {
    const auto running = last_;
    if (!running) co_return;
    running->kill_at = std::min(running->kill_at, platform::boot_now() + command_patience);
    while (!running->outcome) co_await pause_for(start_command_poll_interval);
}

}  // namespace repld::postgres
