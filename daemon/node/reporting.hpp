// Progress reports, and values as they are displayed.
#pragma once

#include <string>

#include "core/server.hpp"
#include "core/time.hpp"
#include "net/rpc.hpp"
#include "node/node_status.hpp"

namespace repld {

[[nodiscard]] inline double seconds(duration d) {
    return static_cast<double>(d.count()) / 1e9;
}

[[nodiscard]] inline double rounded(double value, double step) {
    return static_cast<double>(static_cast<std::int64_t>(value / step + 0.5)) * step;
}

// The state of a server, as one word for tables.
[[nodiscard]] inline std::string server_word(server_state state) {
    switch (state) {
        case server_state::none:
        case server_state::standby:
        case server_state::primary: return node_status::running;
        case server_state::unknown: return "unknown";
        case server_state::stopped: return node_status::stopped;
        case server_state::orphaned: return "failed";
        case server_state::starting: return node_status::starting;
    }
    return "unknown";
}

// A step of an operation, for the caller that waits for it.
inline void report(const net::progress_sink& progress, const std::string& step,
                   const std::string& text) {
    if (progress) progress({{"step", step}, {"text", text}});
}

}  // namespace repld
