#include "features/archive/archive_ledger.hpp"

#include <utility>

#include "catch.hpp"
#include "postgres/archive/archive_command.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

// Timeline 1 ends inside segment 20, and timeline 2 exactly before segment 23.
recovery_path path_to_timeline_4() {
    constexpr std::uint64_t size = 1U << 20U;
    return {{{1, lsn{20 * size + 512}}, {2, lsn{23 * size}}}, 4, size};
}

}  // namespace

TEST_CASE("a new primary verifies from the last report on, without a parent's fork segment") {
    const auto ledger =
        continue_ledger({.waiting = {1, 17, 22}, .behind = true}, path_to_timeline_4());
    CHECK(ledger.unverified == api::segment_set{{1, 17, 20}, {2, 20, 23}});
    CHECK(ledger.overdue == api::segment_set{{1, 17, 20}});
    CHECK(ledger.unreported.empty());
}

TEST_CASE("a diverged tail in the archive does not stand for the next timeline's segments") {
    CHECK(continue_ledger({{1, 30, 30}}, path_to_timeline_4()).unverified ==
          api::segment_set{{2, 20, 23}});
}

TEST_CASE("the ledger of an abandoned timeline keeps only what is on the path") {
    const auto ledger =
        continue_ledger({.waiting = {3, 40, 40},
                         .unverified = {{1, 5, 7}, {3, 25, 30}},
                         .suspects = {{"00000002.history", 7}, {"00000003.history", 7}}},
                        path_to_timeline_4());
    CHECK(ledger.unverified == api::segment_set{{1, 5, 7}});
    CHECK(ledger.unreported == std::set<std::uint64_t>{23});
    CHECK(ledger.suspects ==
          decltype(ledger.suspects){{"00000002.history", 7}, {"000000020000000000000017", 0}});
}

TEST_CASE("a ledger without a report searches the last eight forks, and says from when it holds") {
    constexpr std::uint64_t size = 1U << 20U;
    std::vector<postgres::timeline_switch> history;
    for (timeline_id left = 1; left < 12; ++left) history.push_back({left, lsn{10 * size * left}});
    const recovery_path path(history, 12, size);
    CHECK(continue_ledger({.waiting = {11, 105, 105}, .verified_from = 2}, path).verified_from ==
          2);
    auto ledger = continue_ledger({.verified_from = 2}, path);
    CHECK(ledger.verified_from == 0);
    list_forks(ledger, path);
    CHECK(ledger.verified_from == 4);
    CHECK(ledger.unreported == std::set<std::uint64_t>{40, 50, 60, 70, 80, 90, 100, 110});
}

TEST_CASE("a segment is discarded from the fork of a promotion on, but not by a restore") {
    constexpr std::uint64_t size = 1U << 20U;
    cluster_state state;
    state.timelines = {{1}};
    CHECK_FALSE(is_discarded(state, {1, 20}, size));
    state.timelines.push_back({2, 1, lsn{20 * size + 512}});
    CHECK_FALSE(is_discarded(state, {1, 19}, size));
    CHECK(is_discarded(state, {1, 20}, size));
    CHECK_FALSE(is_discarded(state, {2, 20}, size));
    state.timelines.push_back({3, 1, lsn{21 * size}});  // timeline 2 is a dead end
    CHECK_FALSE(is_discarded(state, {1, 20}, size));
    CHECK(is_discarded(state, {1, 21}, size));
    CHECK(is_discarded(state, {2, 20}, size));
    state.timelines.back().restored = true;
    CHECK_FALSE(is_discarded(state, {1, 21}, size));
}

TEST_CASE("a segment counts as dropped only if no other command can have archived it") {
    api::archive_ledger ledger{.waiting = {1, 5, 5}, .in_use = true};
    const auto survey = [&](std::uint64_t begin, bool discards, bool was_stuck) {
        note_dropped(ledger, std::exchange(ledger.waiting, {1, begin, begin}), discards, was_stuck);
    };
    survey(6, false, false);
    survey(7, true, false);
    survey(9, true, false);
    survey(10, false, false);
    survey(11, false, false);
    survey(14, true, true);
    CHECK(ledger.unverified == api::segment_set{{1, 6, 10}, {1, 11, 14}});
    CHECK(ledger.dropped == api::segment_set{{1, 7, 9}, {1, 11, 14}});
    CHECK(continue_ledger(ledger, path_to_timeline_4()).dropped ==
          api::segment_set{{1, 7, 9}, {1, 11, 20}});
    ledger = {.waiting = {1, 5, 5}, .discards = true};
    survey(9, true, false);
    CHECK(ledger.unverified.empty());  // no backup depends on this archive
}

