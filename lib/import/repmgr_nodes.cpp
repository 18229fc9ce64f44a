#include "import/repmgr_nodes.hpp"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

namespace repld::import {
namespace {

bool answers(const repmgr_node& node) {
    return node.facts && node.role != repmgr_role::witness;
}

error stale(const repmgr_node& other, const std::string& what) {
    return {errc::refused, "this host's PostgreSQL server must not become the primary",
            fmt::format("repmgr node \"{}\" {}, so its writes would be lost.", other.name, what),
            "Run \"replctl cluster create\" on the host that clients write to, then add this host "
            "with \"replctl node join\"."};
}

}  // namespace

const char* to_string(repmgr_role role) noexcept {
    switch (role) {
        case repmgr_role::primary: return "primary";
        case repmgr_role::standby: return "standby";
        case repmgr_role::witness: return "witness";
    }
    return "standby";
}

std::string seen_address(const repmgr_node& node, const std::vector<repmgr_node>& nodes,
                         bool local) {
    const auto is_loopback = [](const std::string& text) {
        return text.empty() || text.starts_with("127.") || text == "::1";
    };
    if (node.facts && !is_loopback(node.facts->address)) return node.facts->address;
    // Other servers have seen where the questions of this host came from.
    for (const auto& other : nodes)
        if (local && other.id != node.id && other.facts && !is_loopback(other.facts->client))
            return other.facts->client;
    return {};
}

const repmgr_node* newest_primary(const std::vector<repmgr_node>& nodes) {
    const repmgr_node* newest = nullptr;
    for (const auto& node : nodes)
        if (answers(node) && !node.facts->in_recovery &&
            (newest == nullptr || node.facts->timeline > newest->facts->timeline))
            newest = &node;
    return newest;
}

std::optional<error> why_not_leader(const server_facts& own, const std::vector<repmgr_node>& nodes,
                                    const std::vector<std::string>& lost) {
    std::string silent;
    std::string options;
    for (const auto& node : nodes) {
        if (node.role == repmgr_role::witness) {
            if (node.facts && node.facts->started == own.started &&
                node.facts->system_identifier == own.system_identifier)
                return error{errc::refused, "this host's PostgreSQL server is repmgr's witness",
                             "It does not hold the cluster's data.",
                             "Run \"replctl cluster create\" on the primary's host."};
            continue;
        }
        if (!node.facts) {
            if (!node.active || std::find(lost.begin(), lost.end(), node.name) != lost.end())
                continue;
            silent += (silent.empty() ? "\"" : ", \"") + node.name + "\"";
            options += " --lost " + node.name;
            continue;
        }
        const server_facts& theirs = *node.facts;
        if (theirs.system_identifier != own.system_identifier || theirs.started == own.started)
            continue;
        if (theirs.timeline > own.timeline)
            return stale(node, fmt::format("is on a newer timeline ({}; this server is on {})",
                                           theirs.timeline, own.timeline));
        if (!theirs.in_recovery && theirs.timeline == own.timeline)
            return stale(node, "is also writable");
    }
    // A standby that answers may have missed the promotion of a silent one.
    if (silent.empty()) return std::nullopt;
    return error{
        errc::refused, "could not verify that this PostgreSQL server is still the primary",
        fmt::format("These nodes in repmgr.nodes are unreachable and may have been promoted: {}.",
                    silent),
        fmt::format("Start them, or allow repld's operating system user to connect to them. If "
                    "they are permanently lost, run \"replctl cluster create{}\".",
                    options)};
}

}  // namespace repld::import
