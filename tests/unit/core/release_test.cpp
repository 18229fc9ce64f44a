#include "core/release.hpp"

#include "catch.hpp"

using namespace repld;

TEST_CASE("release: a member runs the previous release or a later one") {
    for (const char* version : {"0.6.0", "0.6.3", "0.7.0", "0.10.2", "1.0.0"})
        CHECK_FALSE(check_release("n2", version));
    for (const char* version : {"0.5.9", "0.1.0", "", "7", "0.x"}) {
        const auto why = check_release("n2", version);
        REQUIRE(why);
        CHECK(why->code == errc::refused);
        CHECK(why->hint.find("n2") != std::string::npos);
    }
}

TEST_CASE("release: a new setting is refused until all members have it") {
    CHECK_FALSE(check_setting_known("slot_hold", {{"n2", "0.6.0"}, {"n3", ""}}));
    CHECK_FALSE(check_setting_known("future", {{"n2", "0.7.0"}, {"n3", "0.8.0"}}));
    for (const char* version : {"0.6.0", ""}) {
        const auto why = check_setting_known("future", {{"n2", "0.7.0"}, {"n3", version}});
        REQUIRE(why);
        CHECK(why->code == errc::refused);
        CHECK(why->detail.find("n3") != std::string::npos);
        CHECK(why->detail.find("n2") == std::string::npos);
    }
}
