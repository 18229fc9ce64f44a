// Shared by the parts of local_server: settings, threads for the disk, and facts from the last
// look.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/postmaster.hpp"
#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// One of the owner's commands (postgres.service in repld.yaml).
struct service_command {
    std::string name{};  // in repld.yaml
    std::string line{};
    std::string purpose{};  // as in "could not <purpose>"
    duration kill_grace = std::chrono::seconds(1);
};

struct server_base : std::enable_shared_from_this<server_base> {
    server_base(asio::any_io_executor e, server_settings s)
        : executor(std::move(e)), settings(std::move(s)) {
        disk.set_allowance(settings.disk_allowance);
    }
    server_base(const server_base&) = delete;
    server_base& operator=(const server_base&) = delete;

    asio::any_io_executor executor;
    server_settings settings;
    async::disk_worker disk{};
    async::disk_worker copying{};  // for work of minutes, so that no fence waits behind it
    async::disk_worker looking{};  // /proc and small files, so that no look waits for an fsync
    // PostgreSQL's log may be on another file system. Nothing else waits if that one hangs.
    async::disk_worker log_reading{duration::zero()};

    // Off the event loop, since the file system of the data directory may hang. Errors: those of
    // the functions of postmaster.hpp; timed_out.
    task<result<std::optional<postmaster_process>>> find(duration limit);
    task<result<std::vector<server_process>>> living(duration limit);
    task<result<std::optional<std::string>>> stored_setting(std::string name, duration limit);
    // Also success if no postmaster lives.
    task<result<void>> signal(int number, duration limit);
    // The postmaster seen last and its children, from /proc alone. One that is killed is no
    // postmaster any more, and has its children for a moment.
    [[nodiscard]] std::vector<server_process> known_processes() const;
    // Runs the command. Kills it with its process group at the limit. Its output is logged.
    task<result<void>> run_service(service_command what, duration limit);

    // The postmaster that was seen last. It can be signalled even if the data directory does not
    // answer.
    process_life last_postmaster{};
    process_life promoting{};  // this daemon told it to leave recovery
    process_life shut_out{};   // it lived at the last look, but accepted no session
    [[nodiscard]] bool is_shut_out() const {
        return shut_out.pid != 0 && shut_out == last_postmaster;
    }
    std::string config_file{};                         // of the last server that answered
    std::map<std::string, std::string> environment{};  // of the last postmaster that was read
    process_life environment_of{};
    std::uint64_t segment_size = 0;
    wal_position primary_wal{};    // a primary's flushed WAL at the last answer; a standby: none
    process_life last_answered{};  // the postmaster of that answer

    void note(note_level level, std::string text) const {
        if (settings.note) settings.note(level, std::move(text));
    }

protected:
    ~server_base() = default;
};

[[nodiscard]] inline duration until(boot_time deadline) noexcept {
    const auto left = deadline - platform::boot_now();
    return left > duration::zero() ? left : duration::zero();
}
[[nodiscard]] inline bool passed(boot_time deadline) noexcept {
    return platform::boot_now() >= deadline;
}

// Gives the event loop time for other work.
[[nodiscard]] inline task<void> pause_for(duration how_long) {
    asio::steady_timer timer(co_await asio::this_coro::executor, how_long);
    co_await timer.async_wait(as_result);
}

[[nodiscard]] inline std::string words_of(const error& e) {
    return e.detail.empty() ? e.message : e.message + ": " + e.detail;
}

[[nodiscard]] inline error time_is_up(std::string what, std::string detail = {}) {
    return error{errc::timed_out, "could not " + std::move(what) + " in time", std::move(detail)};
}

// `action`: as in "cannot <action>".
[[nodiscard]] error not_a_standby(std::string_view action, const observation& seen);

}  // namespace repld::postgres
