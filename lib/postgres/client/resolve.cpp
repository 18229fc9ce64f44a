#include "postgres/client/resolve.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "async/name_resolver.hpp"
#include "core/strings.hpp"

namespace repld::postgres {
namespace {

bool is_local(std::string_view host) {
    return host.empty() || host.front() == '/' || host.front() == '@';
}

bool is_address(const std::string& host) {
    boost::system::error_code failed;
    asio::ip::make_address(host, failed);
    return !failed;
}

// One for all connections of the event loop. It limits the number of lookups that hang.
std::shared_ptr<async::name_resolver> resolver_of_loop() {
    thread_local const auto names =
        std::make_shared<async::name_resolver>(async::name_use::servers);
    return names;
}

task<result<std::vector<std::string>>> look_up(std::string name,
                                               std::chrono::steady_clock::time_point deadline) {
    const auto names = resolver_of_loop();
    const duration left = deadline - std::chrono::steady_clock::now();
    const auto found =
        co_await async::name_resolver::resolve(names, name, 0, std::max(left, duration::zero()));
    if (!found) {
        if (std::chrono::steady_clock::now() >= deadline)
            co_return error{errc::timed_out,
                            fmt::format(R"(could not resolve host name "{}" in time)", name)};
        co_return error{errc::unreachable, fmt::format(R"(could not resolve host name "{}")", name),
                        found.error().detail};
    }
    std::vector<std::string> addresses;
    for (const auto& endpoint : *found) addresses.push_back(endpoint.address().to_string());
    co_return addresses;
}

std::string joined(const std::vector<std::string>& parts) {
    return fmt::to_string(fmt::join(parts, ","));
}

}  // namespace

task<result<conninfo>> resolve_hosts(conninfo target,
                                     std::chrono::steady_clock::time_point deadline) {
    if (!target.get("hostaddr").value_or("").empty()) co_return target;
    auto host = target.get("host").value_or("");
    // libpq would use the environment, and then resolve the name by itself.
    if (host.empty() && !target.has("service")) {
        const char* from_environment = std::getenv("PGHOST");
        const char* address = std::getenv("PGHOSTADDR");
        if (from_environment != nullptr && address == nullptr) host = from_environment;
    }
    const auto hosts = split_at(host, ',');
    const auto ports = split_at(target.get("port").value_or(""), ',');
    bool names = false;
    for (const auto& h : hosts) names = names || !(is_local(h) || is_address(h));
    if (!names) co_return target;
    if (ports.size() != 1 && ports.size() != hosts.size()) {
        co_return error{
            errc::configuration,
            fmt::format("connection string has {} hosts but {} ports", hosts.size(), ports.size())};
    }

    std::vector<std::string> all_hosts, all_addresses, all_ports;
    error last{errc::unreachable, "no host to connect to"};
    for (std::size_t i = 0; i < hosts.size(); ++i) {
        std::vector<std::string> addresses{is_local(hosts[i]) ? std::string() : hosts[i]};
        if (!is_local(hosts[i]) && !is_address(hosts[i])) {
            auto found = co_await look_up(hosts[i], deadline);
            if (!found) {
                last = std::move(found).error();
                continue;
            }
            addresses = std::move(*found);
        }
        for (auto& address : addresses) {
            all_hosts.push_back(hosts[i]);
            all_addresses.push_back(std::move(address));
            all_ports.push_back(ports[ports.size() == 1 ? 0 : i]);
        }
    }
    if (all_hosts.empty()) co_return last;
    target.set("host", joined(all_hosts));
    target.set("hostaddr", joined(all_addresses));
    if (ports.size() > 1) target.set("port", joined(all_ports));
    co_return target;
}

}  // namespace repld::postgres
