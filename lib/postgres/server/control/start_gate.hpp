// Keeps repld from starting PostgreSQL while systemd or the package manager is working on it. Such
// a start would run the old binary, cancel systemd's stop job, or be hit by a late ExecStop=.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/server/control/package_state.hpp"
#include "postgres/server/control/start_command.hpp"

namespace repld::postgres {

struct server_base;

class start_gate {
public:
    // Counts a stop of the server's unit for as long as it exists.
    class stop_scope {
    public:
        explicit stop_scope(unsigned& count) : count_(count) { ++count_; }
        ~stop_scope() { --count_; }
        stop_scope(const stop_scope&) = delete;
        stop_scope& operator=(const stop_scope&) = delete;

    private:
        unsigned& count_;
    };

    explicit start_gate(server_base& server) : server_(server) {}

    // The server is never started again by this process.
    void close_for_shutdown() { host_shuts_down_ = true; }
    // The unit's ExecStop= is waiting for repld, so a service command would deadlock.
    [[nodiscard]] stop_scope begin_unit_stop();
    [[nodiscard]] bool in_unit_stop() const { return unit_stops_ > 0; }
    // repld itself is running postgres.service.stop.
    [[nodiscard]] stop_scope begin_own_stop() { return stop_scope(own_stops_); }
    [[nodiscard]] bool in_own_stop() const { return own_stops_ > 0; }

    // Call it with each observation; 0: no postmaster is running.
    task<void> update(pid_t postmaster);
    // Why a start should be deferred, as of the last update(); empty: it need not be.
    [[nodiscard]] std::string obstacle() const;
    // Right before a start. Waits until the previous server's unit has stopped. Errors: refused.
    task<result<void>> pass();
    // That of the last start, which may still be running.
    [[nodiscard]] start_command& command() { return command_; }

private:
    [[nodiscard]] std::string refusal() const;
    [[nodiscard]] bool unit_is_active() const;
    task<void> check_package();

    server_base& server_;
    start_command command_{server_};
    bool host_shuts_down_ = false;
    unsigned unit_stops_ = 0;
    unsigned own_stops_ = 0;
    pid_t postmaster_ = 0;                 // the last one seen
    std::filesystem::path unit_cgroup_;    // of its unit; empty: it has none of its own
    std::optional<boot_time> down_since_;  // of that postmaster
    bool restart_may_follow_ = false;      // systemd stopped it, perhaps as half of a restart
    boot_time unit_active_at_{};           // last seen so, without a postmaster
    package_state package_ = package_state::settled;
};

}  // namespace repld::postgres
