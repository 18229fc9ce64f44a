// Takes back a limit such as max_connections that repld raised for a start, as soon as the server
// can do without it. The configured value then also applies to a restart that repld does not
// perform.
#pragma once

#include "async/asio.hpp"

namespace repld {

class local_node;

class limit_override_watch {
public:
    explicit limit_override_watch(local_node& here);
    task<void> run();
    void stop() { timer_.cancel(); }

private:
    local_node& here_;
    asio::steady_timer timer_;
};

}  // namespace repld
