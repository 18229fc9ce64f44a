#include "server/login_trouble.hpp"

#include "logging/redact.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

namespace {

constexpr std::string_view authentication = "28";
constexpr std::string_view too_many_connections = "53300";

std::string login_remedy(const error& e) {
    const auto state = postgres::sqlstate_of(e);
    if (state.starts_with(authentication))
        return "pg_hba.conf needs a line that lets the local superuser in, before all others that "
               "match: \"local all postgres peer\"; then reload PostgreSQL. Or see "
               "postgres.local_conninfo in repld.yaml.";
    if (state == too_many_connections)
        return "Every connection is taken, also those of superuser_reserved_connections: some "
               "application connects as a superuser.";
    if (e.code == errc::timed_out)
        return "Somebody may have a lock on pg_authid or pg_database, or wait for one. A session "
               "that is open finds it in pg_locks.";
    return "See postgres.local_conninfo in repld.yaml, and the log of PostgreSQL.";
}

}  // namespace

login_trouble explain_login(const error& e) {
    std::string text = logging::redact(e.detail.empty() ? e.message : e.detail);
    for (char& c : text)
        if (c == '\n') c = ' ';
    return {std::move(text), login_remedy(e)};
}

}  // namespace repld
