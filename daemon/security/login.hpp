// Can this node still log in to the other servers? After a change of the password a standby's
// connection lives on for months and only fails at the next failover. So a login is tried
// regularly.
#pragma once

#include <functional>
#include <string>

#include "async/asio.hpp"
#include "checks/reach.hpp"

namespace repld {

class local_node;
class secrets_writer;

class login_watch {
public:
    // `on_news`: called when the trouble of this node has changed.
    login_watch(local_node& here, secrets_writer& secrets, std::function<void()> on_news);
    task<void> run();
    void soon() {
        requested_ = true;
        timer_.cancel();
    }
    // Why a new connection to its upstream would fail.
    [[nodiscard]] const std::string& trouble() const { return trouble_; }
    // Why this node's new settings could not be entered in the list of members.
    [[nodiscard]] const std::string& entry_trouble() const { return entry_trouble_; }

private:
    task<void> wait_for_next_check(duration limit);
    task<std::string> look_at_login();
    task<std::string> stand_back();
    task<tried> try_login(node_id to, std::string password);
    task<bool> take_other_password(node_id to);
    task<bool> take_operator_password(node_id to);
    task<bool> take_password(node_id to, std::string password);
    task<bool> ask_for_password();

    local_node& here_;
    secrets_writer& secrets_;
    std::function<void()> on_news_;
    asio::steady_timer timer_;
    bool requested_ = false;
    std::string trouble_;
    std::string entry_trouble_;
};

}  // namespace repld
