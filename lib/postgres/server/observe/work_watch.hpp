// Gathers the signs for judge_work() from /proc, and measures how long they have not changed.
#pragma once

#include <sys/types.h>

#include <cstdint>

#include "postgres/server/control/kill.hpp"
#include "postgres/server/observe/proof_of_life.hpp"
#include "postgres/server/session/reload.hpp"

namespace repld::postgres {

enum class process_wait {
    running,
    idle,  // for a latch, a socket or a child; also if the kernel does not say
    disk,
    held,  // stopped by a signal, a debugger or the freezer
    other
};
[[nodiscard]] process_wait wait_of(pid_t pid, const process_rest& rest);

class work_watch {
public:
    // `advances`: as in server_observation.
    [[nodiscard]] work_signs of_start(process_life postmaster, bool advances);
    [[nodiscard]] work_signs of_shutdown(process_life postmaster, bool advances);
    // A pid is 0 if there is no such process.
    [[nodiscard]] work_signs of_standby(process_life postmaster, pid_t startup, pid_t walreceiver);

private:
    // False if the last signs are recent enough. A change of the phase discards them.
    bool begin_sample(process_life postmaster, work_signs::phase phase, bool advances);
    process_wait add_process(pid_t pid);
    void add_children(pid_t postmaster);
    // Whether the process has slept in one call since the last sample.
    bool stays_in_call(pid_t pid);
    work_signs end_sample(bool still);

    process_life postmaster_{};
    work_signs signs_{};
    boot_time sampled_at_{};
    boot_time still_since_{};  // zero: the work advances
    pid_t checkpointer_ = 0;
    pid_t sleeper_ = 0;
    std::uint64_t sleeps_ = 0;
};

}  // namespace repld::postgres
