// Keeps the gate in the restore_command of a running server.
#pragma once

#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/session/settings.hpp"

namespace repld::postgres {

// Nothing: this server is not to have the gate.
[[nodiscard]] std::optional<gate_paths> gate_of(const server_base& server);

// Installs the gate, or takes it out. PostgreSQL 13 gets it at its next start. `reloads`: even if
// the file is right already. Errors: those of a statement, io, corrupt.
task<result<void>> change_gate(server_base& server, running_settings& running,
                               std::optional<gate_paths> gate, boot_time deadline,
                               bool reloads = false);

}  // namespace repld::postgres
