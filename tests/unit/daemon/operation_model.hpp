// Runs a real step table through operation::machine with every possible interruption, against a
// model of its effects.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "catch.hpp"
#include "operations/runner.hpp"

namespace repld::testing {

enum class fault { crash_before, crash_after, fails_before, fails_after, abort };

struct injected_fault {
    std::size_t action = 0;  // counted over all attempts
    fault is = fault::crash_before;
};

// `World` has perform(step name), undo(step name), facts(), is_done() and is_undone().
// Returns the number of actions. A fault that was not reached has no effect.
template <class Op, class World>
std::size_t run_with_faults(World& world, const std::vector<injected_fault>& faults) {
    using operation::outcome;
    using type = operation::action::type;
    const step_table<Op>& table = Op::steps();
    std::optional<operation::machine> machine(table.plan());
    operation::phase journal = operation::phase::preparing;
    for (std::size_t count = 0;; ++count) {
        REQUIRE(count < 200);
        const operation::action next = machine->next();
        if (next.is == type::stop && (next.end == outcome::done || next.end == outcome::undone)) {
            REQUIRE((next.end == outcome::done ? world.is_done() : world.is_undone()));
            return count;
        }
        std::optional<fault> now;
        for (const injected_fault& each : faults)
            if (each.action == count) now = each.is;
        if (now == fault::abort && machine->can_cancel()) {
            machine->cancel();
            continue;
        }
        if (now != fault::crash_before && now != fault::fails_before) {
            if (next.is == type::record || next.is == type::withdraw) journal = next.at;
            if (next.is == type::run) {
                REQUIRE(journal == table.forward[next.index].phase);
                world.perform(table.forward[next.index].name);
            }
            if (next.is == type::undo) {
                REQUIRE(journal < operation::phase::serving);
                world.undo(table.undo[next.index].name);
            }
        }
        // An operation that has given up is resumed like one that has crashed.
        if (next.is == type::stop || now == fault::crash_before || now == fault::crash_after)
            machine = operation::machine::resume(table.plan(), journal, world.facts());
        else if (now == fault::fails_before || now == fault::fails_after)
            machine->failed();
        else
            machine->succeeded();
    }
}

// Injects each fault at each action. With `twice`, also each second fault at each later action.
template <class Op, class MakeWorld>
void check_every_interruption(const MakeWorld& make_world, bool twice) {
    const auto attempt = [&](const std::vector<injected_fault>& faults) {
        std::string description;
        for (const injected_fault& each : faults)
            description += " fault " + std::to_string(static_cast<int>(each.is)) + " at action " +
                           std::to_string(each.action);
        INFO(description);
        auto world = make_world();
        return run_with_faults<Op>(world, faults);
    };
    const auto all = {fault::crash_before, fault::crash_after, fault::fails_before,
                      fault::fails_after, fault::abort};
    const std::size_t actions = attempt({});
    for (std::size_t first = 0; first < actions; ++first)
        for (const fault one : all) {
            const std::size_t longer = attempt({{first, one}});
            for (std::size_t second = first + 1; twice && second < longer; ++second)
                for (const fault other : all) attempt({{first, one}, {second, other}});
        }
}

}  // namespace repld::testing
