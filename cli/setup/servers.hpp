// Finds and inspects the PostgreSQL servers of Debian's and Red Hat's package layouts.
#pragma once

#include "core/result.hpp"
#include "setup/facts.hpp"

namespace repld::cli::setup {

// On a Debian host without any cluster, "main" of each installed version, to be created.
[[nodiscard]] std::vector<server> find_servers();

[[nodiscard]] result<server_facts> inspect_server(const server& which, const options& given,
                                                  const std::optional<config::host_config>& config);

// How to reach the running server as a superuser. Errors: unreachable.
[[nodiscard]] result<std::string> superuser_conninfo(
    const server& which, const std::optional<config::host_config>& config);

}  // namespace repld::cli::setup
