// Recovery that makes no progress, and the reason.
#pragma once

#include <string>

#include "postgres/server/observe/outside.hpp"
#include "postgres/server/server_log.hpp"
#include "postgres/server/session/link.hpp"

namespace repld::postgres {

class halted_recovery {
public:
    halted_recovery(server_base& server, kept_link& link, outside_view& outside)
        : server_(server), outside_(outside), link_(link) {}

    // True if recovery has waited for a while on a server that accepts no connections.
    task<bool> waits_for_upstream(process_life postmaster, duration limit);
    // True if a server that accepts no connections is consistent and has replayed its WAL. Hot
    // standby also needs a complete list of running transactions, which may only come with WAL from
    // an upstream: for example while one with more than 64 subtransactions is open.
    task<bool> stays_closed(process_life postmaster);
    void has_opened() { closed_ = {}; }
    // Fills core.start_again if replay is paused because a setting is too low.
    task<void> explain_pause(observation& seen, pid_t startup, boot_time deadline);

    // Fills core.reason if a standby has an upstream and does not stream, and core.start_again if
    // damaged WAL is the cause.
    task<void> explain_no_stream(observation& seen, pid_t startup, boot_time deadline);

private:
    task<std::string> find_no_stream_cause(const observation& seen, boot_time deadline);
    task<bool> is_consistent(process_life postmaster);

    server_base& server_;
    outside_view& outside_;
    struct {
        process_life postmaster{};
        boot_time next_check{};
        int confirmations = 0;
    } closed_{};
    struct {
        std::string upstream{};  // primary_conninfo; empty: it streams, or need not
        log_position log{};      // older messages are about something else
        boot_time next_check{};
        std::string cause{};
        pid_t walreceiver = 0;  // the last one that was seen connected
        boot_time solved_at{};  // if it is still connected then
        error_kind fault = error_kind::other;
    } no_stream_{};
    kept_link& link_;
    struct {
        pid_t startup = 0;
        std::uint64_t sleeps = 0;
        boot_time since{};
    } asleep_{};
    struct {
        pid_t startup = 0;
        lsn replay{};
        std::string why{};
    } paused_{};  // the last pause that was examined
    struct {
        pid_t startup = 0;
        lsn replay{};
    } damaged_{};  // the first recovery that met the last damaged record
};

}  // namespace repld::postgres
