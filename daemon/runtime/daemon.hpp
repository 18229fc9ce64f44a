// One node, from its start to its end: connects its parts. Event loop only.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <utility>

#include "node_parts.hpp"

namespace repld {

class node_daemon {
public:
    node_daemon(asio::io_context& loop, daemon_start start, logging::logger& log);

    // Ends the sessions that an earlier daemon left in PostgreSQL, then begins. Errors:
    // configuration, io, refused (an address or the socket cannot be taken).
    task<result<void>> start();
    // ending.cpp: leaves the lease, if any, to the guard, or gives it up. PostgreSQL goes on
    // running.
    task<void> leave(std::string why);
    // The host goes down too: hands the lead over if another node can take it, and stops
    // PostgreSQL.
    task<void> leave_with_host();
    void stop();
    task<void> reload(std::filesystem::path file) { return node_.files.reload(std::move(file)); }

private:
    [[nodiscard]] node_hooks hooks();
    void core_changed(const node_view& now);
    void on_register_message(node_id from, message_received received);
    void on_peer_message(node_id from, const json& body);
    task<void> tell_statuses();
    void tell_change(bool at_once);

    daemon_ending ending_;
    std::function<void()> ended_;
    node_parts node_;
    asio::steady_timer status_timer_;
    asio::steady_timer change_timer_;
    bool change_waits_ = false;
    std::string last_published_;
    std::size_t published_problems_ = 0;
    bool state_disk_full_ = false;
};

}  // namespace repld
