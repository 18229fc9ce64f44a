#include "server/polling.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

server_observation seen_as(server_state state, std::string reason = {}) {
    server_observation seen;
    seen.state = state;
    seen.reason = std::move(reason);
    return seen;
}

}  // namespace

TEST_CASE("an unknown server is told after three seconds, once for each reason") {
    unknown_notice notice;
    const auto refused = seen_as(server_state::unknown, "it refuses the login");
    CHECK_FALSE(notice.look(refused, boot_time{100s}));
    CHECK_FALSE(notice.look(refused, boot_time{103s} - 1ms));
    const auto told = notice.look(refused, boot_time{103s});
    REQUIRE(told);
    CHECK(told->name == "server_unknown");
    CHECK(told->level == severity::warning);
    CHECK(told->text ==
          "cannot determine whether the local PostgreSQL server is writable: it refuses the login");
    CHECK_FALSE(notice.look(refused, boot_time{104s}));
    CHECK(notice.look(seen_as(server_state::unknown, "it does not answer"), boot_time{105s}));
}

TEST_CASE("a server that was known meanwhile is unknown anew") {
    unknown_notice notice;
    const auto refused = seen_as(server_state::unknown, "it refuses the login");
    CHECK_FALSE(notice.look(refused, boot_time{100s}));
    CHECK_FALSE(notice.look(seen_as(server_state::primary), boot_time{102s}));
    CHECK_FALSE(notice.look(refused, boot_time{104s}));
    CHECK(notice.look(refused, boot_time{107s}));
    CHECK_FALSE(notice.look(seen_as(server_state::standby), boot_time{108s}));
    CHECK_FALSE(notice.look(refused, boot_time{109s}));
    CHECK(notice.look(refused, boot_time{112s}));
}
