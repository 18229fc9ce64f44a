// How a node comes into a cluster: as its first member, or admitted by the leader. One that has
// left another cluster begins anew.
#pragma once

#include "core/node/identity.hpp"
#include "core/node/leader.hpp"

namespace repld {

class entry {
public:
    entry(const node_config& config, outbox& out, standing& role, own_server& postgres,
          others& heard, voter& votes, identity& identity, leader& leader);

    void request(std::uint64_t id, const create_cluster& r);
    void request(std::uint64_t id, const enter_cluster& r);

private:
    void forget_cluster();
    void enter(const std::string& cluster, std::uint64_t system_identifier);

    const node_config& config_;
    outbox& out_;
    const durable_state& durable_;
    standing& standing_;
    own_server& postgres_;
    const server_observation& server_;
    others& others_;
    voter& voter_;
    identity& identity_;
    leader& leader_;
};

}  // namespace repld
