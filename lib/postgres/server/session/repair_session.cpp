#include "postgres/server/session/repair_session.hpp"

#include <utility>

#include "postgres/client/conninfo.hpp"
#include "postgres/client/session_settings.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::postgres {

task<result<std::unique_ptr<connection>>> open_on_walsender(std::string conninfo_text,
                                                            duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto target = conninfo::parse(conninfo_text);
    if (!target) co_return std::move(target).error();
    target->set("replication", "database");
    auto opened = co_await connection::open(target->to_string(), limit);
    if (!opened) co_return opened;
    auto settled = co_await (*opened)->query_simple(session_settings((*opened)->server_version()),
                                                    until(deadline));
    if (!settled) co_return std::move(settled).error();
    co_return opened;
}

task<result<std::unique_ptr<connection>>> open_for_repair(std::string conninfo_text,
                                                          duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto ordinary = co_await connection::open(conninfo_text, limit);
    if (ordinary || ordinary.error().kind != error_kind::too_many_connections) co_return ordinary;
    auto walsender = co_await open_on_walsender(std::move(conninfo_text), until(deadline));
    if (walsender) co_return walsender;
    error both = std::move(ordinary).error();
    both.detail += "; a replication connection failed too: " + words_of(walsender.error());
    co_return both;
}

task<result<std::unique_ptr<connection>>> open_source(std::string conninfo_text, duration limit) {
    return open_for_repair(under_name(conninfo_text, copy_name), limit);
}

}  // namespace repld::postgres
