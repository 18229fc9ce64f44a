#include "features/slots/other_slots.hpp"
#include "catch.hpp"

using namespace repld;

namespace {

postgres::observation former_primary() {
    postgres::observation seen;
    seen.in_recovery = true;
    for (const char* name : {"barman", "repld_2", "read_here", "in_use", "logical"}) {
        postgres::slot_facts slot;
        slot.name = name;
        slot.restart = lsn{100};
        slot.active = slot.name == "in_use";
        slot.physical = slot.name != "logical";
        seen.slots.push_back(slot);
    }
    return seen;
}

}  // namespace

TEST_CASE("only slots of other tools without a consumer here are moved") {
    postgres::observation seen = former_primary();
    const auto idle = idle_other_slots(seen, {"read_here"});
    REQUIRE(idle.size() == 1);
    CHECK(idle[0].name == "barman");
    seen.in_recovery = false;  // the primary's are its owner's
    CHECK(idle_other_slots(seen, {}).empty());
}

TEST_CASE("WAL of another tool goes only when the disk is nearly full") {
    constexpr std::uint64_t gigabyte = 1ULL << 30U;
    CHECK(must_give_way({11 * gigabyte, 10 * gigabyte, 5 * gigabyte, 100 * gigabyte}));
    CHECK_FALSE(must_give_way({11 * gigabyte, 10 * gigabyte, 50 * gigabyte, 100 * gigabyte}));
    CHECK_FALSE(must_give_way({9 * gigabyte, 10 * gigabyte, 5 * gigabyte, 100 * gigabyte}));
}

TEST_CASE("whose consumer reads from a standby is known after a restart of the daemon") {
    postgres::observation seen = former_primary();
    seen.in_recovery = false;
    slot_memory known = remember_slots({}, seen);
    CHECK(known.left == std::set<std::string>{"barman", "in_use", "read_here"});
    // It is a standby now, and one of them is in use here.
    seen.in_recovery = true;
    known = decode_slot_memory(encode(remember_slots(known, seen)));
    CHECK(known.left == std::set<std::string>{"barman", "read_here"});
    CHECK(known.used == std::set<std::string>{"in_use"});
    // Its consumer is down, and somebody makes another slot on the standby.
    for (auto& slot : seen.slots) slot.active = false;
    seen.slots[0].name = "made_here";
    CHECK(remember_slots(known, seen) == known);
    // A server that does not answer tells of no slot.
    seen.in_recovery = false;
    seen.slots.clear();
    CHECK(remember_slots(known, seen) == known);
}
