// R32: an init system or a person that starts PostgreSQL asks first whether it may start in its
// last role. The core decides. This code makes sure that the question is about this node's server.
#include "commands/table.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

// The answer for a member's server that may not start as a primary.
json start_as_standby(std::string why) {
    return answer({{"member", true}, {"as_it_is", false}, {"reason", std::move(why)}});
}

}  // namespace

// {"data_directory", "system_identifier"} -> {"member": is the server one of a cluster's,
// "as_it_is", "reason", "lease_left_ms"}. Nothing here touches the data directory: the caller has
// compared it with the configuration, this daemon compares the configuration with its own.
task<json> api_start_check(node_parts& here, command_call call) {
    const auto outside = [](std::string why) {
        return answer({{"member", false}, {"as_it_is", true}, {"reason", std::move(why)}});
    };
    if (!here.config.postgres) co_return outside("this node is a witness");
    const durable_state& d = here.core.core().durable();
    if (!d.in_cluster()) co_return outside("this node is not in a cluster yet");
    if (d.has_left()) co_return outside("this node has left cluster \"" + d.cluster + "\"");
    const std::filesystem::path asked = call.args.at("data_directory").get<std::string>();
    const std::filesystem::path own = here.config.postgres->data_directory;
    if (asked.lexically_normal() != own.lexically_normal())
        co_return start_as_standby("the daemon was started with data directory \"" + own.string() +
                                   "\"");
    const std::string identifier = call.args.at("system_identifier").get<std::string>();
    // R40: the members may not have agreed on the new data yet.
    if (here.upgrade.starts(identifier))
        co_return answer({{"member", true},
                          {"as_it_is", true},
                          {"reason", "the upgrade of PostgreSQL starts it"},
                          {"lease_left_ms", 0}});
    if (identifier != std::to_string(d.data_identifier()))
        co_return start_as_standby("its system identifier is " + identifier +
                                   " and that of cluster \"" + d.cluster + "\" is " +
                                   std::to_string(d.data_identifier()));
    bool after_reboot = false;
    if (here.maintenance) after_reboot = co_await here.maintenance->paused_primary.allows_start();
    here.core.feed(tick{platform::realtime_since_epoch()});
    start_verdict verdict = here.core.core().may_start(platform::boot_now());
    if (after_reboot) verdict = {true, "a majority confirms that the cluster is still paused", {}};
    here.log.info(std::string("PostgreSQL is about to be started; it may ") +
                  (verdict.as_it_is ? "start as it is: " : "only start as a standby: ") +
                  verdict.reason);
    co_return answer({{"member", true},
                      {"as_it_is", verdict.as_it_is},
                      {"reason", verdict.reason},
                      {"lease_left_ms", verdict.lease_left / std::chrono::milliseconds(1)}});
}

}  // namespace repld
