#include "node/event_history.hpp"

#include <string>
#include <vector>

#include "catch.hpp"

using namespace repld;

namespace {

using event_names = std::vector<std::string>;

}  // namespace

TEST_CASE("events go to the leader in their order, and stay where it cannot be reached") {
    const logging::options quiet{logging::level::error, logging::format::text};
    logging::logger log(quiet);
    event_history notes(log, 9);
    for (const char* name : {"clock_jump", "", "hook", "state_readmitted"})
        notes.record({severity::notice, name, "as it is", {}});
    event_names told;
    std::size_t reached = 0;
    const auto send = [&](const schema::event_row& row) {
        if (told.size() == reached) return false;
        CHECK(row.node == 9);
        told.push_back(row.event);
        return true;
    };
    notes.hand_over(send);
    CHECK(notes.pending().size() == 3);  // a note without a name is no event
    reached = 2;
    notes.hand_over(send);
    CHECK(told == event_names{"clock_jump", "hook"});
    CHECK(notes.pending().size() == 1);
    reached = 9;
    notes.hand_over(send);
    notes.hand_over(send);
    CHECK(told == event_names{"clock_jump", "hook", "state_readmitted"});
    CHECK(notes.recent().size() == 3);
}
