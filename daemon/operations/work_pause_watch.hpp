// Resumes the cluster where it is paused for an upgrade or a restore that is over: the majority has
// agreed on the pause after the work gave up waiting for it, or the work has died.
#pragma once

#include <functional>

#include "async/asio.hpp"
#include "core/types.hpp"

namespace repld {

class local_node;

class work_pause_watch {
public:
    // Whether work on this host needs the pause with that number, or may need it.
    using question = std::function<task<bool>(nonce work)>;
    work_pause_watch(local_node& here, question is_needed);
    task<void> run();
    // Call this when the register has changed.
    void soon() { timer_.cancel(); }
    void stop() { timer_.cancel(); }

private:
    task<void> end_pause(nonce work);

    local_node& here_;
    question is_needed_;
    asio::steady_timer timer_;
};

}  // namespace repld
