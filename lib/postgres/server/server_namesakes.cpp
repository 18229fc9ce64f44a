// R21: another server that uses the name of a member, for example after its configuration was
// copied. PostgreSQL counts its confirmations as the member's.
#include "postgres/server/server_state.hpp"

namespace repld::postgres {

task<result<std::string>> local_server::end_namesakes(node_id id, duration limit) {
    const auto held = state_;
    const auto named = held->members.find(id);
    if (named == held->members.end()) co_return std::string();
    // The member itself streams through its own slot, which only one connection can use.
    const std::string slot = quote_literal(slot_name(id));
    std::string statement =
        "SELECT string_agg(coalesce(host(e.client_addr), 'this host'), ', ') FILTER (WHERE e.done) "
        "AS places FROM (SELECT r.client_addr, pg_terminate_backend(r.pid) AS done "
        "FROM pg_stat_replication r WHERE lower(r.application_name) = lower(" +
        quote_literal(named->second) +
        ") AND NOT EXISTS (SELECT FROM pg_replication_slots s WHERE s.active_pid = r.pid) "
        "AND EXISTS (SELECT FROM pg_replication_slots s WHERE s.active AND s.slot_name = " +
        slot + ")) e";
    auto ended = co_await held->statement_until(std::move(statement), platform::boot_now() + limit);
    if (!ended) co_return std::move(ended).error();
    co_return ended->text(0, "places");
}

}  // namespace repld::postgres