TEST_CASE("a new primary verifies what its predecessor could not fetch") {
    const auto ledger =
        continue_ledger({.waiting = {1, 17, 17}, .unfetched_from = 12}, path_to_timeline_4());
    CHECK(ledger.unverified == api::segment_set{{1, 12, 20}, {2, 20, 23}});
    CHECK(ledger.unfetched_from == 0);
}

TEST_CASE("a placeholder that fails discards nothing") {
    for (const char* command : {"/bin/true", "true %p", ":", "cd .", "exit 0"})
        CHECK(postgres::discards_files(command));
    for (const char* command : {"", "/bin/false", "exit 1", "true && push %p"})
        CHECK_FALSE(postgres::discards_files(command));
}

TEST_CASE("segments are in doubt from a failure until the backlog is gone") {
    archiver_doubt doubt;
    using range = api::segment_range;
    range before{1, 5, 5};
    const auto doubted = [&](duration at, range waiting, std::uint64_t failures, bool stuck) {
        return doubt.see(std::exchange(before, waiting), waiting, waiting.end, failures, stuck,
                         boot_time{} + at);
    };
    CHECK(doubted(0s, {1, 6, 9}, 0, false) == range{});
    CHECK(doubted(2s, {1, 8, 12}, 3, false) == range{1, 6, 12});
    CHECK(doubted(60s, {1, 10, 13}, 3, false) == range{1, 8, 13});
    CHECK(doubted(62s, {1, 13, 13}, 3, false) == range{1, 10, 13});
    CHECK(doubted(80s, {1, 14, 14}, 3, false) == range{1, 13, 14});
    CHECK(doubted(82s, {1, 15, 15}, 3, false) == range{});
    CHECK(doubted(130s, {1, 15, 16}, 3, true) == range{1, 15, 16});  // it hangs
}

TEST_CASE("segment ranges split and merge within their timeline") {
    const api::segment_set whole{{1, 5, 10}, {2, 5, 10}};
    api::segment_set set = whole;
    remove_segments(set, {1, 7, 8});
    CHECK(set == api::segment_set{{1, 5, 7}, {1, 8, 10}, {2, 5, 10}});
    CHECK_FALSE(has_segment(set, {1, 7}));
    add_segments(set, {1, 7, 8});
    CHECK(set == whole);
}

TEST_CASE("an archiver is stalled only while a file waits and none is archived") {
    archiver_progress progress;
    const auto stalled = [&](duration at, bool waiting, const char* archived) {
        progress.see(waiting, archived, boot_time{} + at);
        return progress.is_stalled();
    };
    CHECK_FALSE(stalled(0s, false, "a"));
    CHECK_FALSE(stalled(1000s, true, "a"));
    CHECK(stalled(1050s, true, "a"));
    CHECK_FALSE(stalled(1060s, true, "b"));
    CHECK_FALSE(stalled(1130s, true, "b"));
    CHECK(stalled(1300s, true, "b"));
}

TEST_CASE("only the programs that archive_command certainly needs are required") {
    const std::map<std::string, std::vector<std::string>> expected{
        {"pgbackrest --stanza=main archive-push %p >>/dev/null 2>&1", {"pgbackrest"}},
        {"test ! -f /a/%f && gzip <%p | ssh backup 'cd a; store %f'", {"gzip", "ssh"}},
        {"KEY=1 nice timeout 60 /opt/push %p", {"timeout", "/opt/push"}},
        {"envdir /etc/env wal-g wal-push %p", {"envdir"}},
        {". /etc/env && wal-g wal-push %p", {}},
        {"PATH=/opt push %p", {}},
        {"first %p || second %p", {}},
        {"$HOME/push %p", {}}};
    for (const auto& [command, programs] : expected)
        CHECK(postgres::required_programs(command) == programs);
}
