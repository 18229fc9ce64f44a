// Decisions of the commit rule that need no server.
#include "server_fixture.hpp"

#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/slots.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/session/reload.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

sender_facts sender(const std::string& name, std::uint64_t flush, int priority) {
    sender_facts s;
    s.pid = 7;
    s.application_name = name;
    s.state = "streaming";
    s.flush = lsn{flush};
    s.sync_priority = priority;
    return s;
}

commit_rule rule_of(node_set standbys, unsigned needed) {
    commit_rule rule;
    rule.standbys = std::move(standbys);
    rule.needed = needed;
    return rule;
}

}  // namespace

TEST_CASE("a commit rule is written as PostgreSQL reads it") {
    const member_names names{{2, "n2"}, {3, "a \"b\""}, {4, "N2"}, {5, "*"}, {6, "_repld_hold"}};
    CHECK(rule_setting(rule_of({}, 0), names).value().empty());
    CHECK(rule_setting(rule_of({2, 3}, 0), names).value().empty());
    CHECK(rule_setting(rule_of({3}, 1), names).value() ==
          "ANY 1 (\"a \"\"b\"\"\",\"_repld_rule\")");
    const member_names two{{2, "n2"}, {3, "n3"}};
    CHECK(rule_setting(rule_of({2, 3}, 2), two).value() == "ANY 2 (\"n2\",\"n3\",\"_repld_rule\")");
    CHECK_FALSE(rule_setting(rule_of({2}, 1), {{2, "_repld_rule"}}));
    commit_rule hold;
    hold.hold = true;
    CHECK(rule_setting(hold, {}).value() == "ANY 1 (\"_repld_hold\")");
    CHECK(names_in(rule_of({2, 3}, 1), two) == std::vector<std::string>{"n2", "n3"});
    CHECK(names_in(hold, two).empty());

    // Strict mode with too few standbys: commits wait.
    CHECK(rule_setting(rule_of({}, 1), two).value() == "ANY 1 (\"_repld_rule\")");
    CHECK(rule_setting(rule_of({3}, 2), two).value() == "ANY 2 (\"n3\",\"_repld_rule\")");

    // Two names that PostgreSQL takes for one; names for everybody or nobody; nobody of that id.
    for (const auto& wrong : {rule_of({2}, 1), rule_of({5}, 1), rule_of({6}, 1), rule_of({9}, 1)}) {
        const auto refused = rule_setting(wrong, names);
        REQUIRE_FALSE(refused);
        CHECK(refused.error().code == errc::refused);
    }
    CHECK_FALSE(rule_setting(rule_of({2}, 1), {{2, std::string(64, 'x')}}));
    CHECK_FALSE(rule_setting(rule_of({2}, 1), {{2, "n\xc3\xa4"}}));
}

TEST_CASE("what repld has put into synchronous_standby_names is told from what its owner has") {
    for (const auto& own : {hold_setting(), hold_setting("backup_server"),
                            rule_setting(rule_of({2, 3}, 2), {{2, "n2"}, {3, "a \"b\""}}).value()})
        CHECK(is_own_rule(own));
    for (const char* owners :
         {"", "*", "backup_server", "n2,n3", "ANY 1 (n2, n3)", "FIRST 1 (n2)", "1 (\"n2\")",
          "ANY 1 (\"n2\"", "ANY 1 (\"n2\", \"n3\")", "ANY 1 (\"pg-2\",\"pg-3\")"}) {
        CAPTURE(owners);
        CHECK_FALSE(is_own_rule(owners));
        CHECK_FALSE(is_hold(owners));
        // Any list comes out of the hold as it went in.
        CHECK(kept_by_hold(hold_setting(owners)) == owners);
    }
    // Written by an earlier version, or by Patroni.
    CHECK(is_unmarked_list("ANY 1 (\"pg-2\",\"pg-3\")"));
    CHECK_FALSE(is_unmarked_list("ANY 1 (n2, n3)"));
    CHECK_FALSE(is_unmarked_list(hold_setting("x")));
    CHECK(is_hold(hold_setting()));
    CHECK(is_hold(hold_setting("\"Backup\"")));
    CHECK(kept_by_hold(hold_setting("\"Backup\"")) == "\"Backup\"");
    CHECK_FALSE(kept_by_hold(hold_setting()));
    CHECK_FALSE(kept_by_hold("backup_server"));
}

TEST_CASE("synchronized_standby_slots loses the slots of nodes that are gone, and no others") {
    const std::vector<std::string> unused{"repld_3", "repld_4"};
    const auto list = without_slots("repld_1, \"repld_3\",barman ,repld_2,repld_x", unused);
    CHECK(list.kept == "repld_1,barman,repld_2,repld_x");
    CHECK(list.taken == std::vector<std::string>{"repld_3"});
    CHECK(without_slots("", unused).taken.empty());
    CHECK(without_slots("repld_4", unused).kept.empty());
}

TEST_CASE("members are counted by name, once") {
    const member_names names{{2, "n2"}, {3, "n3"}, {4, "n4"}};
    const auto seen = members_seen(
        {sender("n2", 10, 1), sender("N3", 20, 1), sender("n3", 5, 1), sender("other", 9, 0)},
        names);
    REQUIRE(seen.size() == 2);
    CHECK(seen[0].id == 2);
    CHECK(seen[0].flushed == lsn{10});
    CHECK(seen[0].connections == 1);
    CHECK(seen[1].id == 3);
    CHECK(seen[1].connections == 2);
}

TEST_CASE("a walsender that goes by another list is seen") {
    rule_view view;
    view.senders = {sender("n2", 0, 1), sender("n3", 0, 0)};
    CHECK(behind(view, {"n2", "n3"}).size() == 1);
    CHECK(behind(view, {"n2"}).empty());
    CHECK(behind(view, {}).size() == 1);
    view.senders[1].state = "startup";
    CHECK(behind(view, {"n2", "n3"}).empty());
    CHECK(describe(behind(view, {})) == "the walsender of \"n2\" (process 7)");
}

TEST_CASE("the rest of a process is read from /proc") {
    const std::string text =
        "Name:\tpostgres\nState:\tS (sleeping)\nSigPnd:\t0000000000000000\n"
        "ShdPnd:\t0000000000000001\nvoluntary_ctxt_switches:\t42\n"
        "nonvoluntary_ctxt_switches:\t7\n";
    const auto rest = parse_rest(text);
    REQUIRE(rest);
    CHECK(rest->state == 'S');
    CHECK(rest->hangup_pending);
    CHECK(rest->sleeps == 42);
    CHECK_FALSE(parse_rest("State:\tS\n"));
    CHECK_FALSE(parse_rest(""));
    CHECK(rest_of(::getpid())->state == 'R');
}

TEST_CASE("process titles tell who can hold up a stop") {
    CHECK(role_of_title("postgres: walsender x 1.2.3.4(5) streaming 0/3") ==
          server_role::walsender);
    CHECK(role_of_title("postgres: main: checkpointer ") == server_role::checkpointer);
    CHECK(role_of_title("postgres: postgres postgres [local] SELECT") == server_role::session);
    CHECK(role_of_title("postgres: background writer ") == server_role::other);
    CHECK(role_of_title("/usr/lib/postgresql/15/bin/postgres -D /x") == server_role::other);
    CHECK(short_title("postgres: main: a b [local] idle") == "a b [local] idle");
}
