// `node check`: repmgr's checks of one node, pure. Levels are those of monitoring plugins.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "core/cluster_state.hpp"

namespace repld {

struct node_check {
    enum class level { ok, warning, critical, unknown };
    std::string check;  // as the option of `node check` is called: "replication-lag"
    level is = level::ok;
    std::string text;
    std::string perfdata{};  // "lag=0.2s;300;600"
};

struct node_check_view {
    const cluster_state* state = nullptr;
    node_id self = 0;
    node_id leader = 0;  // the node with a lease that is known to run; 0: none
    bool has_server = true;
    bool server_running = false;
    std::string server_word;  // its state, if it does not run
    bool writable = false;
    bool streaming = false;
    node_id upstream = 0;
    node_id agreed_upstream = 0;  // it is to stream from there now; 0: not known
    double lag_seconds = 0;
    nlohmann::json facts;       // server_facts
    nlohmann::json warnings{};  // of `cluster show`
    // repmgr's defaults.
    double lag_warning = 300;
    double lag_critical = 600;
    double ready_warning = 16;
    double ready_critical = 128;
};

[[nodiscard]] std::vector<node_check> check_node(const node_check_view& view);
[[nodiscard]] const char* to_string(node_check::level level) noexcept;

}  // namespace repld
