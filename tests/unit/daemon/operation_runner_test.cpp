// The runner and the lock, with an operation whose steps only log themselves.
#include <set>

#include "../process/run_task.hpp"
#include "async/spawn.hpp"
#include "core/assert.hpp"
#include "operations/runner.hpp"

using namespace repld;
using operation::kind;
using operation::outcome;
using operation::phase;
using testing::run_task;

namespace {

struct logged_operation {
    active_operation& status;
    std::set<std::string> failing{};
    std::string abort_during{};
    operation::facts known{};
    std::string log{};

    static const step_table<logged_operation>& steps() {
        using self = logged_operation;
        static const step_table<self> table{.forward = {{"stage", phase::preparing, &self::step},
                                                        {"swap", phase::replacing, &self::step},
                                                        {"start", phase::serving, &self::step}},
                                            .undo = {{"unswap", phase::replacing, &self::step},
                                                     {"discard", phase::preparing, &self::step}}};
        return table;
    }
    task<result<void>> step() { return act(status.step); }
    task<result<void>> record(phase at) { return act(std::string("+") + name_of(at)); }
    task<result<void>> withdraw(phase at) { return act(std::string("-") + name_of(at)); }
    [[nodiscard]] operation::facts facts() const { return known; }

    task<result<void>> act(std::string name) {
        log += (log.empty() ? "" : " ") + name;
        if (name == abort_during && !status.why_no_abort()) status.abort_requested = true;
        if (failing.contains(name)) co_return error{errc::io, name};
        co_return result<void>();
    }
};

// Holds the lock until an abort is requested, and then releases it.
task<void> end_on_abort(operation_guard guard, bool undo_fails) {
    while (!guard->abort_requested)
        co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
    if (undo_fails) guard->failure = error{errc::needs_person, "could not undo"};
}

task<result<void>> abort_holder(operation_lock& lock, bool undo_fails) {
    const auto executor = co_await asio::this_coro::executor;
    async::spawn(executor, end_on_abort(*lock.acquire(kind::restore), undo_fails));
    co_return co_await lock.abort(kind::restore, std::chrono::seconds(30));
}

}  // namespace

TEST_CASE("runner: what follows a failed step or journal write") {
    const std::string begun = "+preparing stage +replacing";
    const auto [failing, end, rest] = GENERATE(table<std::set<std::string>, outcome, std::string>(
        {{{}, outcome::done, " swap +serving start"},
         {{"+replacing"}, outcome::undone, " -preparing discard"},
         {{"+replacing", "-preparing"}, outcome::undone, " -preparing unswap discard"},
         {{"swap"}, outcome::undone, " swap unswap discard"},
         {{"swap", "unswap"}, outcome::undo_failed, " swap unswap"},
         {{"+serving"}, outcome::undone, " swap +serving -replacing unswap discard"},
         {{"+serving", "-replacing"}, outcome::incomplete, " swap +serving -replacing"},
         {{"start"}, outcome::incomplete, " swap +serving start"}}));
    active_operation status;
    logged_operation op{status, failing};
    const operation_result ended = run_task(run_operation(op, status));
    CHECK(op.log == begun + rest);
    CHECK(ended.end == end);
    CHECK(ended.cause.has_value() == !failing.empty());
    CHECK(ended.undo_error.has_value() == (failing.size() == 2));
    CHECK(status.failure.has_value() == (end != outcome::done && end != outcome::undone));
}

TEST_CASE("runner: `serving` is withdrawn only if the new data is known to be unused") {
    active_operation status;
    logged_operation op{status};
    op.known.new_data_unused = GENERATE(false, true);
    run_task(resume_operation(op, status, phase::serving));
    CHECK(op.log == (op.known.new_data_unused ? "-replacing unswap discard" : "+serving start"));
}

TEST_CASE(
    "runner: an abort is honored until `serving` is being written, and refused from then on") {
    active_operation status;
    logged_operation op{status};
    op.abort_during = GENERATE("swap", "+serving");
    const operation_result ended = run_task(run_operation(op, status));
    CHECK(ended.end == (op.abort_during == "swap" ? outcome::undone : outcome::done));
    CHECK(status.abort_requested == (op.abort_during == "swap"));
}

TEST_CASE("machine: the preconditions are checked") {
    using operation::machine;
    CHECK_THROWS_AS(machine({{phase::serving, phase::replacing}, {}}), assertion_failure);
    CHECK_THROWS_AS(machine({{}, {phase::serving}}), assertion_failure);
    auto resumed = machine::resume({{phase::serving}, {}}, phase::serving);
    CHECK_THROWS_AS(resumed.cancel(), assertion_failure);
}

TEST_CASE("lock: what excludes what") {
    operation_lock lock;
    {
        const operation_guard upgrade = *lock.acquire(kind::upgrade);
        CHECK_FALSE(lock.check(kind::upgrade));
        CHECK_FALSE(lock.check(kind::restore));
        CHECK(lock.check(kind::restore, phase::finishing));
        CHECK(lock.check(kind::clone));
        upgrade->owns_server = true;
        CHECK_FALSE(lock.check(kind::clone));
    }
    CHECK(lock.current() == nullptr);
    const operation_guard restore = *lock.acquire(kind::restore);
    CHECK_FALSE(lock.check(kind::upgrade));
    CHECK_FALSE(lock.check(kind::restore, phase::finishing));
}

TEST_CASE("lock: abort reports a failed undo, even if the lock has been released") {
    operation_lock lock;
    const bool undo_fails = GENERATE(false, true);
    CHECK(run_task(abort_holder(lock, undo_fails)).has_value() == !undo_fails);
    CHECK(lock.current() == nullptr);
}
