#include "postgres/client/silence.hpp"

#include "catch.hpp"

using repld::postgres::conninfo;
using repld::postgres::with_bounded_silence;

TEST_CASE("both ends of a replication connection give a silent one up") {
    const auto plain = conninfo::parse("host=a port=5432 user=repld");
    REQUIRE(plain);
    const conninfo bounded = with_bounded_silence(*plain);
    CHECK(bounded.get("host") == "a");
    CHECK(bounded.get("keepalives_idle") == "5");
    CHECK(bounded.get("tcp_user_timeout") == "10000");
    CHECK(bounded.get("options") == "-c wal_sender_timeout=10s");
    CHECK(with_bounded_silence(bounded) == bounded);
    // libpq reads the written string.
    CHECK(conninfo::parse(bounded.to_string()));
}

TEST_CASE("a site's own bounds on silence stay") {
    const auto own = conninfo::parse(
        "host=a keepalives_idle=60 tcp_user_timeout=0 "
        "options='-c statement_timeout=0 -c wal_sender_timeout=1min'");
    REQUIRE(own);
    const conninfo kept = with_bounded_silence(*own);
    CHECK(kept.get("keepalives_idle") == "60");
    CHECK(kept.get("tcp_user_timeout") == "0");
    CHECK(kept.get("options") == "-c statement_timeout=0 -c wal_sender_timeout=1min");

    const auto other = conninfo::parse("host=a options='-c statement_timeout=0'");
    REQUIRE(other);
    CHECK(with_bounded_silence(*other).get("options") ==
          "-c statement_timeout=0 -c wal_sender_timeout=10s");
}

TEST_CASE("what is no connection string gets no bounds") {
    CHECK(with_bounded_silence(std::string()).empty());
    CHECK(with_bounded_silence(std::string("host")) == "host");
    CHECK(with_bounded_silence(std::string("host=a")).starts_with("host=a keepalives_idle=5"));
}
