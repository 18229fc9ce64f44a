// The password and the cluster key of this host, which are changed only through this class.
#pragma once

#include <functional>

#include "features/security/proofs.hpp"
#include "node/services.hpp"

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
    // Makes a running standby use the passfile with which repld itself logs in. That changes when
    // repld gets its first password, or loses its file.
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
