#include "catch.hpp"
#include "doctor/doctor_checks.hpp"

using namespace repld;
using json = nlohmann::json;
using verdict = doctor_finding::verdict;

TEST_CASE("doctor tells of another manager, and of what repmgr has left") {
    member m;
    m.id = 2;
    doctor_told told;
    told.host = {{"managers", json::array()}};
    told.more = {{"repmgr_roles", json::array()}, {"repmgr_preloaded", false}};
    CHECK(examine_managers(m, told).empty());
    CHECK(examine_managers(m, doctor_told{}).empty());  // a daemon of an earlier version

    told.host["managers"] = {"repmgrd"};
    told.more = {{"repmgr_roles", {"repmgr"}}, {"repmgr_preloaded", true}};
    told.server = {{"slots", json::array({{{"name", "repmgr_slot_3"}, {"active", false}},
                                          {{"name", "repmgr_slot_4"}, {"active", true}}})}};
    const auto found = examine_managers(m, told);
    REQUIRE(found.size() == 2);
    CHECK(found[0].is == verdict::problem);
    CHECK(found[0].text.starts_with("repmgrd runs"));
    CHECK(found[1].is == verdict::warning);
    for (const char* part : {"(repmgr)", "(repmgr_slot_3)", "shared_preload_libraries"})
        CHECK(found[1].text.find(part) != std::string::npos);
}
