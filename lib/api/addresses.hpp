// The addresses at which clients reach the servers, for `cluster dsn` and for a switchover after a
// client network has failed.
#pragma once

#include <map>

#include "api/command.hpp"

namespace repld::api {

struct listen_address {
    std::string address{};
    int prefix_length = 0;
    bool link_up = false;

    void fields(auto& field) { API_FIELDS(address, prefix_length, link_up); }
};

struct node_addresses {
    std::vector<listen_address> listening{};  // outside the replication subnet
    bool named = false;                       // listen_addresses names them; false: a wildcard
    bool any_link_down = false;

    void fields(auto& field) { API_FIELDS(listening, named, any_link_down); }
};

struct node_addresses_request : no_fields {
    static constexpr command_spec command{.name = "node addresses", .callers = caller::member};
    using response = node_addresses;
};

// By the name of each data node: its address in the client network, or nothing if it has none or
// does not answer. Empty unless the members' listen_addresses name exactly one such network.
using client_addresses = std::map<std::string, std::optional<std::string>>;

struct client_addresses_request : no_fields {
    static constexpr command_spec command{.name = "cluster addresses"};
    using response = client_addresses;
};

}  // namespace repld::api
