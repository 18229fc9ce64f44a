#include "postgres/server/server_base.hpp"

#include <spdlog/fmt/fmt.h>

#include "postgres/format/settings_file.hpp"
#include "process/proc_table.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

task<result<std::optional<postmaster_process>>> server_base::find(duration limit) {
    auto found = co_await looking.run(async::job(find_postmaster, settings.data_directory), limit);
    if (found && found->has_value()) last_postmaster = {(*found)->file.pid, (*found)->start_ticks};
    co_return found;
}

task<result<std::vector<server_process>>> server_base::living(duration limit) {
    return living_server_processes(looking, settings.data_directory, limit);
}

task<result<std::optional<std::string>>> server_base::stored_setting(std::string name,
                                                                     duration limit) {
    co_return co_await looking.run(async::job(read_auto_setting, settings.data_directory, name),
                                   limit);
}

std::vector<server_process> server_base::known_processes() const {
    std::vector<server_process> known;
    if (!lives(last_postmaster)) return known;
    const auto kind =
        is_killed(last_postmaster) ? server_process_kind::child : server_process_kind::postmaster;
    known.push_back({last_postmaster.pid, last_postmaster.start_ticks, "postgres", kind, true});
    if (const auto children = process::children_of(last_postmaster.pid)) {
        for (const auto& child : *children)
            known.push_back(
                {child.pid, child.start_ticks, child.comm, server_process_kind::child, true});
    }
    return known;
}

task<result<void>> server_base::signal(int number, duration limit) {
    auto alive = co_await find(limit);
    if (!alive) co_return std::move(alive).error();
    if (!alive->has_value()) co_return result<void>{};
    co_return signal_process(executor, last_postmaster, number);
}

task<result<void>> server_base::run_service(service_command what, duration limit) {
    process::command shell = process::shell_command(what.line);
    shell.kill_grace = what.kill_grace;
    shell.on_line = [held = shared_from_this(), name = what.name](std::string_view said) {
        held->note(note_level::info, "postgres.service." + name + ": " + std::string(said));
    };
    auto outcome = co_await process::run_command(std::move(shell), limit);
    auto done = process::require_success(std::move(outcome), what.purpose);
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

error not_a_standby(std::string_view action, const observation& seen) {
    error e{errc::refused,
            fmt::format("cannot {}: PostgreSQL is not running as a standby", action)};
    if (!seen.core.reason.empty()) e.detail = fmt::format("State: {}.", seen.core.reason);
    return e;
}

}  // namespace repld::postgres
