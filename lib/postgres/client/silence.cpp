#include "postgres/client/silence.hpp"

#include <utility>

namespace repld::postgres {
namespace {

constexpr std::string_view sender_limit = "-c wal_sender_timeout=10s";

}  // namespace

conninfo with_bounded_host_silence(conninfo other) {
    // If no data are in flight, probes find a dead peer. Otherwise tcp_user_timeout does, which
    // also limits the probes.
    other.set_default("keepalives_idle", "5");
    other.set_default("keepalives_interval", "2");
    other.set_default("keepalives_count", "3");
    other.set_default("tcp_user_timeout", "10000");
    return other;
}

conninfo with_bounded_silence(conninfo upstream) {
    upstream = with_bounded_host_silence(std::move(upstream));
    const std::string options = upstream.get("options").value_or("");
    if (options.find("wal_sender_timeout") == std::string::npos)
        upstream.set("options", options + (options.empty() ? "" : " ") + std::string(sender_limit));
    return upstream;
}

std::string with_bounded_silence(const std::string& upstream) {
    auto parsed = conninfo::parse(upstream);
    if (upstream.empty() || !parsed) return upstream;
    return with_bounded_silence(std::move(*parsed)).to_string();
}

}  // namespace repld::postgres
