#include "operations/restore/subscriptions.hpp"

#include "postgres/client/connection.hpp"

namespace repld {

namespace {

constexpr duration subscription_limit = std::chrono::seconds(10);

}  // namespace

task<result<std::vector<std::string>>> disable_subscriptions(side_server s) {
    auto link = co_await postgres::connection::open(s.conninfo(), subscription_limit);
    if (!link) co_return link.error();
    const auto enabled = co_await (*link)->query_simple(
        "SELECT d.datname, s.subname FROM pg_catalog.pg_subscription s"
        " JOIN pg_catalog.pg_database d ON d.oid = s.subdbid WHERE s.subenabled ORDER BY 1, 2",
        subscription_limit);
    if (!enabled) co_return enabled.error();
    std::vector<std::string> names;
    for (std::size_t row = 0; row < enabled->size(); ++row) {
        const std::string database = enabled->text(row, "datname");
        const std::string name = enabled->text(row, "subname");
        auto there = co_await postgres::connection::open(s.conninfo(database), subscription_limit);
        if (!there) co_return there.error();
        const auto done = co_await (*there)->query_simple(
            "ALTER SUBSCRIPTION " + postgres::quote_identifier(name) + " DISABLE",
            subscription_limit);
        if (!done) co_return done.error();
        names.push_back(database + "." + name);
    }
    co_return names;
}

}  // namespace repld
