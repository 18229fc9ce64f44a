// A data node without PostgreSQL: the real core and the real links. Its disk and its server do at
// once what they are told, so that the machine's time goes to the witness.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "async/asio.hpp"
#include "cluster_files.hpp"
#include "core/node.hpp"
#include "net/peer_mesh.hpp"
#include "report/status/status_rounds.hpp"

namespace repld::crowd {

class register_node {
public:
    // `port`: for all nodes with this id.
    register_node(asio::io_context& loop, const cluster_plan& cluster, node_id id,
                  net::shared_port& port);

    // `other`: the other data node, from whose server this one streams.
    void start(const register_node& other, duration first_beat);
    // As if its host had lost power.
    void stop();
    // The primary of its cluster, which clients can write to.
    [[nodiscard]] bool serves() const {
        return !stopped_ && core_.is_leader() && server_.state == server_state::primary;
    }

private:
    struct pretended_server {
        server_state state = server_state::standby;
        wal_position end{1, lsn{0x3000000}};
        std::vector<wal_position> ancestors{};
        node_id upstream = 0;
        bool commits_wait = false;
    };

    [[nodiscard]] net::mesh_callbacks callbacks();
    [[nodiscard]] bool streams() const;
    void hear(node_id from, const net::json& body);
    void feed(event e);
    void step(const event& e);
    void carry_out(action& a);
    void work(std::uint64_t task, const server_task& what);
    void look();
    void beat();
    void tell_status();
    void arm();

    asio::io_context& loop_;
    const cluster_plan& cluster_;
    const node_id id_;
    const nonce boot_;
    node core_;
    net::peer_mesh mesh_;
    asio::steady_timer tick_;
    asio::steady_timer beat_;
    status_rounds rounds_;
    const register_node* other_ = nullptr;
    pretended_server server_;
    std::deque<event> queue_;
    bool stepping_ = false;
    bool stopped_ = false;
};

}  // namespace repld::crowd
