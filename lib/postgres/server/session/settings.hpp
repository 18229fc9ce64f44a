// Changes settings of a running server durably, and makes it read them.
#pragma once

#include "postgres/format/settings_file.hpp"
#include "postgres/server/session/link.hpp"

namespace repld::postgres {

// The repair of a configuration file that blocks reloads. All sessions share it, because a reload
// through any of them must keep the running values first.
struct config_repair {
    std::string edited_file{};  // a line was disabled there; its running value is yet to be kept
    row_set running_values{};   // from before that edit
    boot_time values_expire{};
};

class running_settings {
public:
    running_settings(server_base& server, kept_link& link, config_repair& repair)
        : server_(server), link_(link), repair_(repair) {}

    // With a session or without. Errors: those of a statement, io, refused (a value that cannot be
    // written), timed_out, configuration (an error in a file blocks the reload, and repld cannot
    // comment it out).
    task<result<void>> change(setting_changes changes, boot_time deadline);
    // The two halves of change(), but a blocked reload is no error here.
    task<result<void>> store(setting_changes changes, boot_time deadline);
    task<result<void>> reload(boot_time deadline);
    // For an operator: edits no file. Errors: those of a statement, configuration.
    task<result<void>> reload_unedited(boot_time deadline);

private:
    task<result<void>> alter_system(setting_changes changes, boot_time deadline);
    task<result<void>> force_reload(boot_time deadline);
    task<result<bool>> disable_blocking_lines(boot_time deadline);
    task<result<void>> read_running_values(boot_time deadline);
    task<result<void>> keep_running_values(boot_time deadline);
    task<result<bool>> alter_system_works(boot_time deadline);

    server_base& server_;
    kept_link& link_;
    config_repair& repair_;
};

}  // namespace repld::postgres
