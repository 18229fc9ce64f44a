// Every combination of facts and failures that a start can meet.
#include "postgres/server/control/start_plan.hpp"

#include <algorithm>
#include <vector>

#include "catch.hpp"
#include "postgres/datadir/slot_files.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

constexpr unsigned fact_combinations = 4;
constexpr unsigned failure_combinations = 16;

start_facts facts_of(unsigned bits) {
    return {{}, (bits & 1U) != 0, (bits & 2U) != 0};
}

start_failure failure_of(unsigned bits) {
    return {(bits & 1U) != 0, (bits & 2U) != 0, (bits & 4U) != 0, (bits & 8U) != 0};
}

// No edit without its cause, and no giving up before each cause has had its remedy.
bool is_sound(const start_facts& facts, const std::vector<start_failure>& failures,
              const start_plan& plan) {
    const auto seen = [&](bool start_failure::*cause) {
        return std::ranges::any_of(failures, cause);
    };
    const start_failure last = failures.empty() ? start_failure{} : failures.back();
    if (plan.gives_up && (failures.empty() || (last.slots_rejected && !plan.drop_slots)))
        return false;
    if (facts.as_primary)
        return !plan.erase_torn_record && !plan.drop_left_timelines && !plan.raise_limits &&
               plan.drop_slots == seen(&start_failure::slots_rejected);
    const bool has_causes = plan.erase_torn_record == facts.torn_record &&
                            (!plan.raise_limits || seen(&start_failure::limits_too_low)) &&
                            (!plan.drop_left_timelines || seen(&start_failure::wrong_timeline)) &&
                            (!plan.drop_slots || seen(&start_failure::slots_rejected) ||
                             seen(&start_failure::slots_installed));
    const bool tried_all = (!last.limits_too_low || plan.raise_limits) &&
                           (!last.wrong_timeline || plan.drop_left_timelines) &&
                           (!last.slots_installed || plan.drop_slots);
    return has_causes && (!plan.gives_up || tried_all);
}

// The largest number of attempts after these failures; 0: a plan is unsound.
std::size_t most_attempts(const start_facts& facts, std::vector<start_failure>& failures) {
    const start_plan plan = plan_start(facts, failures);
    if (plan.refusal || !is_sound(facts, failures, plan)) return 0;
    if (plan.gives_up) return failures.size();
    std::size_t most = 0;
    for (unsigned bits = 0; bits < failure_combinations; ++bits) {
        // After the second failure the single causes reach every state that is left.
        if (failures.size() >= 2 && (bits & (bits - 1)) != 0) continue;
        failures.push_back(failure_of(bits));
        const std::size_t attempts = most_attempts(facts, failures);
        failures.pop_back();
        if (attempts == 0) return 0;
        most = std::max(most, attempts);
    }
    return most;
}

}  // namespace

TEST_CASE("every start is planned soundly, and ends after at most four attempts") {
    for (unsigned bits = 0; bits < fact_combinations; ++bits) {
        std::vector<start_failure> failures;
        const std::size_t attempts = most_attempts(facts_of(bits), failures);
        INFO("facts " << bits);
        CHECK(attempts >= 2);
        CHECK(attempts <= 4);
    }
}

TEST_CASE("R52 with file_edits off a start edits no file") {
    for (unsigned bits = 0; bits < fact_combinations * failure_combinations; ++bits) {
        start_facts facts = facts_of(bits % fact_combinations);
        const std::vector<start_failure> failures{failure_of(bits / fact_combinations)};
        const start_plan allowed = plan_start(facts, failures);
        facts.file_edits = false;
        const start_plan plan = plan_start(facts, failures);
        INFO("facts and failure " << bits);
        CHECK_FALSE((plan.erase_torn_record || plan.drop_left_timelines || plan.drop_slots ||
                     plan.install_slots));
        CHECK(plan.withheld.empty() == !allowed.drop_slots);
    }
}

TEST_CASE("a locked or foreign directory is refused whatever else is true") {
    const auto [directory, code] = GENERATE(table<directory_facts, errc>(
        {{{.rewind_marker = "rewind-under-way"}, errc::needs_person},
         {{.version = 15, .binary_version = 17}, errc::configuration},
         {{.system_identifier = 1, .cluster_identifier = 2}, errc::refused}}));
    for (unsigned bits = 0; bits < fact_combinations; ++bits) {
        start_facts facts = facts_of(bits);
        facts.directory = directory;
        const start_plan plan = plan_start(facts, {});
        REQUIRE(plan.refusal);
        CHECK(plan.refusal->code == code);
    }
    CHECK_FALSE(why_not_start({.version = 15, .system_identifier = 1}));
}

TEST_CASE("only repld's own slots are given up for a start, and only if PostgreSQL rejects them") {
    using names = std::set<std::string>;
    const std::vector<slot_state> slots{{.name = "repld_2"},
                                        {.name = "copy", .logical = true},
                                        {.name = "barman"},
                                        {.name = "repld_seed_1", .logical = true}};
    const names copies{"copy"};
    CHECK(select_rejected_slots(slots, copies, true, 4).empty());
    CHECK(select_rejected_slots(slots, copies, false, 4) == names{"copy", "repld_seed_1"});
    CHECK(select_rejected_slots(slots, {}, false, 4) == names{"repld_seed_1"});
    CHECK(select_rejected_slots(slots, copies, true, 3) == names{"copy"});
    CHECK(select_rejected_slots(slots, copies, true, 1).size() == 3);
    CHECK(select_rejected_slots(slots, copies, true, 0).empty());
}
