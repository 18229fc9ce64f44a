#include "moment.hpp"

#include <cstdlib>
#include <ctime>

#include "catch.hpp"

using namespace repld;
using namespace repld::cli;
using namespace std::chrono_literals;

namespace {

// The rule itself and no name of a zone: a test host may have no zone files.
struct middle_europe {
    middle_europe() {
        ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
        ::tzset();
    }
    ~middle_europe() {
        ::unsetenv("TZ");
        ::tzset();
    }
};

constexpr duration evening = 1798831200s;                       // 2027-01-01 20:20:00 CET
constexpr duration midnight_before_march_change = 1806188400s;  // 2027-03-28 00:00:00 CET

duration at(std::string_view text, duration now) {
    const auto moment = parse_moment(text, now);
    REQUIRE(moment);
    REQUIRE(moment->at);
    return *moment->at;
}

std::string detail(std::string_view text, duration now) {
    const auto moment = parse_moment(text, now);
    REQUIRE_FALSE(moment);
    CHECK(moment.error().code == errc::usage);
    return moment.error().detail;
}

}  // namespace

TEST_CASE("an hour without a date is the next one") {
    const middle_europe zone;
    CHECK(local_moment_text(evening) == "2027-01-01 20:20:00 CET");
    CHECK(local_moment_text(at("22:30", evening)) == "2027-01-01 22:30:00 CET");
    CHECK(local_moment_text(at("02:30", evening)) == "2027-01-02 02:30:00 CET");
    CHECK(local_moment_text(at("20:20", evening)) == "2027-01-02 20:20:00 CET");
    CHECK(local_moment_text(at("20:20:01", evening)) == "2027-01-01 20:20:01 CET");
}

TEST_CASE("a date with an hour, with and without seconds") {
    const middle_europe zone;
    CHECK(local_moment_text(at("2027-01-10 02:30", evening)) == "2027-01-10 02:30:00 CET");
    CHECK(local_moment_text(at("2027-07-10T02:30:15", evening)) == "2027-07-10 02:30:15 CEST");
    CHECK(detail("2026-12-31 02:30", evening) == "That time is in the past.");
    CHECK(detail("2027-02-30 02:30", evening) ==
          "That date and time do not exist in this host's time zone.");
}

TEST_CASE("an hour that a day does not have is not guessed") {
    const middle_europe zone;
    const duration now = midnight_before_march_change;
    REQUIRE(local_moment_text(now) == "2027-03-28 00:00:00 CET");
    CHECK(detail("2027-03-28 02:30", now) ==
          "That date and time do not exist in this host's time zone.");
    CHECK(local_moment_text(at("03:30", now)) == "2027-03-28 03:30:00 CEST");
}

TEST_CASE("a span is left to whoever begins") {
    const auto span = parse_moment("+20min", evening);
    REQUIRE(span);
    CHECK(span->in == duration(20min));
    CHECK_FALSE(span->at);
    CHECK_FALSE(parse_moment("+20", evening));
    CHECK_FALSE(parse_moment("+10ms", evening));
    CHECK_FALSE(parse_moment("tomorrow", evening));
    CHECK_FALSE(parse_moment("25:00", evening));
    CHECK_FALSE(parse_moment("", evening));
}
