// The message for people when repld cannot log in to its own server.
#include "server/login_probe.hpp"

#include "catch.hpp"

using namespace repld;

TEST_CASE("a refused login names its remedy") {
    error refused{errc::postgres, "could not connect",
                  "FATAL:  password authentication failed\nfor user \"postgres\" (SQLSTATE 28P01)"};
    refused.sqlstate = "28P01";
    const auto told = explain_login(refused);
    CHECK(told.text.find('\n') == std::string::npos);
    CHECK(told.hint.find("local all postgres peer") != std::string::npos);

    refused.detail = "FATAL:  sorry, too many clients already (SQLSTATE 53300)";
    refused.sqlstate = "53300";
    CHECK(explain_login(refused).hint.find("superuser_reserved_connections") != std::string::npos);

    const error down{errc::unreachable, "could not connect", "Connection refused"};
    CHECK(explain_login(down).hint.starts_with("Nothing is listening"));

    const error waits{errc::timed_out, "PostgreSQL does not let repld log in", ""};
    CHECK(explain_login(waits).text == waits.message);
    CHECK(explain_login(waits).hint.find("pg_locks") != std::string::npos);
}
