#include "postgres/server/control/archive.hpp"

#include <unistd.h>

#include "async/disk_worker.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {

std::optional<gate_paths> gate_of(const server_base& server) {
    if (server.settings.gate_program.empty()) return std::nullopt;
    return gate_paths{server.settings.gate_program, server.settings.state_directory};
}

task<result<void>> change_gate(server_base& server, running_settings& running,
                               std::optional<gate_paths> gate, boot_time deadline, bool reloads) {
    const std::filesystem::path data = server.settings.data_directory;
    const std::filesystem::path config_file = server.config_file;
    auto changes = co_await server.looking.run(
        async::job(gate_changes, data, config_file, std::move(gate)), until(deadline));
    if (!changes) co_return changes.error();
    if (changes->empty() && !reloads) co_return result<void>{};
    if (!changes->empty())
        if (auto stored = co_await running.store(std::move(*changes), deadline); !stored)
            co_return stored;
    // After an error in a file, the next reload or start applies it.
    const auto reloaded = co_await running.reload_unedited(deadline);
    if (!reloaded && reloaded.error().code != errc::configuration) co_return reloaded;
    co_return co_await server.disk.run(async::job(drop_saved_command, data), file_limit);
}

task<result<gate_obstacle>> server_controller::keep_gate(bool wanted, observation seen) {
    constexpr int reloads_command_since = 140000;
    if (!seen.parameters) co_return error{errc::unreachable, "could not read restore_command"};
    const session_parameters& running = *seen.parameters;
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + file_limit + held->settings.disk_allowance();
    const auto gate = wanted ? gate_of(*held) : std::nullopt;
    const auto source = co_await held->statement_until(
        "SELECT source FROM pg_catalog.pg_settings WHERE name = 'restore_command'",
        platform::boot_now() + std::chrono::seconds(1));
    if (!source) co_return source.error();
    if (gate && source->text(0, "source") == "command line")
        co_return running.restore_command.empty() ? gate_obstacle::none
                                                  : gate_obstacle::command_line;
    const bool reloads = seen.server_version >= reloads_command_since;
    // A change would only show as a pending restart. What an earlier release has disabled is
    // restored in any case.
    if (reloads || !gate || running.restore_command == "false") {
        const bool is_missing = gate && !running.gated && !running.restore_command.empty();
        const auto changed =
            co_await change_gate(*held, held->running, gate, deadline, reloads && is_missing);
        if (!changed) co_return changed.error();
    }
    if (!gate || running.restore_command.empty()) co_return gate_obstacle::none;
    if (!reloads && !running.gated && seen.in_recovery) co_return gate_obstacle::needs_restart;
    std::function<result<bool>()> look = [program = gate->program] {
        return result<bool>(::access(program.c_str(), X_OK) == 0);
    };
    const auto runs = co_await held->looking.run(std::move(look), until(deadline));
    co_return runs.value_or(true) ? gate_obstacle::none : gate_obstacle::no_program;
}

}  // namespace repld::postgres
