#include "features/archive/archive_round.hpp"

#include <set>

#include "catch.hpp"

using namespace repld;

namespace {

using names_list = std::vector<std::string>;

// Offers all files that the round wants. The archive takes those that it does not have.
names_list offer(archive_round& round, const std::set<std::string>& archive, bool full = false) {
    names_list offered;
    while (const auto name = round.next()) {
        offered.push_back(*name);
        const bool refused = full || archive.contains(*name);
        round.answered(*name, refused ? archive_answer::refused : archive_answer::taken);
    }
    return offered;
}

}  // namespace

TEST_CASE("an archive that takes nothing refuses no leftover in particular") {
    archive_round round({"1", "2", "3", "4", "5", "6"}, archive_trials());
    CHECK(offer(round, {}, true) == names_list{"1", "2", "3", "6"});
    CHECK(round.is_undecided());
    CHECK(round.passed_over().empty());
}

TEST_CASE("a few leftovers that the archive has do not keep the others from it") {
    archive_round round({"1", "2", "3", "4", "5", "6"}, archive_trials());
    CHECK(offer(round, {"1", "2", "3"}) == names_list{"1", "2", "3", "6", "4", "5"});
    CHECK(round.taken() == names_list{"4", "5", "6"});
    CHECK(round.passed_over() == names_list{"1", "2", "3"});
    CHECK_FALSE(round.is_undecided());
}

TEST_CASE("an archive that has room again is found out by a file that it has no half of") {
    using namespace std::chrono_literals;
    const names_list waiting{"1", "2", "3", "4", "5", "6"};
    archive_trials trials;
    std::set<std::string> halves;
    boot_time now{1h};
    for (const char* expected : {"6", "5", "4", "6"}) {
        REQUIRE(trials.due(now));
        archive_round round(waiting, trials);
        for (const std::string& name : offer(round, {}, true)) halves.insert(name);
        CHECK(round.trial() == expected);
        trials.refused(round.trial(), now);
        CHECK_FALSE(trials.due(now + 9s));
        now += 5min;
        if (halves.size() != 5) continue;
        archive_round later(waiting, trials);
        offer(later, halves);
        CHECK(later.taken() == names_list{"4"});
        CHECK(later.passed_over() == names_list{"1", "2", "3"});
    }
    archive_round none_due(waiting, std::nullopt);
    CHECK(offer(none_due, {}, true) == names_list{"1", "2", "3"});
    CHECK(none_due.is_undecided());
}

TEST_CASE("an archive that fills up has refused only what came before its last file") {
    archive_round round({"1", "2", "3", "4", "5", "6", "7", "8"}, archive_trials());
    CHECK(round.next() == "1");
    round.answered("1", archive_answer::refused);
    CHECK(round.next() == "2");
    round.answered("2", archive_answer::taken);
    CHECK(offer(round, {}, true) == names_list{"3", "4", "5", "8"});
    CHECK(round.passed_over() == names_list{"1"});
    CHECK(round.unclear() == names_list{"3", "4", "5", "8"});
    CHECK(round.is_undecided());
}

TEST_CASE("a file that is gone, or that this host could not offer, says nothing of the archive") {
    archive_round round({"1", "2", "3", "4"}, archive_trials());
    CHECK(round.next() == "1");
    round.answered("1", archive_answer::refused);
    CHECK(round.next() == "2");
    round.answered("2", archive_answer::gone);
    CHECK(round.next() == "3");
    round.answered("3", archive_answer::not_asked);
    CHECK_FALSE(round.next());
    CHECK(round.taken().empty());
    CHECK(round.passed_over().empty());
    CHECK(round.unclear() == names_list{"1"});
    CHECK(round.is_undecided());
}
