// `node status`.
#pragma once

#include "api/server_facts.hpp"
#include "api/status.hpp"

namespace repld::api {

struct node_status_response {
    // The status that the node sends to its peers. Its members are part of the response, unless one
    // of those below has the same key.
    json status = json::object();
    std::string name{};
    std::string cluster{};
    bool is_member = false;
    std::string location{};
    int priority = 0;
    bool voter = false;
    std::optional<std::string> leader{};  // quoted, like `upstream`
    std::string why_not_candidate{};
    std::optional<std::string> upstream{};
    lsn receive{};
    lsn replay{};
    bool paused = false;
    std::optional<pause_report> pause{};
    server_facts server{};

    void fields(auto& field) {
        for (auto& [key, value] : status.get_ref<json::object_t&>()) field(key.c_str(), value);
        API_FIELDS(name, cluster, location, priority, voter, leader, why_not_candidate, upstream,
                   receive, replay, paused, server);
        API_FIELDS_IF_SET(pause);
        field("member", is_member);
    }
};

struct node_status_request : no_fields {
    static constexpr command_spec command{.name = "node status"};
    using response = node_status_response;
};

}  // namespace repld::api
