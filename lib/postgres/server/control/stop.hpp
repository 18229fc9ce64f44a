// The end of a fence, when no process of the server was found any more.
#pragma once

#include <filesystem>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::postgres {

// standby.signal before the last look at the processes.
struct earlier_signal {
    bool put = false;        // the fence had written it
    bool promoting = false;  // a promotion was under way, which removes it at its end
};

// Leaves standby.signal on disk, and no request for a promotion. If the file was not there all the
// time, somebody may have started the server as a primary since the last look, and it is ended.
// Errors: io, timed_out.
[[nodiscard]] task<result<void>> leave_fenced(async::disk_worker& disk, async::disk_worker& looking,
                                              std::filesystem::path directory,
                                              earlier_signal before, boot_time deadline);

}  // namespace repld::postgres
