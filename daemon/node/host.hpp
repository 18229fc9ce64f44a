// This daemon: its configuration, event loop, disk worker and life cycle. Event loop only.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "config/host_config.hpp"
#include "node/common_beat.hpp"
#include "node/connection_strings.hpp"

namespace repld {

struct process_facts {
    std::string machine_id{};
    std::string program_version{};
    nonce id{};
    boot_time started{};
    // Set where the process serves many witnesses, whose disk workers share these threads.
    std::shared_ptr<async::worker_threads> shared_threads{};
};

class host_service {
public:
    host_service(asio::io_context& event_loop, const config::host_config& configuration,
                 const connection_strings& connections, process_facts facts)
        : loop(event_loop),
          config(configuration),
          conninfo(connections),
          process(std::move(facts)),
          disk(async::disk_worker::last_limit, process.shared_threads) {}
    host_service(const host_service&) = delete;
    host_service& operator=(const host_service&) = delete;
    virtual ~host_service() = default;

    // The daemon is giving up its lease, or leaving it to the guard.
    [[nodiscard]] virtual bool leaving() const = 0;
    // Background work must end.
    [[nodiscard]] virtual bool stopped() const = 0;
    // A join or a major upgrade has the server, and nothing else may touch it.
    [[nodiscard]] virtual bool joining() const = 0;
    [[nodiscard]] virtual bool upgrading() const = 0;
    // Why the guard cannot fence. Empty: it can, or none is configured.
    [[nodiscard]] virtual std::string guard_problem() const = 0;

    [[nodiscard]] bool shares_process() const { return process.shared_threads != nullptr; }
    void spawn(task<void> work) { async::spawn(loop.get_executor(), std::move(work)); }

    asio::io_context& loop;
    const config::host_config& config;
    const connection_strings& conninfo;
    const process_facts process;
    async::disk_worker disk;  // for small files that no decision waits for
    common_beat beat;
};

}  // namespace repld
