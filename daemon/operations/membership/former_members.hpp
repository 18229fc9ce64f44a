// For `cluster create --adopt-marked`: compares this server's WAL with that of the other servers in
// its copy of repld.nodes (R43). The cluster state is lost, and repld's password may be.
#pragma once

#include <string>
#include <vector>

#include "node/host.hpp"
#include "postgres/server/server_types.hpp"

namespace repld {

// One phrase for each server.
struct former_members {
    // It has more WAL, or it runs, cannot be asked, and was this server's last primary.
    std::vector<std::string> ahead;
    std::vector<std::string> unknown;  // any other that could not be asked
};

// Precondition: the server in `own` runs.
[[nodiscard]] task<former_members> ask_former_members(const host_service& host,
                                                      postgres::observation own, duration limit);

}  // namespace repld
