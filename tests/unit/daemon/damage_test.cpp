#include <unistd.h>

#include <fstream>

#include "catch.hpp"
#include "features/lost_rows/commit_mark.hpp"
#include "node/damage_record.hpp"
#include "policy/losses.hpp"

namespace repld {
namespace {

using api::damage_kind;
using api::early_return;

api::damage_entry hole_at(timeline_id timeline, std::string text = "missing") {
    return {.kind = damage_kind::archive_hole,
            .subject = std::to_string(timeline),
            .timeline = timeline,
            .text = std::move(text)};
}

damage_record after_failover(bool synchronous) {
    damage_record record;
    record.raise(
        {.kind = damage_kind::failover,
         .subject = "2/2",
         .timeline = 1,
         .failover = api::failover_facts{.failed = 1, .successor = 2, .synchronous = synchronous}});
    return record;
}

void add_tail(damage_record& record, api::tail_facts facts) {
    facts.incident = "1-A";
    record.raise({.kind = damage_kind::tail,
                  .subject = std::to_string(facts.node),
                  .timeline = 1,
                  .tail = facts});
}

}  // namespace

TEST_CASE("damage: copies merge to the same result in any order") {
    damage_record a;
    a.raise(hole_at(1));
    a.raise(hole_at(2));
    damage_record b = a;
    a.repair(damage_kind::archive_hole, "1");
    a.repair(damage_kind::archive_hole, "2");
    b.raise(hole_at(2, "truncated"));
    const damage_record before = a;
    a.merge(b.entries());
    b.merge(before.entries());
    CHECK(a.digest() == b.digest());
    // A repair wins over an older copy, but not over a concurrent finding.
    REQUIRE(a.unrepaired(damage_kind::archive_hole).size() == 1);
    cluster_state state;
    state.settings.gap_acknowledged = 2;
    CHECK(open_archive_damage(a, state).size() == 1);
    state.settings.gap_acknowledged = 3;
    CHECK(open_archive_damage(a, state).empty());
}

TEST_CASE("damage: what is raised before the file is read counts as later") {
    damage_record stored;
    stored.raise(hole_at(1));
    stored.repair(damage_kind::archive_hole, "1");
    damage_record record;
    record.raise(hole_at(1));
    record.load(stored.entries());
    CHECK(record.unrepaired(damage_kind::archive_hole).size() == 1);
    CHECK_FALSE(record.is_saved());
}

TEST_CASE("damage: the former primary's tail settles a failover") {
    using enum failover_loss;
    struct row {
        bool synchronous;
        std::uint64_t transactions;
        bool counted;
        bool held;
        early_return returned;
        failover_loss loss;
        bool open;
    };
    const row r = GENERATE(row{true, 0, true, false, early_return::unknown, none, false},
                           row{true, 0, false, false, early_return::unknown, unknown, false},
                           row{true, 2, true, false, early_return::none, none, false},
                           row{true, 2, true, false, early_return::unknown, unknown, false},
                           row{true, 2, false, false, early_return::none, unknown, false},
                           row{true, 2, true, true, early_return::seen, known, true},
                           row{false, 0, true, false, early_return::unknown, none, false},
                           row{false, 0, false, false, early_return::unknown, unknown, true},
                           row{false, 2, false, false, early_return::unknown, unknown, true},
                           row{false, 2, true, false, early_return::none, known, true},
                           row{false, 2, true, true, early_return::unknown, known, true},
                           row{false, 2, true, true, early_return::none, none, false});
    damage_record record = after_failover(r.synchronous);
    const auto loss = [&] { return loss_of(record.entries(), record.entries().front()); };
    CHECK(loss() == unknown);
    CHECK(open_losses(record.entries()).empty() == r.synchronous);
    add_tail(record, {.node = 1,
                      .transactions = r.transactions,
                      .counted = r.counted,
                      .synchronous = r.synchronous,
                      .held = r.held,
                      .returned = r.returned});
    CHECK(loss() == r.loss);
    CHECK(open_losses(record.entries()).size() == (r.open ? 1 : 0));
    CHECK(must_keep_rows(record.entries(), "1-A") == (r.transactions > 0 && r.loss != none));
    record.acknowledge(damage_kind::failover, "2/2");
    record.acknowledge(damage_kind::tail, "1");
    CHECK(open_losses(record.entries()).empty());
    CHECK_FALSE(must_keep_rows(record.entries(), "1-A"));
}

TEST_CASE("damage: a standby's tail is judged by the former primary's") {
    damage_record record = after_failover(true);
    add_tail(record, {.node = 3, .transactions = 1, .counted = true, .synchronous = true});
    CHECK(must_keep_rows(record.entries(), "1-A"));
    add_tail(record, {.node = 1,
                      .transactions = 2,
                      .counted = true,
                      .synchronous = true,
                      .returned = early_return::none});
    CHECK_FALSE(must_keep_rows(record.entries(), "1-A"));
}

TEST_CASE("damage: a snapshot and the log since tell whether a commit has returned") {
    const auto file = std::filesystem::temp_directory_path() /
                      ("repld-commit-mark-" + std::to_string(::getpid()));
    const char* const cancelled =
        "WARNING:  canceling wait for synchronous replication due to user request\n";
    std::ofstream(file) << cancelled;
    lost::commit_mark mark{.log = lost::find_log_place(file, false, {}),
                           .snapshot = "4294967290:4294967301:4294967290,4294967299"};
    CHECK(lost::find_early_return(mark, {4294967290U, 3, 5}) == early_return::none);
    CHECK(lost::find_early_return(mark, {4}) == early_return::seen);
    CHECK(lost::find_early_return(mark, {4294967291U}) == early_return::seen);
    std::ofstream(file, std::ios::app) << std::string(65'500, 'x') << cancelled;
    CHECK(lost::find_early_return(mark, {5}) == early_return::seen);
    std::filesystem::resize_file(file, 0);
    CHECK(lost::find_early_return(mark, {5}) == early_return::unknown);
    std::filesystem::remove(file);
    CHECK(lost::find_early_return({}, {5}) == early_return::unknown);
}

}  // namespace repld
