#include "postgres/clone/clone_network.hpp"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <bit>
#include <span>

#include "core/strings.hpp"

namespace repld::postgres {
namespace {

// Empty if it is not a numeric address.
std::vector<unsigned char> address_bytes(const std::string& text) {
    const bool v6 = text.find(':') != std::string::npos;
    std::vector<unsigned char> bytes(v6 ? sizeof(in6_addr) : sizeof(in_addr));
    if (::inet_pton(v6 ? AF_INET6 : AF_INET, text.c_str(), bytes.data()) != 1) bytes.clear();
    return bytes;
}

std::span<const unsigned char> address_bytes(const sockaddr* address, int family) {
    if (family == AF_INET6)
        return reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr.s6_addr;
    const in_addr& v4 = reinterpret_cast<const sockaddr_in*>(address)->sin_addr;
    return {reinterpret_cast<const unsigned char*>(&v4), sizeof v4};
}

}  // namespace

bool interface_address::same_subnet(const std::string& other) const {
    const auto ours = address_bytes(address);
    const auto theirs = address_bytes(other);
    if (ours.empty() || ours.size() != theirs.size()) return false;
    for (std::size_t i = 0; i < ours.size(); ++i) {
        const int bits = std::clamp(prefix_length - 8 * static_cast<int>(i), 0, 8);
        if ((ours[i] ^ theirs[i]) >> (8 - bits) != 0) return false;
    }
    return true;
}

std::vector<interface_address> local_interfaces() {
    std::vector<interface_address> found;
    ifaddrs* all = nullptr;
    if (::getifaddrs(&all) != 0) return found;
    for (const ifaddrs* each = all; each != nullptr; each = each->ifa_next) {
        const int family = each->ifa_addr != nullptr ? each->ifa_addr->sa_family : AF_UNSPEC;
        if ((family != AF_INET && family != AF_INET6) || each->ifa_netmask == nullptr ||
            (each->ifa_flags & IFF_LOOPBACK) != 0)
            continue;
        std::array<char, INET6_ADDRSTRLEN> text{};
        ::inet_ntop(family, address_bytes(each->ifa_addr, family).data(), text.data(), text.size());
        int prefix_length = 0;
        for (const unsigned char byte : address_bytes(each->ifa_netmask, family))
            prefix_length += std::popcount(byte);
        found.push_back(
            {each->ifa_name, text.data(), prefix_length, (each->ifa_flags & IFF_RUNNING) != 0});
    }
    ::freeifaddrs(all);
    return found;
}

std::vector<std::string> list_items(std::string_view list) {
    std::vector<std::string> items;
    for (const std::string& field : split_at(list, ','))
        if (const auto item = trimmed(field); !item.empty()) items.emplace_back(item);
    return items;
}

bool is_loopback(const std::string& address) {
    return address == "localhost" || address == "::1" ||
           (address.starts_with("127.") && !address_bytes(address).empty());
}

}  // namespace repld::postgres
