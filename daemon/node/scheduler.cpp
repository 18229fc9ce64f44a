#include "node/scheduler.hpp"

#include <algorithm>
#include <utility>

#include "async/delay.hpp"
#include "async/spawn.hpp"
#include "core/assert.hpp"

namespace repld {

namespace {

task<void> call_now(std::function<void()> work) {
    work();
    co_return;
}

}  // namespace

std::function<task<void>()> at_once(std::function<void()> work) {
    return std::bind_front(call_now, std::move(work));
}

void scheduler::handle::wake(duration delay) const {
    if (owner_ == nullptr) return;
    const boot_time due = owner_->now() + delay;
    owner_->plan(*entry_, due, due);
    owner_->request_pass();
}

bool scheduler::handle::may_run() const {
    return owner_ != nullptr && entry_->declared.may_run_in(owner_->current_());
}

scheduler::scheduler(const asio::any_io_executor& executor, clock now,
                     std::function<situation()> current)
    : now_(std::move(now)), current_(std::move(current)), timer_(executor) {}

scheduler::handle scheduler::add(job declared) {
    const auto has_name = [&](const entry& other) { return other.declared.name == declared.name; };
    REPLD_ASSERT(!started_ && std::ranges::none_of(entries_, has_name));
    return {this, &entries_.emplace_back(entry{std::move(declared)})};
}

std::vector<const job*> scheduler::jobs() const {
    std::vector<const job*> all;
    for (const entry& each : entries_) all.push_back(&each.declared);
    return all;
}

void scheduler::start() {
    started_ = true;
    const boot_time begun = now();
    for (entry& each : entries_) {
        if (each.declared.prepare) launch(each, each.declared.prepare);
        if (each.declared.runs_at_start)
            plan(each, begun, begun);
        else if (!each.running)
            plan_interval(each);
    }
    pass(false);
}

void scheduler::stop() {
    stopped_ = true;
    timer_.cancel();
}

void scheduler::changed() {
    ++changes_;
    if (watches_changes_) request_pass();
}

void scheduler::beat() {
    const boot_time at = now();
    phase_.note_beat(at);
    if (at >= earliest_) pass(true);
}

void scheduler::plan(entry& of, boot_time earliest, boot_time latest) {
    of.earliest = std::min(of.earliest, earliest);
    of.latest = std::min(of.latest, latest);
}

void scheduler::plan_interval(entry& of) {
    const duration interval = of.declared.interval();
    if (interval == job::never) return;
    const auto [earliest, latest] = phase_.plan(now(), interval, of.declared.never_late);
    plan(of, earliest, latest);
}

// The caller may be in the middle of a change.
void scheduler::request_pass() {
    if (std::exchange(pass_requested_, true)) return;
    asio::post(timer_.get_executor(), [this] {
        pass_requested_ = false;
        pass(false);
    });
}

void scheduler::pass(bool is_beat) {
    if (!started_ || stopped_) return;
    const boot_time at = now();
    const situation current = current_();
    boot_time next = earliest_ = boot_time::max();
    watches_changes_ = false;
    for (entry& each : entries_) {
        const job& declared = each.declared;
        if (each.running) continue;
        const bool is_time = at >= (is_beat ? each.earliest : each.latest);
        if (is_time) each.earliest = each.latest = boot_time::max();
        const bool is_due = is_time || each.deferred ||
                            (declared.follows_changes && each.changes != changes_) ||
                            (declared.trigger && declared.trigger());
        each.deferred = is_due && !declared.may_run_in(current);
        if (is_due && !each.deferred) {
            each.earliest = each.latest = boot_time::max();
            launch(each, declared.run);
        } else if (is_time && declared.otherwise) {
            launch(each, declared.otherwise);
        } else if (is_time) {
            plan_interval(each);
        }
        watches_changes_ |= each.deferred || declared.follows_changes || declared.trigger;
        earliest_ = std::min(earliest_, each.earliest);
        next = std::min(next, each.latest);
    }
    if (std::exchange(armed_for_, next) == next) return;
    if (next == boot_time::max()) return static_cast<void>(timer_.cancel());
    timer_.expires_after(next - at);
    timer_.async_wait([this](const boost::system::error_code& cancelled) {
        if (cancelled) return;
        armed_for_ = boot_time::max();
        run_due();
    });
}

void scheduler::launch(entry& of, const std::function<task<void>()>& work) {
    of.running = true;
    asio::post(timer_.get_executor(),
               [this, &of, &work] { async::spawn(timer_.get_executor(), execute(of, work)); });
}

task<void> scheduler::execute(entry& of, const std::function<task<void>()>& work) {
    while (hangs_) co_await async::delay(std::chrono::hours(1));
    // The situation may have changed since the pass.
    if (&work == &of.declared.run && !of.declared.may_run_in(current_()))
        of.deferred = true;
    else if (!stopped_)
        co_await work();
    of.running = false;
    of.changes = changes_;
    plan_interval(of);
    request_pass();
}

}  // namespace repld
