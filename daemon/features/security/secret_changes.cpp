#include "features/security/secret_changes.hpp"

#include <spdlog/fmt/fmt.h>

#include "postgres/client/conninfo.hpp"

namespace repld {

namespace {

constexpr duration secrets_disk_limit = std::chrono::seconds(5);

}  // namespace

task<result<void>> secrets_writer::make(std::function<result<void>(host_secrets&)> change) {
    // Changes run one after the other: each starts from the result of the one before.
    const auto idle = [this] { return !busy_; };
    const boot_time patience = platform::boot_now() + secrets_disk_limit;
    if (!co_await cluster_.changes.until(idle, patience))
        co_return error{errc::timed_out, "timed out writing to this node's disk"};
    busy_ = true;
    struct changed {
        host_secrets secrets;
        result<void> outcome;
    };
    std::function<result<changed>()> work = [now = proofs_.secrets(), change = std::move(change)] {
        changed made{now, {}};
        made.outcome = change(made.secrets);
        return made;
    };
    auto made = co_await host_.disk.run(std::move(work), secrets_disk_limit);
    busy_ = false;
    cluster_.changes.notify();
    if (!made) co_return error{errc::timed_out, "timed out writing to this node's disk"};
    // Takes over the written secrets, even if a later step failed.
    proofs_.use(std::move(made->secrets));
    co_return std::move(made->outcome);
}

task<void> secrets_writer::name_passfile() {
    const postgres::observation seen = server_->last();
    const node_id upstream = seen.core.upstream;
    if (seen.core.state != server_state::standby || upstream == 0 || upstream == UINT32_MAX)
        co_return;
    const auto wanted = postgres::conninfo::parse_foreign(host_.conninfo.upstream(upstream));
    const auto current = postgres::conninfo::parse_foreign(seen.primary_conninfo);
    if (!wanted || (current && current->get("passfile") == wanted->get("passfile"))) co_return;
    const auto followed = co_await server_->reconnect(upstream);
    if (!followed)
        events_.log.warning(fmt::format("could not set the new passfile in primary_conninfo: {}",
                                        followed.error().message));
}

}  // namespace repld
