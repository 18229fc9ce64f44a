// The address of the HTTP endpoint: taken, given back, and tried again while another program has
// it. Event loop only.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "api/status.hpp"
#include "async/asio.hpp"
#include "config/host_config.hpp"
#include "logging/log.hpp"
#include "net/http_server.hpp"
#include "node/health.hpp"
#include "node/scheduler.hpp"

namespace repld {

class http_host {
public:
    http_host(asio::any_io_executor executor, net::http_handler handler, logging::logger& log,
              health_monitor& health);

    void add_jobs(scheduler& jobs);
    // Listens on the address in `wanted` from now on; nothing: switched off. If the address cannot
    // be taken, that is logged and tried again. It does not end the daemon, which may keep a
    // primary, and the address may be one that moves between hosts.
    void use(const std::optional<config::http_section>& wanted);
    void stop() { use(std::nullopt); }

    // Nothing: it is switched off.
    [[nodiscard]] std::optional<api::http_report> describe() const;

private:
    void try_to_listen();

    asio::any_io_executor executor_;
    net::http_handler handler_;
    logging::logger& log_;
    health_monitor& health_;
    std::optional<config::http_section> wanted_;
    std::unique_ptr<net::http_server> server_;
    std::string trouble_;
    scheduler::handle retry_job_;
};

}  // namespace repld
