#include "features/metadata/event_commands.hpp"

#include "catch.hpp"

using namespace repld;

namespace {

schema::event_row event_of(node_id node, const std::string& time, const std::string& event,
                           std::int64_t id = 0) {
    schema::event_row row;
    row.id = id;
    row.time = time;
    row.node = node;
    row.node_name = "n" + std::to_string(node);
    row.event = event;
    return row;
}

std::vector<std::string> who_told(const std::vector<schema::event_row>& events) {
    std::vector<std::string> all;
    all.reserve(events.size());
    for (const auto& e : events) all.push_back(e.node_name + " " + e.event);
    return all;
}

using told_texts = std::vector<std::string>;

}  // namespace

TEST_CASE("events that nobody has written come in their order, with the node that told them") {
    const std::vector<schema::event_row> written{
        event_of(1, "2026-07-01 12:00:02.000000Z", "released", 8),
        event_of(1, "2026-07-01 12:00:00.000000Z", "elected", 7)};
    // Two daemons, each with its oldest first.
    const std::vector<schema::event_row> unwritten{
        event_of(2, "2026-07-01T12:00:01.000000Z", "fence"),
        event_of(2, "2026-07-01T12:00:04.000000Z", "not_a_candidate"),
        event_of(3, "2026-07-01T12:00:03.000000Z", "fence")};
    schema::event_filter filter;
    const auto all = with_unwritten(written, unwritten, filter);
    CHECK(who_told(all) ==
          told_texts{"n2 not_a_candidate", "n3 fence", "n1 released", "n2 fence", "n1 elected"});
    CHECK(all.front().time == "2026-07-01 12:00:04.000000Z");

    SECTION("as many as were asked for") {
        filter.limit = 2;
        CHECK(who_told(with_unwritten(written, unwritten, filter)) ==
              told_texts{"n2 not_a_candidate", "n3 fence"});
        filter.all = true;
        CHECK(with_unwritten(written, unwritten, filter).size() == 5);
    }
    SECTION("of one node or kind") {
        filter.node = 3;
        CHECK(who_told(with_unwritten({}, unwritten, filter)) == told_texts{"n3 fence"});
        filter.node.reset();
        filter.node_name = "n2";
        filter.event = "fence";
        CHECK(who_told(with_unwritten({}, unwritten, filter)) == told_texts{"n2 fence"});
    }
}

TEST_CASE("an event whose write was not confirmed comes once") {
    const auto all = with_unwritten({event_of(1, "2026-07-01 12:00:02.000000Z", "released", 8)},
                                    {event_of(1, "2026-07-01T12:00:02.000000Z", "released"),
                                     event_of(2, "2026-07-01T12:00:02.000000Z", "released")},
                                    {});
    CHECK(who_told(all) == told_texts{"n2 released", "n1 released"});
    CHECK(all.back().id == 8);
}
