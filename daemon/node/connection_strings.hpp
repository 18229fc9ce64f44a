// Connection strings of this node's server and of others, and the member behind one. Each is built
// on demand: settings, members and the server's own files may have changed.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "config/host_config.hpp"
#include "node/cluster.hpp"
#include "node/server.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld {

class connection_strings {
public:
    // `server`: null on a witness. `passfile`: the path of repld's own, empty if there is none.
    connection_strings(const config::host_config& config, const cluster_service& cluster,
                       const server_service* server, std::function<std::string()> passfile)
        : config_(config), cluster_(cluster), server_(server), passfile_(std::move(passfile)) {}

    // To stream from this member. Empty: it is not known.
    [[nodiscard]] std::string upstream(node_id of) const;
    // A server's own conninfo as this node uses it to stream from it.
    [[nodiscard]] std::string streaming(const std::string& theirs) const;
    // 0: an empty one; UINT32_MAX: no member's. `joins_from`: the only member that a joining
    // node knows, with its conninfo.
    [[nodiscard]] node_id owner_of(const std::string& primary_conninfo,
                                   const std::pair<node_id, std::string>& joins_from) const;

    // The server of this node, as its superuser.
    [[nodiscard]] std::string local() const;
    // The same for a session of the daemon's own.
    [[nodiscard]] std::string own_session() const;
    // The same, to the database that has the schema `repld`.
    [[nodiscard]] std::string metadata() const;
    // The role with which the members log in to each other's servers.
    [[nodiscard]] std::string remote_role() const;

private:
    const config::host_config& config_;
    const cluster_service& cluster_;
    const server_service* server_;
    std::function<std::string()> passfile_;
    mutable postgres::conninfo_memory known_{};  // each observation of the server needs them
};

}  // namespace repld
