#include "checks/own_address.hpp"

#include <utility>

#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

// The address is where the server sees itself, which tells a person which server answered.
task<result<std::pair<std::string, std::string>>> who_answers(std::string conninfo,
                                                              duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query_simple(
        "SELECT extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text || ' ' || "
        "(SELECT system_identifier FROM pg_catalog.pg_control_system())::text AS life, "
        "coalesce(pg_catalog.host(pg_catalog.inet_server_addr()), 'a local socket') || ', port ' "
        "|| current_setting('port') AS place",
        deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    co_return std::pair(rows->text(0, "life"), rows->text(0, "place"));
}

error leads_elsewhere(const std::string& place, bool runs_here) {
    return error{
        errc::refused, "postgres.conninfo does not lead to the PostgreSQL of this host",
        "A server at " + place + " answers there" + (runs_here ? "." : ", and none runs here."),
        "It must name this host's own address: no proxy, no virtual address, no other "
        "node."};
}

}  // namespace

task<address_check> check_address(std::string remote, std::string local, duration limit) {
    address_check found;
    const auto there = co_await who_answers(std::move(remote), limit);
    if (!there) {
        found.unreachable = there.error();
        co_return found;
    }
    if (local.empty()) {
        found.wrong = leads_elsewhere(there->second, false);
        co_return found;
    }
    const auto here = co_await who_answers(std::move(local), limit);
    if (!here)
        found.unreachable = here.error();
    else if (here->first != there->first)
        found.wrong = leads_elsewhere(there->second, true);
    co_return found;
}

task<address_check> try_own_address(local_node& here, bool server_runs) {
    auto own = postgres::conninfo::parse(here.config.postgres->conninfo);
    if (!own) {
        address_check unread;
        unread.unreachable = own.error();
        co_return unread;
    }
    if (const auto passfile = here.proofs.secrets().passfile(); !passfile.empty()) {
        own->remove("password");
        own->set("passfile", passfile);
    }
    // Named: g++ 12 destroys temporaries of a condition within a co_await twice.
    std::string remote = own->to_string();
    std::string local;
    if (server_runs) local = here.conninfo.own_session();
    co_return co_await check_address(std::move(remote), std::move(local), std::chrono::seconds(2));
}

}  // namespace repld
