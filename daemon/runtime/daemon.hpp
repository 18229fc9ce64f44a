// One node, from its start to its end: connects its parts. Event loop only.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <tuple>
#include <utility>

#include "node_parts.hpp"

namespace repld {

class node_daemon {
public:
    node_daemon(asio::io_context& loop, daemon_start start, logging::logger& log);

    // Ends the sessions that an earlier daemon left in PostgreSQL, then begins. Errors:
    // configuration, io, refused (an address or the socket cannot be taken). `startup` has
    // answered on the control socket so far.
    task<result<void>> start(net::control_server* startup = nullptr);
    // ending.cpp: leaves the lease, if any, to the guard, or gives it up. PostgreSQL goes on
    // running.
    task<void> leave(std::string why);
    // The host goes down too: hands the lead over if another node can take it, and stops
    // PostgreSQL.
    task<void> leave_with_host();
    void stop();
    // systemd/status_line.cpp: the role and the problems, for `systemctl status`.
    [[nodiscard]] std::string status_line() const;
    task<void> reload(std::filesystem::path file) { return node_.files.reload(std::move(file)); }

private:
    [[nodiscard]] node_hooks hooks();
    void core_changed(const node_view& now);
    void on_register_message(node_id from, message_received received);
    void on_peer_message(node_id from, const json& body);

    struct visible_state {
        election_role role = election_role::idle;
        node_id leader = 0;
        bool writable = false;
        std::tuple<server_state, bool, node_id, timeline_id> server{};  // also: streaming, upstream
        std::optional<synchronous_set> sync{};
        std::optional<commit_rule> rule{};  // in a pause it can change alone
        bool operator==(const visible_state&) const = default;
    };

    daemon_ending ending_;
    std::function<void()> ended_;
    node_parts node_;
    visible_state published_;
    std::size_t published_problems_ = 0;
    bool state_disk_full_ = false;
};

}  // namespace repld
