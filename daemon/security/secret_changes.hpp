// The password and the cluster key of this host, which are changed only through this class.
#pragma once

#include <functional>

#include "security/proofs.hpp"
#include "services/services.hpp"

namespace repld {

class secrets_writer {
public:
    secrets_writer(const node_services& services, host_proofs& proofs)
        : cluster_(services.cluster),
          events_(services.events),
          host_(services.host),
          server_(services.server),
          proofs_(proofs) {}

    [[nodiscard]] const host_secrets& current() const { return proofs_.secrets(); }
    // The files are written beside the loop, from a copy that takes the place of the present
    // values. `change` must not throw. errc::timed_out: the disk does not answer.
    task<result<void>> make(std::function<result<void>(host_secrets&)> change);
    // Where repld kept no password before, the connection string of a running standby names no
    // passfile, or another one.
    task<void> name_passfile();

private:
    cluster_service& cluster_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    host_proofs& proofs_;
    bool busy_ = false;
};

}  // namespace repld
