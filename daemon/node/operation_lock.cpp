#include "node/operation_lock.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>

#include "core/assert.hpp"
#include "platform/boottime.hpp"

namespace repld {

namespace {

constexpr duration abort_poll_interval = std::chrono::milliseconds(50);

struct kind_texts {
    const char* name;
    const char* in_progress;
    const char* too_late_hint;
};

const kind_texts& texts_of(operation::kind is) {
    static constexpr std::array<kind_texts, 4> all{
        {{"restore", "a restore of the cluster is in progress",
          "To revert it, restore again; see docs/restore.md."},
         {"upgrade", "an upgrade of PostgreSQL is in progress",
          "To revert it, restore a backup; see docs/upgrade.md."},
         {"clone", "a clone of this node is in progress", "Wait for it to finish."},
         {"restart", "a rolling restart is in progress", "Wait for it to finish."}}};
    return all.at(static_cast<std::size_t>(is));
}

}  // namespace

const char* name_of(operation::kind is) {
    return texts_of(is).name;
}

const char* name_of(operation::phase at) {
    static constexpr std::array names{"preparing", "replacing", "serving", "finishing"};
    return names.at(static_cast<std::size_t>(at));
}

result<void> active_operation::check_not_aborted() const {
    if (!abort_requested) return {};
    return error{errc::refused, "cancelled by an operator"};
}

std::optional<error> active_operation::why_no_abort() const {
    if (!operation::is_past_no_return(at)) return failure;
    return error{errc::refused, fmt::format("cannot undo the {}", title),
                 fmt::format("The {} is past the point of no return.", name_of(is)),
                 texts_of(is).too_late_hint};
}

std::vector<operation_guard> operation_lock::holders() const {
    std::vector<operation_guard> alive;
    for (const auto& each : holders_)
        if (auto held = each.guard.lock()) alive.push_back(std::move(held));
    return alive;
}

result<void> operation_lock::check(operation::kind wanted, operation::phase at) const {
    for (const operation_guard& held : holders())
        if (operation::excludes(*held, {wanted, at}))
            return error{errc::refused, texts_of(held->is).in_progress, "",
                         "See \"replctl cluster show\"."};
    return {};
}

result<operation_guard> operation_lock::acquire(operation::kind wanted, operation::phase at) {
    if (auto free = check(wanted, at); !free) return free.error();
    const auto status = std::make_shared<active_operation>();
    operation_guard guard(status.get(), [status](active_operation*) {});
    guard->is = wanted;
    guard->at = at;
    guard->title = name_of(wanted);
    std::erase_if(holders_, [](const auto& each) { return each.guard.expired(); });
    holders_.push_back({status, guard});
    return guard;
}

const active_operation* operation_lock::find(operation::kind is) const {
    for (const operation_guard& held : holders())
        if (held->is == is) return held.get();
    return nullptr;
}

const active_operation* operation_lock::current() const {
    const active_operation* found = nullptr;
    for (const operation_guard& held : holders())
        if (found == nullptr || held->at != operation::phase::finishing) found = held.get();
    return found;
}

bool operation_lock::owns_server() const {
    const auto all = holders();
    return std::any_of(all.begin(), all.end(), [](const auto& held) { return held->owns_server; });
}

bool operation_lock::needs_pause(nonce pause) const {
    const auto all = holders();
    return std::any_of(all.begin(), all.end(), [pause](const auto& held) {
        return held->is != operation::kind::clone && held->pause.value_or(pause) == pause;
    });
}

void operation_lock::request_abort(operation::kind is) {
    for (const operation_guard& held : holders())
        if (held->is == is) held->abort_requested = true;
}

task<result<void>> operation_lock::abort(operation::kind is, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    const auto found = std::find_if(holders_.begin(), holders_.end(), [is](const holder& each) {
        return each.status->is == is && !each.guard.expired();
    });
    REPLD_ASSERT(found != holders_.end());
    const holder target = *found;
    if (const auto why = target.status->why_no_abort()) co_return *why;
    target.status->abort_requested = true;
    const auto interrupt = target.status->interrupt;
    if (interrupt) co_await interrupt();
    asio::steady_timer poll(co_await asio::this_coro::executor);
    for (;;) {
        if (const auto why = target.status->why_no_abort()) co_return *why;
        if (target.guard.expired()) co_return result<void>();
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out,
                            fmt::format("the {} is still being rolled back", name_of(is)),
                            target.status->progress, "See \"replctl cluster show\"."};
        poll.expires_after(abort_poll_interval);
        co_await poll.async_wait(as_result);
    }
}

}  // namespace repld
