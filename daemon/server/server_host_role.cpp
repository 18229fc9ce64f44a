// The tasks that give the server its role: frozen, started, promoted, pointed at an upstream.
#include "async/spawn.hpp"
#include "platform/boottime.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/silence.hpp"
#include "postgres/format/settings_file.hpp"
#include "server/server_host.hpp"
#include "server/server_notes.hpp"
#include "server/task_outcome.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration forget_slot_limit = std::chrono::seconds(5);

}  // namespace

task<server_task_done> server_host::one(freeze_server t) {
    if (last_.core.state == server_state::stopped) {
        // The server does not run, so its settings file is changed for the next start.
        const std::filesystem::path directory = server_.settings().data_directory;
        std::function<result<void>()> empty = [directory]() -> result<void> {
            const auto version = directory / "PG_VERSION";
            std::error_code failed;
            const bool there = std::filesystem::exists(version, failed);
            if (failed)
                return platform::os_error("could not look for file \"" + version.string() + "\"",
                                          failed.value());
            if (!there) return {};
            return postgres::write_auto_settings(directory, {{"primary_conninfo", std::string()}});
        };
        const auto emptied = co_await server_.on_disk(std::move(empty), std::chrono::seconds(2));
        if (!emptied) co_return failed(emptied.error());
        // Somebody may have started it meanwhile, with the file as it was.
        const auto still = co_await server_.observe(look_limit);
        if (still.core.state == server_state::stopped)
            co_return server_task_done{0, true, "", std::nullopt};
        error why{errc::refused, "PostgreSQL was started meanwhile"};
        co_return failed(why);
    }
    const duration drain = t.drains ? drain_limit : duration::zero();
    const auto position = co_await server_.freeze(std::chrono::seconds(2), drain);
    if (!position) co_return failed(position.error());
    co_return server_task_done{0, true, "", *position};
}

task<server_task_done> server_host::one(start_standby t) {
    tasks_.progress().doing = "starting";
    // It waits for WAL that nobody sends, or has to be started with other settings.
    if (last_.core.state == server_state::starting || last_.core.state == server_state::standby) {
        const auto stopped = co_await server_.stop(postgres::stop_mode::fast, start_limit);
        if (!stopped) co_return failed(stopped.error());
    }
    const auto marks = co_await renewal_.marks().find();
    if (!marks) co_return failed(marks.error());
    if (marks->interrupted) {
        // Half rewound: never started, only rewound again or cloned.
        if (t.upstream == 0) {
            error why{errc::refused,
                      "a rewind was interrupted and no leader is known to finish it from"};
            co_return failed(why);
        }
        tasks_.progress().doing = "rewinding";
        rejoin_server again;
        again.upstream = t.upstream;
        again.allowed = context_.policy();
        const auto finished = co_await renewal_.renew(again);
        if (!finished) co_return failed(finished.error());
        tasks_.progress().doing = "starting";
        const auto up = co_await start_from(t.upstream);
        if (!up) co_return failed(up.error());
        co_return server_task_done{0, true, *finished, std::nullopt};
    }
    if (marks->rewound) {
        if (t.upstream == 0) {
            error why{errc::refused,
                      "it was rewound and needs WAL of the leader, and no leader is known"};
            co_return failed(why);
        }
        co_return outcome(co_await start_from(t.upstream));
    }
    const auto started = co_await server_.start_as_standby(start_limit);
    if (started) co_await look();
    co_return outcome(started);
}

task<server_task_done> server_host::one(restart_server t) {
    tasks_.progress().doing = "restarting";
    const auto dead = co_await server_.fence(platform::boot_now(), "the postmaster died");
    if (!dead) co_return failed(dead.error());
    const auto started = co_await server_.start_as_primary(t.deadline - platform::boot_now());
    if (started) co_await look();
    co_return outcome(started);
}

task<server_task_done> server_host::one(promote_server t) {
    tasks_.progress().doing = "promoting";
    const timeline_id parent = last_.core.position ? last_.core.position->timeline : last_.timeline;
    checkpoint_.promised(t.timeline);
    const auto promoted = co_await server_.promote(t.timeline, t.deadline);
    if (!promoted) co_return failed(promoted.error());
    // pg_rewind of other nodes needs a checkpoint on the new timeline. It is written in the
    // background: clients come first.
    async::spawn(executor_, [](server_host* host) -> task<void> {
        asio::steady_timer pause(host->executor_, std::chrono::milliseconds(300));
        co_await pause.async_wait(as_result);
        // A base backup made by hand would inherit it.
        if (host->last_.core.state == server_state::primary) {
            const auto reset = co_await host->server_.query_value(
                "ALTER SYSTEM RESET primary_slot_name", forget_slot_limit);
            if (!reset && host->context_.log)
                host->context_.log->warning("primary_slot_name is left on a primary: " +
                                            reset.error().message);
        }
        const auto done = co_await host->checkpoint_.write();
        if (!done && host->context_.log)
            host->context_.log->warning("could not write a checkpoint after the promotion: " +
                                        done.error().message);
    }(this));
    co_return server_task_done{0, true, "", wal_position{parent, promoted->fork}};
}

task<server_task_done> server_host::one(follow_upstream t) {
    const std::string conninfo = context_.upstream_conninfo(t.upstream);
    if (conninfo.empty()) {
        error why{errc::refused, "node " + std::to_string(t.upstream) + " is not a member"};
        co_return failed(why);
    }
    const postgres::observation before = last_;
    const node_id had = context_.whose_server(before.primary_conninfo);
    std::string bounded = postgres::with_bounded_silence(conninfo);
    const auto done =
        co_await server_.follow(std::move(bounded), postgres::slot_name(context_.self));
    const bool is_member = had != 0 && had != UINT32_MAX;
    if (done && is_member && before.core.upstream == UINT32_MAX) context_.tell(was_copied(before));
    quick_until_ = platform::boot_now() + std::chrono::seconds(3);
    co_return outcome(done);
}

}  // namespace repld
