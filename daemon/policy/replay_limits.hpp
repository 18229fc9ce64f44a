// The parameters that must be at least as high on a standby as on this server. Pure.
#pragma once

#include "api/server_facts.hpp"
#include "postgres/format/standby_limits.hpp"

namespace repld {

[[nodiscard]] inline std::vector<std::string> replay_limits(const api::server_facts& server) {
    const int major = server.server_version / 10000;
    std::vector<std::string> names = postgres::standby_limits(major);
    // Before 18 that parameter is mostly raised for slots, which replay does not need.
    const bool is_idle = major < 18 && server.origins == 0;
    // [previous release] It does not report max_active_replication_origins.
    if (is_idle || !server.limits || !server.limits->contains(postgres::origin_limit_name(major)))
        std::erase(names, postgres::origin_limit_name(major));
    return names;
}

}  // namespace repld
