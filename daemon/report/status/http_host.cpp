#include "report/status/http_host.hpp"

#include <spdlog/fmt/fmt.h>

#include <utility>

#include "config/endpoint.hpp"

namespace repld {

namespace {

// Load balancers notice a second without an answer, as when repld takes over from Patroni.
constexpr duration listen_retry = std::chrono::milliseconds(200);
const activity http_listening{cause_id::http, "listen on http.listen",
                              "Health checks and metrics are unavailable. Free the address, or "
                              "change http.listen in repld.yaml and reload repld.",
                              true};

}  // namespace

http_host::http_host(asio::any_io_executor executor, net::http_handler handler,
                     logging::logger& log, health_monitor& health)
    : executor_(std::move(executor)), handler_(std::move(handler)), log_(log), health_(health) {}

void http_host::add_jobs(scheduler& jobs) {
    const auto retry = [this] {
        if (wanted_ && server_->port() == 0) try_to_listen();
    };
    retry_job_ = jobs.add({.name = "HTTP listener",
                           .runs_in = situation::any,
                           .runs_at_start = false,
                           .run = at_once(retry)});
}

void http_host::use(const std::optional<config::http_section>& wanted) {
    const bool same = wanted ? wanted_ && wanted->listen == wanted_->listen : !wanted_;
    if (same) return;
    // Frees the old address first: a single address and "*" cannot be taken at the same time.
    server_.reset();
    trouble_.clear();
    health_.clear(http_listening);
    wanted_ = wanted;
    if (wanted_) try_to_listen();
}

void http_host::try_to_listen() {
    server_ = std::make_unique<net::http_server>(
        executor_, handler_,
        [this](net::log_level, const std::string& text) { log_.warning(text); });
    const std::string at = config::to_string(wanted_->listen);
    auto taken = server_->listen(wanted_->listen.host, wanted_->listen.port);
    const std::string now_wrong = taken ? "" : net::one_line(taken.error());
    if (taken)
        log_.info(fmt::format("listening for HTTP on {}", at));
    else if (now_wrong != trouble_)
        log_.error(fmt::format(
            "http.listen: {}; health checks and metrics are unavailable, retrying", now_wrong));
    trouble_ = now_wrong;
    if (!taken) taken = error{taken.error().code, taken.error().message, taken.error().detail};
    health_.report(http_listening, taken);
    if (!taken) retry_job_.wake(listen_retry);
}

std::optional<api::http_report> http_host::describe() const {
    if (!wanted_) return std::nullopt;
    return api::http_report{config::to_string(wanted_->listen), trouble_};
}

}  // namespace repld
