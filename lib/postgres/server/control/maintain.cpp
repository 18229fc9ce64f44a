// The small repairs that an observation calls for. Observing itself changes nothing.
#include <csignal>
#include <utility>

#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {

task<void> server_controller::maintain(const observation& seen, duration limit) {
    const auto held = state_;
    held->mark.write_changes();
    if (seen.server_version == 0 || seen.by_files) co_return;
    const process_life life = held->last_postmaster;
    if (held->spare_ready != life && held->mark.wish().mark != mark_wish::kind::remove) {
        const auto put = co_await held->disk.run(
            async::job(put_spare_signal, held->settings.data_directory), limit);
        if (put) held->spare_ready = life;
    }
    // At the end of a timeline the walreceiver waits to be told the next one. Recovery tells it at
    // once only if it has just heard of a newer one. If that is several timelines on, it first
    // rests for wal_retrieve_retry_interval (5 s) at the end of each in between, and nobody has the
    // new primary's WAL meanwhile. Once per timeline: where recovery cannot go on, it may rest.
    if (seen.walreceiver_status != "waiting" ||
        held->inside.startup_wait() != "RecoveryRetrieveRetryInterval")
        co_return;
    const std::pair place{held->inside.startup(), seen.received_timeline};
    if (std::exchange(held->woken, place) == place) co_return;
    static_cast<void>(co_await held->signal(SIGHUP, limit));
}

}  // namespace repld::postgres
