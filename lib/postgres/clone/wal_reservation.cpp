#include "postgres/clone/wal_reservation.hpp"

#include "async/spawn.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration reservation_limit = 10s;  // for each connection and statement
constexpr duration follow_interval = 10s;

// The earliest possible end of a copy that begins now. On a standby the control file tells it, and
// that may be far behind its replay.
constexpr const char* reached_query = R"(
SELECT CASE WHEN pg_catalog.pg_is_in_recovery()
  THEN (SELECT min_recovery_end_lsn FROM pg_catalog.pg_control_recovery())
  ELSE pg_catalog.pg_current_wal_flush_lsn() END AS reached)";

// A session on a walsender must leave two of them for pg_basebackup.
constexpr const char* crowding_query = R"(
SELECT bool_or(pid = pg_backend_pid()) AND count(*) + 2 > current_setting('max_wal_senders')::int
  AS crowds FROM pg_catalog.pg_stat_get_wal_senders())";

}  // namespace

struct wal_reservation::links {
    explicit links(const asio::any_io_executor& executor) : pause(executor) {}
    std::unique_ptr<connection> upstream{};
    std::unique_ptr<connection> source{};
    std::string slot{};
    asio::steady_timer pause;
    bool holding = false;
};

wal_reservation::wal_reservation(std::shared_ptr<links> l) : links_(std::move(l)) {}

wal_reservation::~wal_reservation() {
    hold();
}

void wal_reservation::hold() {
    links_->holding = true;
    links_->pause.cancel();
}

bool wal_reservation::stands() const {
    return links_->upstream->usable();
}

task<result<std::shared_ptr<wal_reservation>>> wal_reservation::begin(std::string upstream,
                                                                      std::string source) {
    const auto held = std::make_shared<links>(co_await asio::this_coro::executor);
    auto keeper = co_await open_source(std::move(upstream), reservation_limit);
    if (!keeper) co_return std::move(keeper).error();
    auto copied = co_await open_source(std::move(source), reservation_limit);
    if (!copied) co_return std::move(copied).error();
    held->upstream = std::move(*keeper);
    held->source = std::move(*copied);
    const auto room = co_await held->source->query_simple(crowding_query, reservation_limit);
    if (!room) co_return room.error();
    if (room->flag(0, "crowds"))
        co_return error{errc::refused, "the source has too few free connections"};
    // The pid of its backend makes the name unique there.
    held->slot = "repld_copy_" + std::to_string(held->upstream->backend_pid());
    const auto made = co_await held->upstream->query_simple(
        "SELECT pg_catalog.pg_create_physical_replication_slot(" + quote_literal(held->slot) +
            ", true, true)",
        reservation_limit);
    if (!made) co_return made.error();
    async::spawn(held->pause.get_executor(), follow(held));
    co_return std::shared_ptr<wal_reservation>(new wal_reservation(held));
}

task<void> wal_reservation::follow(std::shared_ptr<links> held) {
    std::string before;
    while (!held->holding) {
        held->pause.expires_after(follow_interval);
        co_await held->pause.async_wait(as_result);
        if (held->holding) co_return;
        const auto now = co_await held->source->query_simple(reached_query, reservation_limit);
        // One interval late: a position that was reached while the copy still continues is
        // certainly in the copy.
        const std::string to = std::exchange(before, now ? now->text(0, "reached") : "");
        if (!now) co_return;
        if (to.empty() || held->holding) continue;
        const auto moved = co_await held->upstream->query_simple(
            "SELECT pg_catalog.pg_replication_slot_advance(" + quote_literal(held->slot) + ", " +
                quote_literal(to) + ")",
            reservation_limit);
        if (!moved) co_return;
    }
}

}  // namespace repld::postgres
