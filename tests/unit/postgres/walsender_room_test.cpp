#include "postgres/server/session/walsender_room.hpp"

#include "catch.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

observation blocked_primary(int slots, const std::vector<std::string>& states) {
    observation seen;
    seen.parameters.emplace().max_wal_senders = slots;
    seen.core.longest_commit_wait = std::chrono::seconds(4);
    for (const std::string& state : states)
        seen.senders.push_back({.pid = static_cast<pid_t>(seen.senders.size() + 1),
                                .application_name = "client",
                                .state = state});
    return seen;
}

std::vector<pid_t> terminated(const observation& seen) {
    std::vector<pid_t> pids;
    for (const sender_facts& each : walsenders_in_the_way(seen, {})) pids.push_back(each.pid);
    return pids;
}

}  // namespace

TEST_CASE("only as many idle replication clients give way as a clone needs") {
    const std::vector<std::string> states{"streaming", "startup", "startup", "startup"};
    CHECK(terminated(blocked_primary(4, states)) == std::vector{2, 3});
    CHECK(terminated(blocked_primary(5, states)) == std::vector{2});
    observation seen = blocked_primary(6, states);
    CHECK(terminated(seen).empty());
    seen.session_is_walsender = true;
    CHECK(terminated(seen) == std::vector{2});
    seen.core.longest_commit_wait = {};
    CHECK(terminated(seen).empty());
}

TEST_CASE("a replication client that streams gives way only if no slot is free") {
    CHECK(terminated(blocked_primary(3, {"streaming", "streaming"})).empty());
    CHECK(terminated(blocked_primary(2, {"streaming", "streaming"})) == std::vector{2});
    CHECK(terminated(blocked_primary(2, {"backup", "streaming"})).empty());
}
