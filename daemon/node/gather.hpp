// Several pieces of work at once on the event loop, all of them waited for.
#pragma once

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "async/spawn.hpp"

namespace repld {

namespace gathering {

template <class T>
struct shelf {
    shelf(const asio::any_io_executor& executor, std::size_t count)
        : full(executor, asio::steady_timer::time_point::max()), results(count), missing(count) {}
    asio::steady_timer full;
    std::vector<std::optional<T>> results;
    std::size_t missing;
};

template <class T>
task<void> fill(std::shared_ptr<shelf<T>> all, std::size_t place, task<T> work) {
    T outcome = co_await std::move(work);
    all->results[place].emplace(std::move(outcome));
    if (--all->missing == 0) all->full.cancel();
}

}  // namespace gathering

// The results, in the order of `work`. Precondition: each piece ends by a deadline of its own and
// throws nothing (an exception ends the daemon, see async/spawn.hpp).
template <class T>
task<std::vector<T>> all_of(std::vector<task<T>> work) {
    const auto executor = co_await asio::this_coro::executor;
    const auto all = std::make_shared<gathering::shelf<T>>(executor, work.size());
    for (std::size_t place = 0; place < work.size(); ++place)
        async::spawn(executor, gathering::fill<T>(all, place, std::move(work[place])));
    while (all->missing > 0) co_await all->full.async_wait(as_result);
    std::vector<T> results;
    results.reserve(all->results.size());
    for (auto& one : all->results) results.push_back(std::move(*one));
    co_return results;
}

}  // namespace repld
