#include "postgres/server/server_settings.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/disk_worker.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration look_at_sessions_again = 5ms;
constexpr duration sessions_limit = 100ms;
constexpr int may_forbid_alter = 170000;

std::string alter(const std::string& name, const std::optional<std::string>& value) {
    if (!value) return "ALTER SYSTEM RESET " + name;
    return fmt::format("ALTER SYSTEM SET {} = {}", name, quote_literal(*value));
}

// The title of a process shows its command.
bool somebody_alters(pid_t postmaster) {
    const auto children = process::children_of(postmaster);
    if (!children) return true;
    return std::any_of(children->begin(), children->end(), [](const process::process_info& child) {
        const auto words = process::command_line(child.pid);
        return !words.empty() && short_title(words.front()).ends_with(" ALTER SYSTEM");
    });
}

}  // namespace

task<result<void>> running_settings::reload(boot_time deadline) {
    auto done = co_await force_reload(deadline);
    if (!done && done.error().code != errc::configuration) co_return done;
    co_return result<void>{};
}

// One by one: ALTER SYSTEM is refused in a group of statements.
task<result<void>> running_settings::alter_system(setting_changes changes, boot_time deadline) {
    for (const auto& [name, value] : changes) {
        auto done = co_await link_.statement_until(alter(name, value), deadline);
        if (!done) co_return std::move(done).error();
    }
    co_return result<void>{};
}

// With allow_alter_system = off (PostgreSQL 17 and later) the server refuses ALTER SYSTEM to
// everybody, but still reads the file that it writes.
task<result<bool>> running_settings::alter_system_works(boot_time deadline) {
    if (server_.is_shut_out()) co_return false;
    if (const int version = link_.server_version(); version != 0 && version < may_forbid_alter)
        co_return true;
    auto seen = co_await link_.statement_until(
        "SELECT coalesce(current_setting('allow_alter_system', true), 'on') <> 'off' AS yes",
        deadline);
    if (!seen) co_return std::move(seen).error();
    co_return seen->flag(0, "yes");
}

task<result<void>> running_settings::change(setting_changes changes, boot_time deadline) {
    auto stored = co_await store(std::move(changes), deadline);
    if (!stored) co_return stored;
    co_return co_await force_reload(deadline);
}

// Uses ALTER SYSTEM, for which sessions take turns. Without a session, or if ALTER SYSTEM is not
// allowed, writes its file directly, when no other change is in progress.
task<result<void>> running_settings::store(setting_changes changes, boot_time deadline) {
    const auto works = co_await alter_system_works(deadline);
    if (!works) co_return works.error();
    if (*works) {
        auto altered = co_await alter_system(changes, deadline);
        if (altered || altered.error().code != errc::postgres) co_return altered;
        // It refuses to rewrite a postgresql.auto.conf that has a syntax error.
        const auto repaired = co_await disable_blocking_lines(deadline);
        if (!repaired || !*repaired) co_return altered;
        co_return co_await alter_system(std::move(changes), deadline);
    }
    std::function<result<bool>()> look = [pid = server_.last_postmaster.pid] {
        return result<bool>(somebody_alters(pid));
    };
    for (;;) {
        const auto busy = co_await server_.looking.run(look, sessions_limit);
        if (busy && !*busy) break;
        if (passed(deadline))
            co_return time_is_up("change the configuration of PostgreSQL",
                                 "An ALTER SYSTEM of somebody does not end.");
        co_await pause_for(look_at_sessions_again);
    }
    co_return co_await server_.disk.run(
        async::job(write_auto_settings, server_.settings.data_directory, std::move(changes)),
        until(deadline));
}

}  // namespace repld::postgres
