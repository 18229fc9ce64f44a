// What the systemd units need from the daemon besides notifications. Everything here blocks on the
// disk and runs outside the event loop.
#pragma once

#include <sys/types.h>

#include <filesystem>

#include "config/host_config.hpp"
#include "core/result.hpp"

namespace repld {

// EX_CONFIG, the RestartPreventExitStatus= of the units.
inline constexpr int exit_without_restart = 78;

// False only if no state directory that this possibly invalid file can refer to holds the state of
// a cluster member. A state that cannot be read may be a member's.
[[nodiscard]] bool may_be_member(const std::filesystem::path& file);

// An instance of a template unit ($REPLD_INSTANCE) must not use the default directories, which
// belong to repld.service.
[[nodiscard]] result<void> check_instance_paths(const config::host_config& c);

// Makes the daemon with this pid reload its file. Fails if the daemon will reject the file.
[[nodiscard]] result<void> reload_daemon(pid_t pid);

}  // namespace repld
