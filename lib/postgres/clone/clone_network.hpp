// The network interfaces of this host, and the addresses in listen_addresses.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace repld::postgres {

struct interface_address {
    std::string interface {};
    std::string address{};
    int prefix_length = 0;
    bool link_up = true;  // the interface is enabled and has a carrier

    // False also if `other` is not a numeric address.
    [[nodiscard]] bool same_subnet(const std::string& other) const;
};

// Without loopback interfaces. Asks the kernel; empty if that fails.
[[nodiscard]] std::vector<interface_address> local_interfaces();

// The items of a comma-separated setting.
[[nodiscard]] std::vector<std::string> list_items(std::string_view list);
// "localhost", 127.0.0.0/8 or ::1.
[[nodiscard]] bool is_loopback(const std::string& address);

}  // namespace repld::postgres
