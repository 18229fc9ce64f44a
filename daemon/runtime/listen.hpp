// The peer port and the control socket. A member goes on without them and tries again: its links
// are dialed from both sides, and a primary whose port another program has taken is a healthy one.
#pragma once

#include "async/asio.hpp"
#include "core/result.hpp"
#include "host_files.hpp"
#include "net/control_server.hpp"
#include "node/scheduler.hpp"

namespace repld {

class local_node;

class listener {
public:
    listener(local_node& here, net::request_handler answer);
    // Before take(). Continues on the socket of `earlier`, if it has one.
    void take_over(net::control_server& earlier);
    // Before its job runs. errc::configuration, io or refused when one of them cannot be taken.
    result<void> take();
    void note(const result<void>& taken);
    void add_jobs(scheduler& jobs);
    void stop();
    [[nodiscard]] const diagnostic& trouble() const { return trouble_; }

private:
    [[nodiscard]] duration interval() const;
    void check();

    local_node& here_;
    net::control_server control_;
    std::optional<std::pair<dev_t, ino_t>> folder_;  // the run directory that has the socket
    duration lost_{};                                // how long the socket has been missing
    diagnostic trouble_;
    bool takes_peers_ = false;
    bool takes_requests_ = false;
};

}  // namespace repld
