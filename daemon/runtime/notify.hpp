// Reports the state of this service to systemd (sd_notify(3)). Never blocks. Without systemd
// nothing happens.
#pragma once

#include <functional>
#include <string>

#include "async/asio.hpp"

namespace repld {

// Moves systemd's notification variables out of the environment, so that no child inherits them.
// Call it once, before any thread starts.
void take_systemd_environment();
[[nodiscard]] bool started_by_systemd();

// "READY=1", "RELOADING=1", "STOPPING=1", ...
void notify_systemd(const std::string& state);
// The line that `systemctl status` shows.
void notify_status(std::string text);

// Feeds systemd's watchdog and keeps the status line current, until the loop ends. It runs on the
// event loop and waits for nothing else: only a hung loop gets the daemon restarted, a hung disk or
// server does not. Start it when the daemon is ready, because the first ping starts the watchdog.
task<void> report_to_systemd(std::function<std::string()> status);

}  // namespace repld
