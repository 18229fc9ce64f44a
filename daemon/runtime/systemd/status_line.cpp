// The line that `systemctl status` shows: this node's role, then the problems.
#include <algorithm>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "runtime/daemon.hpp"

namespace repld {

namespace {

constexpr std::size_t status_line_problems_max = 3;

std::string role_summary(const node_status& own, const cluster_state& cluster) {
    std::string text = fmt::format("{} of cluster \"{}\"", to_string(own.role), cluster.cluster);
    if (const member* upstream = cluster.find(own.upstream); upstream != nullptr && own.streaming)
        text += fmt::format(", streaming from {}", upstream->name);
    else if (!own.is_running())
        text += fmt::format(", {}", own.state);
    if (cluster.paused) text += ", paused";
    return text;
}

}  // namespace

std::string node_daemon::status_line() const {
    const node_status own = node_.services.peers.own_status();
    std::string line;
    std::vector<std::string> problems;
    if (node_.is_member()) {
        line = role_summary(own, *node_.state());
        // These include the problems of this node.
        const auto report = node_.status.show();
        if (report)
            for (const auto& warning : report->warnings)
                if (warning.severity != severity_level::notice) problems.push_back(warning.text);
    } else {
        line = "not in a cluster";
        if (node_.joining.under_way()) line = "joining a cluster: " + node_.joining.step();
        for (const diagnostic& trouble : own.troubles) problems.push_back(trouble.text);
        if (node_.guard && !own.guard.empty()) problems.push_back(own.guard);
    }
    const std::size_t shown = std::min(problems.size(), status_line_problems_max);
    for (std::size_t i = 0; i < shown; ++i) line += "; WARNING: " + problems[i];
    if (problems.size() > shown)
        line += fmt::format("; {} more in \"replctl cluster show\"", problems.size() - shown);
    return line;
}

}  // namespace repld
