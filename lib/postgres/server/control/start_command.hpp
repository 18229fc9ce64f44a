// Runs postgres.service.start for a standby. Such a command may return long after the server has
// opened (Debian's takes two more seconds), while synchronous commits wait for that standby. So the
// start goes on without it, and the command ends in the background.
#pragma once

#include <memory>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::postgres {

struct server_base;
struct service_command;
class progress_deadline;

class start_command {
public:
    explicit start_command(server_base& server) : server_(server) {}

    // Returns when the command has ended or the server accepts connections. In the second case the
    // command has `limit` more, and its failure is logged. Errors: those of
    // progress_deadline::run().
    task<result<void>> run(service_command what, progress_deadline& deadline, duration limit);
    // Until the command has returned, systemd stops the unit without its ExecStop=, and merges
    // another start into this one. wait() gives up after a few seconds; finish() kills it then.
    task<void> wait();
    task<void> finish();

private:
    struct execution;
    static task<void> supervise(std::shared_ptr<server_base> server,
                                std::shared_ptr<execution> running, service_command what);

    server_base& server_;
    std::shared_ptr<execution> last_{};
};

}  // namespace repld::postgres
