#include "secret_changes.hpp"

#include "checks/server_facts.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/silence.hpp"
#include "runtime/local_node.hpp"
#include "schema/password.hpp"
#include "schema/role_password.hpp"
#include "services/gather.hpp"

namespace repld {

namespace {

constexpr duration secrets_disk_limit = std::chrono::seconds(5);

}  // namespace

task<result<void>> secrets_writer::make(std::function<result<void>(host_secrets&)> change) {
    // Changes run one after the other: each starts from the result of the one before.
    const auto idle = [this] { return !busy_; };
    const boot_time patience = platform::boot_now() + secrets_disk_limit;
    if (!co_await here_.changes.until(idle, patience))
        co_return error{errc::timed_out, "the disk of this node does not answer"};
    busy_ = true;
    struct changed {
        host_secrets secrets;
        result<void> outcome;
    };
    std::function<result<changed>()> work = [now = here_.proofs.secrets(),
                                             change = std::move(change)] {
        changed made{now, {}};
        made.outcome = change(made.secrets);
        return made;
    };
    auto made = co_await here_.disk.run(std::move(work), secrets_disk_limit);
    busy_ = false;
    here_.changes.notify();
    if (!made) co_return error{errc::timed_out, "the disk of this node does not answer"};
    // Takes over the written secrets, even if a later step failed.
    here_.proofs.use(std::move(made->secrets));
    co_return std::move(made->outcome);
}

task<void> secrets_writer::name_passfile() {
    const postgres::observation seen = here_.server->last();
    const node_id upstream = seen.core.upstream;
    if (seen.core.state != server_state::standby || upstream == 0 || upstream == UINT32_MAX ||
        !here_.server->doing().empty() ||
        seen.primary_conninfo.find(here_.proofs.secrets().passfile()) != std::string::npos)
        co_return;
    std::string streamed = postgres::with_bounded_silence(here_.conninfo.upstream(upstream));
    const auto followed = co_await here_.server->server().follow(
        std::move(streamed), postgres::slot_name(here_.config.node.id));
    if (!followed)
        here_.log.warning("could not name the new passfile in primary_conninfo: " +
                          followed.error().message);
}

}  // namespace repld
