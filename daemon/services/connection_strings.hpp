// Connection strings of this node's server and of others, and the member behind one. Each is made
// anew: settings, members and the server's own files may have changed.
#pragma once

#include <string>

#include "core/types.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld {

class local_node;

class connection_strings {
public:
    explicit connection_strings(const local_node& here) : here_(here) {}

    // To stream from this member. Empty: it is not known.
    [[nodiscard]] std::string upstream(node_id of) const;
    // A server's own conninfo as this node uses it to stream from it.
    [[nodiscard]] std::string streaming(const std::string& theirs) const;
    // 0: an empty one; UINT32_MAX: no member's.
    [[nodiscard]] node_id owner_of(const std::string& primary_conninfo) const;

    // The server of this node, as its superuser.
    [[nodiscard]] std::string local() const;
    // The same for a session of the daemon's own.
    [[nodiscard]] std::string own_session() const;
    // The same, to the database that has the schema `repld`.
    [[nodiscard]] std::string metadata() const;
    // The role with which the members log in to each other's servers.
    [[nodiscard]] std::string remote_role() const;

private:
    const local_node& here_;
    mutable postgres::conninfo_memory known_{};  // each look at the server needs them
};

}  // namespace repld
