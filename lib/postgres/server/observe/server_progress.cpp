#include "postgres/server/observe/server_progress.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/disk_worker.hpp"
#include "postgres/gate/gate_state.hpp"
#include "postgres/server/session/reload.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

constexpr duration activity_limit = std::chrono::milliseconds(500);

process_activity activity_of(const server_child& child) {
    process_activity found;
    found.pid = child.pid;
    found.start_ticks = child.start_ticks;
    found.role = child.role;
    if (found.role == server_role::session || found.role == server_role::other) return found;
    found.segment = segment_in_title(child.title);
    // The counters of the whole process include its children's, such as a restore_command that
    // fetches the same file at every retry.
    const std::string counters = fmt::format("task/{}/io", child.pid);
    parse_io_counters(process::read_proc(child.pid, counters.c_str()), found);
    const process_rest rest = rest_of(child.pid).value_or(process_rest{});
    found.sleeps = rest.sleeps;
    found.in_disk_wait = rest.state == 'D';
    if (rest.state == 'S') {
        // The kernel function in which it sleeps; some kernels do not name it.
        const std::string where = process::read_proc(child.pid, "wchan");
        found.idle = where.size() <= 1 || where.find("poll") != std::string::npos ||
                     where.find("select") != std::string::npos || where.starts_with("do_wait");
    }
    return found;
}

result<server_activity> activity_of_children(pid_t postmaster) {
    const auto children = server_children(postmaster);
    if (!children) return children.error();
    server_activity all;
    for (const server_child& child : *children) all.push_back(activity_of(child));
    return all;
}

}  // namespace

task<std::optional<server_activity>> sample_activity(server_base& server) {
    if (!lives(server.last_postmaster)) co_return server_activity();
    auto sample = co_await server.looking.run(
        async::job(activity_of_children, server.last_postmaster.pid), activity_limit);
    if (!sample) co_return std::nullopt;
    co_return std::move(*sample);
}

void progress_deadline::extend() {
    if (!fixed_) at_ = platform::boot_now() + stall_limit_;
}

task<void> progress_deadline::poll() {
    if (!passed(next_sample_)) co_return;
    next_sample_ = platform::boot_now() + progress_interval;
    // A service command may have started it just now.
    if (!lives(server_.last_postmaster)) static_cast<void>(co_await server_.find(activity_limit));
    const auto sample = co_await sample_activity(server_);
    if (!sample) co_return;
    const bool advanced = meter_.advanced(work_, *sample);
    if (advanced || waits_for_gate(*sample)) {
        extend();
    } else if (work_ == server_work::recovery) {
        const auto fetch = co_await server_.looking.run(
            async::job(read_fetch_record, server_.settings.data_directory, fetch_kind::segment),
            activity_limit);
        if (fetch && fetch->outcome == fetch_outcome::running &&
            (fetch->is_first || fetch->slowest != duration::zero()))
            extend();
    }
    co_await examine(*sample, advanced);
}

// The gate waits that long only for WAL that recovery needs, and has its own limits.
bool progress_deadline::waits_for_gate(const server_activity& sample) {
    constexpr duration long_wait = std::chrono::seconds(3);
    pid_t gate = 0;
    for (const process_activity& each : sample)
        if (each.role == server_role::startup)
            for (const auto& child :
                 process::children_of(each.pid).value_or(std::vector<process::process_info>()))
                if (child.comm == "repld-gate") gate = child.pid;
    if (gate != gate_.first) gate_ = {gate, platform::boot_now()};
    return gate != 0 && passed(gate_.second + long_wait);
}

task<void> progress_deadline::examine(const server_activity&, bool) {
    co_return;
}

task<void> progress_deadline::expiry() {
    while (!passed(at_)) {
        co_await pause_for(until(std::min(at_, next_sample_)));
        co_await poll();
    }
}

error stalled_command(const service_command& command) {
    return {errc::io, "could not " + command.purpose,
            fmt::format("postgres.service.{} timed out, and PostgreSQL made no progress.",
                        command.name)};
}

task<result<void>> progress_deadline::run(service_command command) {
    using asio::experimental::awaitable_operators::operator||;
    constexpr duration unlimited = std::chrono::hours(24 * 7);
    error late = stalled_command(command);
    auto either = server_.run_service(std::move(command), unlimited) || expiry();
    auto first = co_await std::move(either);
    if (first.index() != 0) co_return late;
    co_return std::get<0>(std::move(first));
}

}  // namespace repld::postgres
