#include "operations/switchover/asked_switchovers.hpp"

#include "catch.hpp"

using namespace repld;
using asked_stage = asked_switchover::stage;

TEST_CASE("an abort ends every switchover that waits, and none that the core has") {
    asked_switchovers all;
    const auto first = all.add(2);
    const auto second = all.add(3);
    const auto begins = all.add(4);
    begins->at = asked_stage::ordered;
    CHECK(all.at(asked_stage::waits) == node_set{2, 3});
    all.abort("ann@n1");
    CHECK(first->at == asked_stage::aborted);
    CHECK(second->aborted_by == "ann@n1");
    CHECK(all.at(asked_stage::waits).empty());
    CHECK(all.at(asked_stage::ordered) == node_set{4});
    CHECK(begins->aborted_by.empty());
    // It counts for those that were there.
    const auto later = all.add(2);
    CHECK(later->at == asked_stage::waits);
}

TEST_CASE("a switchover whose command has ended is not there to be aborted") {
    asked_switchovers all;
    auto asked = all.add(2);
    asked.reset();
    CHECK(all.at(asked_stage::waits).empty());
    all.abort("ann@n1");
    CHECK(all.at(asked_stage::aborted).empty());
}

TEST_CASE("people see the switchovers that wait, and those alone") {
    asked_switchovers all;
    const auto first = all.add(2, "ann@n1");
    auto second = all.add(3, "bob@n3");
    second->until = "\"n3\" can take over";
    CHECK(all.waiting() == std::vector<waiting_switchover>{{2, "ann@n1", ""},
                                                           {3, "bob@n3", "\"n3\" can take over"}});
    first->at = asked_stage::ordered;
    CHECK(all.waiting().size() == 1);
    second.reset();
    CHECK(all.waiting().empty());
}
