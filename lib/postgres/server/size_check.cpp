#include "postgres/server/size_check.hpp"

#include <spdlog/fmt/fmt.h>

#include <csignal>

#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_archive.hpp"

namespace repld::postgres {
namespace {

// The value says where its command came from, so no second file has to be synced.
constexpr std::string_view wraps_auto_conf = ": repld wraps postgresql.auto.conf; ";
constexpr std::string_view wraps_conf = ": repld wraps postgresql.conf; ";
constexpr std::string_view size_check_end = "' EXIT; ";
constexpr int reloads_restore_command = 140000;
// Up to version 15 the expanded command is cut off at 1024 bytes.
constexpr std::size_t wrapped_bytes_max = 700;
constexpr std::size_t shortcut_bytes = 200;

// Each request takes a round trip to the archive while clients wait. Recovery then reads pg_wal.
std::string history_shortcut(timeline_id unused) {
    return fmt::format("case %p in *HISTORY) test %f != {} -a ! -f pg_wal/%f || exit 1;; esac; ",
                       history_name(unused));
}

}  // namespace

task<void> add_size_check(server_base& server, running_settings& running, const observation& seen,
                          pid_t startup, timeline_id unused, boot_time deadline) {
    if (seen.server_version < reloads_restore_command || seen.restore_command.empty()) co_return;
    const auto stored = co_await server.stored_setting("restore_command", until(deadline));
    if (!stored) co_return;
    const std::string command = stored->value_or(seen.restore_command);
    if (command.empty() || command == no_archive || command.size() > wrapped_bytes_max) co_return;
    if (!before_size_check(command)) {
        const bool has_shortcut =
            unused != 0 && command.size() + shortcut_bytes <= wrapped_bytes_max;
        // A trap, because the command may end in a comment or in "exit".
        std::string wrapped = fmt::format(
            "{}{}trap 'case %p in *XLOG) test ! -f %p || test $(wc -c <%p) = {} || exit 1;; "
            "esac{}{}",
            *stored ? wraps_auto_conf : wraps_conf, has_shortcut ? history_shortcut(unused) : "",
            seen.wal_segment_size, size_check_end, command);
        setting_changes change{{"restore_command", std::move(wrapped)}};
        const auto done = co_await running.store(std::move(change), deadline);
        if (!done) co_return;
    }
    if (const auto p = process::look_up(startup); p && p->parent == server.last_postmaster.pid)
        static_cast<void>(
            signal_process(server.executor, {p->pid, p->start_ticks}, SIGHUP).has_value());
}

std::optional<std::optional<std::string>> before_size_check(const std::string& value) {
    if (value.starts_with(wraps_conf)) return std::make_optional(std::optional<std::string>());
    const auto end = value.find(size_check_end);
    if (!value.starts_with(wraps_auto_conf) || end == std::string::npos) return std::nullopt;
    return value.substr(end + size_check_end.size());
}

}  // namespace repld::postgres
