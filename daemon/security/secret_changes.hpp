// The password and the cluster key of this host, changed while the daemon runs: here alone.
#pragma once

#include <functional>

#include "async/asio.hpp"
#include "secrets.hpp"

namespace repld {

class local_node;

class secrets_writer {
public:
    explicit secrets_writer(local_node& here) : here_(here) {}
    // The files are written beside the loop, from a copy that takes the place of the present
    // values. `change` must not throw. errc::timed_out: the disk does not answer.
    task<result<void>> make(std::function<result<void>(host_secrets&)> change);
    // Where repld kept no password before, the connection string of a running standby names no
    // passfile, or another one.
    task<void> name_passfile();

private:
    local_node& here_;
    bool busy_ = false;
};

}  // namespace repld
