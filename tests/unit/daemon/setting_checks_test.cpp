#include "server/inspect/server_checks.hpp"

#include "catch.hpp"

using namespace repld;
using api::setting_values;

namespace {

std::vector<std::string> wrong_settings(const setting_values& values, server_role as) {
    std::vector<std::string> names;
    for (const setting_finding& f : check_settings(values, as)) {
        CHECK(f.text.starts_with(f.setting + " is "));
        CHECK_FALSE(f.hint.empty());
        names.push_back(f.setting);
    }
    return names;
}

}  // namespace

TEST_CASE("a setting is judged by the role in which it hurts") {
    using names = std::vector<std::string>;
    const setting_values right = {
        {"hot_standby", "on"}, {"full_page_writes", "on"}, {"fsync", "true"}};
    CHECK(wrong_settings(right, server_role::primary).empty());
    CHECK(wrong_settings(right, server_role::standby).empty());
    for (const char* off : {"off", "OFF", "of", "no", "false", "f", "0"}) {
        INFO(off);
        const setting_values values = {{"hot_standby", off}};
        CHECK(wrong_settings(values, server_role::standby) == names{"hot_standby"});
        CHECK(wrong_settings(values, server_role::primary).empty());
    }
    const setting_values minimal = {{"wal_level", "minimal"}, {"full_page_writes", "off"}};
    CHECK(wrong_settings(minimal, server_role::primary) == names{"wal_level", "full_page_writes"});
    CHECK(wrong_settings(minimal, server_role::standby) == names{"full_page_writes"});
    CHECK(check_settings({}, server_role::standby).empty());
    CHECK(check_settings({{"hot_standby", "off"}}, server_role::standby).front().fatal);
}
