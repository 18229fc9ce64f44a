// Takes back a limit such as max_connections that repld raised for a start, as soon as the server
// can do without it. The configured value then also applies to a restart that repld does not
// perform.
#pragma once

#include "services/health.hpp"
#include "services/host.hpp"
#include "services/server.hpp"

namespace repld {

class limit_override_watch {
public:
    limit_override_watch(host_service& host, server_service& server, health_monitor& health)
        : host_(host), server_(server), health_(health), timer_(host.loop) {}
    task<void> run();
    void stop() { timer_.cancel(); }

private:
    host_service& host_;
    server_service& server_;
    health_monitor& health_;
    asio::steady_timer timer_;
};

}  // namespace repld
