#include "server/server_sessions.hpp"

#include <spdlog/fmt/fmt.h>

#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/session/walsender_room.hpp"

namespace repld {

namespace {

// A daemon that takes a lease over has little time. If the server hangs for longer, the lease is
// lost anyway.
constexpr duration sessions_limit = std::chrono::seconds(1);
constexpr duration duplicates_limit = std::chrono::seconds(1);
constexpr duration duplicates_report_interval = std::chrono::minutes(10);

}  // namespace

// False: the server hangs, or does not let repld in. One that does not run, or lets nobody in yet,
// has no sessions.
task<bool> server_sessions::try_to_end(duration limit) {
    const auto ended = co_await server_.end_earlier_sessions(limit);
    if (ended && *ended > 0)
        events_.log.info(
            fmt::format("terminated {} sessions left by a previous repld process", *ended));
    if (ended) co_return true;
    const bool lets_in_later =
        ended.error().code == errc::postgres && !postgres::is_not_up(ended.error());
    co_return ended.error().code != errc::timed_out && !lets_in_later;
}

task<void> server_sessions::end_earlier() {
    may_linger_ = !co_await try_to_end(sessions_limit);
    if (may_linger_)
        events_.log.warning(
            "timed out terminating the sessions of a previous repld process; retrying");
}

task<void> server_sessions::end_lingering() {
    if (may_linger_) may_linger_ = !co_await try_to_end(sessions_limit);
}

task<void> server_sessions::terminate_duplicate_walsenders(postgres::observation seen) {
    for (const standby_seen& standby : seen.core.standbys) {
        if (standby.connections < 2) continue;
        const auto ended =
            co_await server_.terminate_duplicate_walsenders(standby.id, duplicates_limit);
        const boot_time now = platform::boot_now();
        if (!ended || ended->empty() || now - duplicates_reported_ < duplicates_report_interval)
            continue;
        duplicates_reported_ = now;
        note n;
        n.level = severity::error;
        n.name = "namesake";
        n.text = fmt::format(
            "terminating the replication connections of a server at {} that uses the name of node "
            "{}: its confirmations would count as that node's. Give it another application_name in "
            "primary_conninfo",
            *ended, standby.id);
        events_.record(n);
    }
}

task<void> server_sessions::free_walsenders(postgres::observation seen,
                                            postgres::member_names members) {
    for (const postgres::sender_facts& sender : postgres::walsenders_in_the_way(seen, members)) {
        // The session may have begun to commit since the look.
        const auto ended = co_await server_.failover_query(
            fmt::format("SELECT pg_terminate_backend(pid) FROM pg_stat_get_activity({}) WHERE "
                        "backend_type = 'walsender' AND wait_event IS DISTINCT FROM 'SyncRep'",
                        sender.pid),
            sessions_limit, postgres::disk_wait::never);
        if (!ended) co_return;
        if (*ended == "t")
            events_.log.warning(fmt::format(
                "terminated the replication connection of \"{}\" (process {}): commits are waiting "
                "for a standby, and max_wal_senders leaves no room for it",
                sender.application_name, sender.pid));
    }
}

task<void> server_sessions::forget_upstream() {
    constexpr duration clear_limit = std::chrono::seconds(5);
    constexpr duration retry_interval = std::chrono::minutes(1);
    if (platform::boot_now() < forget_upstream_at_) co_return;
    forget_upstream_at_ = platform::boot_now() + retry_interval;
    const auto cleared = co_await server_.clear_primary_conninfo(clear_limit);
    if (!cleared)
        events_.log.warning(fmt::format("could not clear primary_conninfo on the primary: {}",
                                        cleared.error().message));
}

}  // namespace repld
