// Work that may block on the disk, done by another thread, with a time limit for the caller.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <type_traits>
#include <utility>

#include "async/asio.hpp"
#include "async/worker_threads.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::async {

// A function that cannot fail can still time out as a job.
template <class T>
struct job_result {
    using type = result<T>;
};
template <class T>
struct job_result<result<T>> : job_result<T> {};

// The call `function(arguments...)` as work for a disk_worker. It owns copies of the arguments.
// For example: co_await disk.run(job(remove_file_durably, path), limit).
template <class Function, class... Arguments>
[[nodiscard]] auto job(Function function, Arguments&&... arguments) {
    using outcome = std::invoke_result_t<const Function&, const std::decay_t<Arguments>&...>;
    return std::function<typename job_result<outcome>::type()>(
        [function, ... owned = std::forward<Arguments>(arguments)] {
            return std::invoke(function, owned...);
        });
}

// One piece of work at a time, first in, first out. The last writes of a fence must come after all
// work of the tasks that were cancelled for it: a `promote` file written after the fence would
// promote a released server. Work is skipped when its turn comes if its caller has gone.
//
// Work must own everything that it uses, and must not throw. A disk that hangs keeps the thread,
// and the thread may outlive this object and the event loop.
class disk_worker {
public:
    static constexpr duration last_limit = std::chrono::seconds(2);

    // `at_end`: how long the destructor waits for pending work. With `threads` it has none of its
    // own, and uses one of them at a time.
    explicit disk_worker(duration at_end = last_limit,
                         std::shared_ptr<worker_threads> threads = nullptr);
    ~disk_worker();
    disk_worker(const disk_worker&) = delete;
    disk_worker& operator=(const disk_worker&) = delete;

    // `work` goes on when the limit passes. Errors: the work's own; timed_out, also at once when
    // too much work hangs already.
    template <class T>
    [[nodiscard]] task<result<T>> run(std::function<result<T>()> work, duration limit) {
        return run_within(std::move(work), allowance_ ? limit + allowance_() : limit);
    }
    // Extends each limit of run(), for a disk that is known to be slow.
    void set_allowance(std::function<duration()> allowance) { allowance_ = std::move(allowance); }

    [[nodiscard]] bool is_busy() const { return pending_->load() != 0; }

    // Without the allowance.
    template <class T>
    [[nodiscard]] task<result<T>> run_within(std::function<result<T>()> work, duration limit) {
        if (pending_->load() >= pending_max) {
            co_return error{errc::timed_out, "the disk is not responding",
                            "Earlier disk operations have not completed."};
        }
        const auto executor = co_await asio::this_coro::executor;
        const auto shared = std::make_shared<exchange<T>>();
        const auto answered = std::make_shared<asio::steady_timer>(executor, limit);
        const caller<T> waits(shared);
        ++*pending_;
        std::function<void()> queued = [shared, executor, count = pending_, held = std::move(work),
                                        timer = std::weak_ptr(answered)] {
            std::optional<result<T>> answer;
            if (!shared->is_abandoned()) answer.emplace(held());
            --*count;
            // The loop exists as long as the caller, and the lock keeps the caller during the post.
            const std::lock_guard lock(shared->mutex);
            if (shared->abandoned || !answer) return;
            shared->answer.emplace(std::move(*answer));
            asio::post(executor, [timer] {
                if (const auto waiting = timer.lock()) waiting->cancel();
            });
        };
        post(std::move(queued));
        co_await answered->async_wait(as_result);
        if (auto answer = shared->take()) co_return std::move(*answer);
        co_return error{errc::timed_out, "disk operation timed out"};
    }

private:
    static constexpr int pending_max = 16;

    void post(std::function<void()> work);

    template <class T>
    struct exchange {
        std::mutex mutex;
        bool abandoned = false;  // the limit passed, or the waiting task was ended
        std::optional<result<T>> answer{};

        bool is_abandoned() {
            const std::lock_guard lock(mutex);
            return abandoned;
        }
        std::optional<result<T>> take() {
            const std::lock_guard lock(mutex);
            return std::move(answer);
        }
    };

    template <class T>
    struct caller {
        explicit caller(std::shared_ptr<exchange<T>> s) : shared(std::move(s)) {}
        ~caller() {
            const std::lock_guard lock(shared->mutex);
            shared->abandoned = true;
        }
        caller(const caller&) = delete;
        caller& operator=(const caller&) = delete;
        std::shared_ptr<exchange<T>> shared;
    };

    struct queue;
    std::shared_ptr<queue> queue_;  // with the thread
    std::shared_ptr<std::atomic<int>> pending_ = std::make_shared<std::atomic<int>>(0);
    duration at_end_;
    std::function<duration()> allowance_;
};

}  // namespace repld::async
