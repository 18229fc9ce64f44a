// The guard's observations of its server.
#pragma once

#include <sys/types.h>

#include "disk_thread.hpp"
#include "kill_pass.hpp"

namespace repld::guard {

struct seen_server {
    folder_look look;
    pid_t told_postmaster = 0;  // by the daemon, when it attached
    noted_processes noted;

    // The one that lives in this folder; 0: none is known.
    [[nodiscard]] pid_t postmaster(const folder_id& folder) const noexcept {
        for (const pid_t pid : {look.postmaster, told_postmaster}) {
            if (pid > 0 && stands_in(pid, folder)) return pid;
        }
        return 0;
    }
    [[nodiscard]] server_life life(const folder_id& folder) const noexcept {
        return look_at_server(folder, noted);
    }
};

}  // namespace repld::guard
