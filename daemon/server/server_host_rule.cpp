// The tasks of synchronous mode, commit hold and switchover.
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "server/server_host.hpp"
#include "server/task_outcome.hpp"

namespace repld {

namespace {

constexpr duration seal_limit = std::chrono::seconds(2);
// A leader that waits for flushes or for a new rule sees them soon.
constexpr duration quick_after_change = std::chrono::seconds(2);

}  // namespace

task<server_task_done> server_host::one(set_commit_rule t) {
    quick_until_ = platform::boot_now() + quick_after_change;
    if (last_.core.state == server_state::primary && !last_.promotion_under_way) {
        // Left by a fence that was not carried out, it would turn this primary into a standby at
        // the next crash of a backend (R32).
        const std::filesystem::path signal =
            std::filesystem::path(server_.settings().data_directory) / "standby.signal";
        std::function<result<void>()> remove = [signal]() -> result<void> {
            std::error_code ec;
            if (!std::filesystem::exists(signal, ec)) return {};
            return platform::remove_file_durably(signal);
        };
        const auto removed = co_await server_.on_disk(std::move(remove), seal_limit);
        if (!removed) co_return failed(removed.error());
    }
    auto names = context_.member_names();
    const auto effect = co_await server_.set_commit_rule(t.rule, std::move(names), t.deadline);
    if (!effect) co_return failed(effect.error());
    wal_position reached{last_.timeline, effect->position};
    // A standby reports the end of the WAL that it has received.
    if (!reached.end.valid() && last_.core.position) reached = *last_.core.position;
    co_return server_task_done{0, true, "", reached, false};
}

task<server_task_done> server_host::one(catch_up t) {
    tasks_.progress().doing = "fetching WAL";
    const std::string source = context_.upstream_conninfo(t.source);
    if (source.empty()) {
        error why{errc::refused, "node " + std::to_string(t.source) + " is not a member"};
        co_return failed(why);
    }
    const auto reached = co_await server_.catch_up(source, t.target, t.deadline);
    if (!reached) co_return failed(reached.error());
    co_return server_task_done{0, true, "", *reached, false};
}

task<server_task_done> server_host::one(checkpoint_server t) {
    const auto done = co_await server_.checkpoint(t.deadline - platform::boot_now());
    if (!done) co_return failed(done.error());
    // The last step before the stop, since clients wait from now on.
    tasks_.progress().doing = holding;
    co_await context_.hold_clients();
    co_return server_task_done{0, true, "", std::nullopt, false};
}

task<server_task_done> server_host::one(stop_server t) {
    tasks_.progress().doing = "stopping for a switchover";
    const auto report = co_await server_.stop_watched(t);
    if (!report) co_return failed(report.error());
    if (!report->stopped) {
        const char* cause =
            t.follows_progress ? "the shutdown does not finish: " : "--timeout has expired: ";
        error why{errc::timed_out, cause + report->kept_by};
        co_return failed(why);
    }
    co_return server_task_done{0, true, "", report->checkpoint, false};
}

task<server_task_done> server_host::one(seal_server) {
    const auto sealed = co_await server_.seal(seal_limit);
    if (!sealed) co_return failed(sealed.error());
    co_return server_task_done{0, true, "", std::nullopt, false};
}

}  // namespace repld
