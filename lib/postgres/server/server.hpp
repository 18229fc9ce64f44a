// The PostgreSQL server of this host: queries and files, for features. Their statements share
// one persistent session. The failover has another, which only server_controller.hpp reaches. One
// object per daemon, one io_context thread.
//
// Every operation takes a limit or a deadline and returns by it (plus the time of one system call).
// Operations may run side by side: statements take turns on the connection. The object must outlive
// its operations.
//
// Must run as the operating system user that owns the data directory.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// The slot that an upstream keeps for a node: "repld_<id>".
[[nodiscard]] std::string slot_name(node_id id);

class start_gate;

// Whether a statement may wait for an fsync, or for a lock that is held during one. Such statements
// keep their order, and others use a spare connection meanwhile.
enum class disk_wait { never, possible };

class local_server {
public:
    local_server(const local_server&) = delete;
    local_server& operator=(const local_server&) = delete;

    [[nodiscard]] const server_settings& settings() const noexcept;

    // Keeps starts away from a server that systemd or the package manager is working on.
    [[nodiscard]] start_gate& gate();

    // Makes the server read its configuration files again, by the service command if there is one.
    [[nodiscard]] task<result<void>> reload(duration limit);

    // Uses a connection of its own, and closes it.
    [[nodiscard]] task<result<void>> checkpoint(duration limit);

    // Applies server_settings::standby to a running server, by one reload if the file differs. A
    // setting that needs a start (restore_command up to 13) waits for the next one. Errors: those
    // of a statement, timed_out.
    [[nodiscard]] task<result<void>> keep_settings();

    // Makes the physical slots with names "repld_..." exactly these: creates missing ones (WAL
    // reserved) and drops others unless they are active. On a standby each slot is advanced to the
    // position given for it, never beyond the standby's own replay. Tries everything, then returns
    // the first error.
    [[nodiscard]] task<result<void>> ensure_slots(std::vector<std::string> names,
                                                  std::map<std::string, lsn> advance_to);
    // Advances no slot.
    [[nodiscard]] task<result<void>> ensure_slots(std::vector<std::string> names);

    // 17 and later: removes the slots `unused` from synchronized_standby_slots.
    // Logical subscribers wait for every slot named there, and for ever if it is gone.
    // Returns the removed names. Errors: those of a statement.
    [[nodiscard]] task<result<std::vector<std::string>>> forget_synchronized_slots(
        std::vector<std::string> unused);
    // Stores parameters and reloads; nothing resets one.
    [[nodiscard]] task<result<void>> change_settings(
        std::map<std::string, std::optional<std::string>> changes);

    // R35, on the host of a primary that is certainly dead: the end of its WAL. Errors: refused (it
    // was not seen as a primary, or its WAL is gone), timed_out.
    [[nodiscard]] task<result<wal_position>> end_of_written_wal(duration limit);
    // The bytes of that WAL from a position on, some hundred kB at a time. Errors: refused, io,
    // timed_out.
    [[nodiscard]] task<result<std::string>> written_wal(wal_position from, lsn end, duration limit);

    // Asks the server's programs for their version, which the first start needs.
    [[nodiscard]] task<void> learn_versions();

    // Runs one statement in the features' session. The limit is at least the disk allowance (R53).
    [[nodiscard]] task<result<std::string>> query_value(std::string sql, duration limit,
                                                        disk_wait waits = disk_wait::never);

    // Takes back limits such as max_connections that repld raised for a start (server_limits.hpp),
    // unless a standby still needs them. Errors: those of a statement, io, corrupt.
    [[nodiscard]] task<result<void>> drop_limit_overrides(bool standby, duration limit);

    // Does work on the data directory that may block, off the event loop. The work must own
    // everything that it uses, and must not throw. It continues when the limit passes. Errors: its
    // own; timed_out.
    [[nodiscard]] task<result<void>> on_disk(std::function<result<void>()> work, duration limit);

    // For the functions of server_log.hpp.
    [[nodiscard]] async::disk_worker& log_reading();

    // As in torn_record.hpp, and without waiting for other disk work.
    [[nodiscard]] task<result<bool>> has_skipped_fork(timeline_id reached, duration limit);

    // The environment in which the server runs archive_command and restore_command: that of the
    // last postmaster, or else what a start would add to the daemon's.
    [[nodiscard]] task<std::map<std::string, std::string>> command_environment();

    // Gives an archive_command that has outlived the server a few seconds, and then kills it.
    [[nodiscard]] task<void> finish_archive_command();

    // Waits for disk work of cancelled tasks. It continues without them, and would otherwise come
    // after later writes. Errors: timed_out.
    [[nodiscard]] task<result<void>> finish_disk_work(duration limit);

    // The same as on_disk() with a value, and without the allowance for slow writes.
    template <class T>
    [[nodiscard]] task<result<T>> read_disk(std::function<result<T>()> work, duration limit) {
        const auto found = std::make_shared<std::optional<result<T>>>();
        std::function<result<void>()> keep = [found, work = std::move(work)] {
            found->emplace(work());
            return result<void>{};
        };
        const auto done = co_await run_job(std::move(keep), limit);
        if (!done) co_return done.error();
        co_return std::move(**found);
    }

protected:
    local_server(asio::any_io_executor executor, server_settings settings);
    task<result<void>> run_job(std::function<result<void>()> work, duration limit);
    ~local_server();

    struct state;
    // Shared with the watcher of the postmaster's death, which outlives a destructor call.
    std::shared_ptr<state> state_;
};

}  // namespace repld::postgres
