// Can this node still log in to the other servers? After a change of the password a standby's
// connection lives on for months and only fails at the next failover. So a login is tried
// regularly.
#pragma once

#include <functional>
#include <string>

#include "features/security/secret_changes.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

class login_watch {
public:
    // `update_entry`: brings this node's entry in the member list up to date after each check, and
    // returns why it could not.
    login_watch(const node_services& services, secrets_writer& secrets,
                std::function<task<std::string>()> update_entry);
    void add_jobs(scheduler& jobs);
    void soon() { job_.wake(); }
    // Why a new connection to its upstream would fail.
    [[nodiscard]] const diagnostic& trouble() const { return trouble_; }
    // Why this node's new settings could not be entered in the list of members.
    [[nodiscard]] const std::string& entry_trouble() const { return entry_trouble_; }

    // Called when one of the two has changed.
    std::function<void()> on_change = [] {};

private:
    task<void> check(const scheduler& jobs);
    [[nodiscard]] bool is_urgent(boot_time now) const;
    task<diagnostic> check_login();
    task<std::string> stop_if_replaced();
    task<bool> take_other_password(node_id to);
    task<bool> take_operator_password(node_id to);
    task<bool> take_password(node_id to, std::string password);
    task<bool> ask_for_password();

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    secrets_writer& secrets_;
    std::function<task<std::string>()> update_entry_;
    scheduler::handle job_;
    unsigned failures_ = 0;
    node_id checked_leader_ = 0;
    boot_time checked_at_{};
    duration pause_{};
    diagnostic trouble_;
    std::string entry_trouble_;
};

}  // namespace repld
