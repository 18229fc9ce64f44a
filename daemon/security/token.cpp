// `cluster token`: lets one host join that has no key yet.
#include "commands/table.hpp"
#include "config/endpoint.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr std::int64_t token_seconds_default = 3600;
constexpr std::int64_t token_seconds_max = 7 * 24 * 3600;

}  // namespace

task<json> api_token(node_parts& here, command_call call) {
    if (!here.core.core().durable().in_cluster() || !here.proofs.has_own())
        co_return refuse(here.not_in_a_cluster());
    const auto lifetime = call.args.value("expires_seconds", token_seconds_default);
    if (lifetime < 1 || lifetime > token_seconds_max)
        co_return refuse({errc::usage, "a join token may live between 1s and 7d"});
    auto token = here.proofs.tokens().make(std::chrono::seconds(lifetime), platform::boot_now());
    if (!token) co_return refuse(token.error());
    here.log.info("made a join token that expires in " + std::to_string(lifetime) + " s");
    co_return answer({{"token", *token},
                      {"address", config::to_string(here.config.peer.advertise)},
                      {"expires_seconds", lifetime}});
}

}  // namespace repld
