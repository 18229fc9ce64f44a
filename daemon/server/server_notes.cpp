#include "server/server_notes.hpp"

#include "postgres/client/conninfo.hpp"

namespace repld {

note cancelled(const postgres::sync_wait& wait) {
    note n;
    n.level = severity::error;
    n.name = "synchronous_wait_cancelled";
    n.text = "a commit of user \"" + wait.user + "\" in database \"" + wait.database +
             "\" was cancelled while it waited for synchronous standbys: its client saw a warning "
             "and success, and a failover can lose it";
    n.evidence = {{"pid", std::to_string(wait.pid)}, {"application", wait.application}};
    return n;
}

note was_copied(const postgres::observation& seen) {
    const auto has = postgres::conninfo::parse(seen.primary_conninfo);
    const auto name = has ? has->get("application_name") : std::nullopt;
    note n;
    n.level = severity::notice;
    n.name = "standby_follow";
    n.text = "its PostgreSQL called itself \"" + name.value_or("walreceiver") + "\" with slot \"" +
             seen.primary_slot_name +
             "\", as a copy made by hand does; it has its own name and slot now";
    return n;
}

}  // namespace repld
