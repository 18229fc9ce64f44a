// Which of a host's addresses and subnets belong to a node, and which are public. Pure.
#pragma once

#include <string>
#include <vector>

#include "postgres/clone/clone_network.hpp"

namespace repld::postgres {

using interface_list = std::vector<interface_address>;

[[nodiscard]] bool is_ip_address(const std::string& text);
// RFC 1918, the shared range 100.64.0.0/10, and IPv6 unique local addresses.
[[nodiscard]] bool is_private_address(const std::string& address);
// Neither private, nor loopback, nor link-local.
[[nodiscard]] bool is_public_address(const std::string& address);
// "10.0.0.11/32". Precondition: is_ip_address().
[[nodiscard]] std::string host_network(const std::string& address);
// False unless `network` is in CIDR notation and `address` is numeric.
[[nodiscard]] bool network_contains(const std::string& network, const std::string& address);

// The addresses outside the subnet of `own`, without link-local ones. Empty if `own` is not among
// them, since a name or an address behind NAT could lead to any.
[[nodiscard]] std::vector<std::string> other_addresses(const interface_list& all,
                                                       const std::string& own);

// Where repld's role may connect from by default, in CIDR notation: the subnet of each of the
// node's addresses if it is private, and otherwise that address alone. If this host has none of
// `own`, all of its addresses count.
[[nodiscard]] std::vector<std::string> member_networks(const interface_list& all,
                                                       const std::vector<std::string>& own);

}  // namespace repld::postgres
