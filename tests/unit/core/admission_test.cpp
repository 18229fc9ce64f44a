#include "core/plain_text.hpp"

#include "catch.hpp"
#include "core/admission.hpp"

using namespace repld;

namespace {

member newcomer() {
    member m;
    m.id = 7;
    m.identity = 70;
    m.name = "n7";
    m.address = "10.0.0.17:7432";
    m.conninfo = "host=10.0.0.17 dbname='größe'";
    return m;
}

}  // namespace

TEST_CASE("a text is plain when people see what it is") {
    for (const char* plain : {"", "n1", "10.0.0.1:7432", "host=/tmp dbname='größe'", "数据"})
        CHECK(is_plain_text(plain));
    for (const char* odd :
         {"a\nb", "\x1b[31mred", "=HYPERLINK(\"http://x\")", "+1", "-n", "@x", "n1\u202E2n",
          "a\u200Bb", "a\u2028b", "\xff", "\xc0\x80", "\xed\xa0\x80", "tab\t", "\x7f", "\uFEFFn1"})
        CHECK_FALSE(is_plain_text(odd));
    CHECK(escaped("a\x1b\n") == "a\\x1b\\x0a");
}

TEST_CASE("the leader refuses texts that mislead, and says which") {
    cluster_state state;
    member m = newcomer();
    CHECK_FALSE(membership_conflict(state, m).has_value());
    m.name = "n1\x1b[2J";
    const auto refused = membership_conflict(state, m);
    REQUIRE(refused.has_value());
    CHECK(refused->message == "invalid node name \"n1\\x1b[2J\"");
    // Admitted by an earlier version: it may come again as it is.
    state.members = {m};
    CHECK_FALSE(membership_conflict(state, m).has_value());
    m.address = "10.0.0.18:7432";
    CHECK_FALSE(membership_conflict(state, m).has_value());
    m = newcomer();
    m.location = "Frankfurt (rack 1/2)";
    CHECK_FALSE(membership_conflict(cluster_state{}, m).has_value());
    m.location = "dc\u202E1";
    CHECK(membership_conflict(cluster_state{}, m).has_value());
}

TEST_CASE("the number of members is limited, and the limit is told") {
    cluster_state state;
    for (std::size_t i = 0; i < members_most; ++i) {
        member m = newcomer();
        m.id = static_cast<node_id>(1000 + i);
        m.name = "m" + std::to_string(i);
        m.address = m.name + ":7432";
        state.members.push_back(m);
    }
    const auto refused = membership_conflict(state, newcomer());
    REQUIRE(refused.has_value());
    CHECK(refused->detail.find(std::to_string(members_most)) != std::string::npos);
    CHECK_FALSE(membership_conflict(state, state.members.front()).has_value());
}

TEST_CASE("a new host takes the place of one member, not of two") {
    cluster_state state;
    member first = newcomer();
    first.identity = 1;
    state.members = {first};
    REQUIRE(predecessor_of(state, newcomer()) != nullptr);
    CHECK(predecessor_of(state, newcomer())->id == 7);
    CHECK(predecessor_of(state, first) == nullptr);  // itself
    member second = newcomer();
    second.id = 8;
    second.identity = 2;
    state.members[0].name = "other";
    state.members.push_back(second);  // has the name, the first one the id
    CHECK(predecessor_of(state, newcomer()) == nullptr);
}
