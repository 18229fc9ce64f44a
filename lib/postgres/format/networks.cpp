#include "postgres/format/networks.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <iterator>

#include "platform/parse_number.hpp"

namespace repld::postgres {
namespace {

bool is_in_any_network(std::initializer_list<const char*> networks, const std::string& address) {
    return std::ranges::any_of(networks,
                               [&](const char* each) { return network_contains(each, address); });
}

bool is_link_local(const std::string& address) {
    return is_in_any_network({"169.254.0.0/16", "fe80::/10"}, address);
}

std::string subnet_of(const interface_address& one) {
    const int family = one.address.find(':') == std::string::npos ? AF_INET : AF_INET6;
    std::array<unsigned char, sizeof(in6_addr)> bytes{};
    ::inet_pton(family, one.address.c_str(), bytes.data());
    int bits_left = one.prefix_length;
    for (unsigned char& byte : bytes) {
        byte &= static_cast<unsigned char>(0xFF00U >> std::clamp(bits_left, 0, 8));
        bits_left -= 8;
    }
    std::array<char, INET6_ADDRSTRLEN> text{};
    ::inet_ntop(family, bytes.data(), text.data(), text.size());
    return std::string(text.data()) + "/" + std::to_string(one.prefix_length);
}

}  // namespace

bool is_ip_address(const std::string& text) {
    return interface_address{.address = text}.same_subnet(text);
}

bool is_private_address(const std::string& address) {
    return is_in_any_network(
        {"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"}, address);
}

bool is_public_address(const std::string& address) {
    return is_ip_address(address) && !is_private_address(address) && !is_loopback(address) &&
           !is_link_local(address);
}

std::string host_network(const std::string& address) {
    return address + (address.find(':') == std::string::npos ? "/32" : "/128");
}

bool network_contains(const std::string& network, const std::string& address) {
    const std::size_t slash = network.find('/');
    if (slash == std::string::npos) return false;
    const auto length = platform::parse_number<int>(network.substr(slash + 1));
    return length &&
           interface_address{.address = network.substr(0, slash), .prefix_length = *length}
               .same_subnet(address);
}

std::vector<std::string> other_addresses(const interface_list& all, const std::string& own) {
    std::vector<std::string> others;
    const auto found = std::ranges::find(all, own, &interface_address::address);
    if (found == all.end()) return others;
    for (const interface_address& each : all)
        if (!found->same_subnet(each.address) && !is_link_local(each.address))
            others.push_back(each.address);
    return others;
}

std::vector<std::string> member_networks(const interface_list& all,
                                         const std::vector<std::string>& own) {
    interface_list used;
    std::ranges::copy_if(all, std::back_inserter(used), [&](const interface_address& each) {
        return std::ranges::count(own, each.address) > 0;
    });
    std::vector<std::string> networks;
    const auto add = [&networks](const std::string& network) {
        if (std::ranges::count(networks, network) == 0) networks.push_back(network);
    };
    for (const interface_address& each : used.empty() ? all : used)
        if (!is_link_local(each.address))
            add(is_private_address(each.address) ? subnet_of(each) : host_network(each.address));
    // The node connects to itself, too: through NAT, or by a name that /etc/hosts maps to loopback.
    for (const std::string& address : own) {
        const bool is_covered = std::ranges::any_of(
            networks, [&](const std::string& each) { return network_contains(each, address); });
        if (!is_covered) add(host_network(address.starts_with("127.") ? "127.0.0.1" : address));
    }
    return networks;
}

}  // namespace repld::postgres
