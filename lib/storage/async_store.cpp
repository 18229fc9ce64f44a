#include "storage/async_store.hpp"

#include <spdlog/fmt/fmt.h>

#include <atomic>
#include <condition_variable>
#include <exception>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "platform/signals_blocked.hpp"

namespace repld::storage {

namespace {

struct request {
    std::uint64_t sequence = 0;
    async_store::completion done{};
};

// Requests that share one write and its outcome.
struct batch {
    std::vector<request> requests{};
    std::string payload{};  // of the last request
};

error refusal(errc code, std::string message) {
    return {code, std::move(message), "", ""};
}

}  // namespace

struct async_store::shared {
    shared(register_store s, asio::any_io_executor e, std::shared_ptr<async::worker_threads> t)
        : store(std::move(s)), executor(std::move(e)), threads(std::move(t)) {}

    // Called under the mutex, so that the outcomes keep their order.
    void answer(std::vector<request> requests, result<void> outcome) {
        if (requests.empty()) return;
        asio::post(executor, [list = std::move(requests), outcome = std::move(outcome)] {
            for (const auto& r : list)
                if (r.done) r.done(r.sequence, outcome);
        });
    }

    // Writes the newest payload. False: meanwhile the owner has ended without waiting for it.
    bool write_waiting(std::unique_lock<std::mutex>& lock) {
        auto current = std::exchange(waiting, {});
        in_progress = current.requests.size();
        lock.unlock();
        auto outcome = write(current.payload);
        lock.lock();
        if (deserted) return false;
        in_progress = 0;
        answer(std::move(current.requests), std::move(outcome));
        if (waiting.requests.empty()) owing = nullptr;
        return true;
    }

    // On a thread of its own.
    void run() {
        std::unique_lock lock(mutex);
        while (true) {
            changed.wait(lock, [this] { return stopping || !waiting.requests.empty(); });
            if (stopping) break;
            if (!write_waiting(lock)) return;
        }
        ended = true;
        changed.notify_all();
    }

    // On a shared thread: one write, then the other stores have their turn.
    static void take_turn(const std::shared_ptr<shared>& self) {
        std::unique_lock lock(self->mutex);
        const auto due = [&] { return !self->stopping && !self->waiting.requests.empty(); };
        if (due() && !self->write_waiting(lock)) return;
        self->has_turn = due();
        if (self->has_turn)
            self->threads->post([self] { take_turn(self); });
        else
            self->changed.notify_all();
    }

    // Precondition: it is stopping. Nothing is being written, and nothing will be.
    [[nodiscard]] bool is_over() const {
        return ended || deserted || (threads && in_progress == 0);
    }

    result<void> write(const std::string& payload) {
        try {
            auto saved = store.save(payload);
            // A save into the reserve leaves a smaller reserve. Once that can grow to its full size
            // again, the disk has room.
            if (store.on_reserve() || tight)
                tight = store.on_reserve() || !store.keep_reserve().has_value();
            return saved;
        } catch (const std::exception& e) {
            return refusal(errc::internal,
                           fmt::format("could not save the cluster state: {}", e.what()));
        }
    }

    register_store store;                                  // used by the worker thread alone
    asio::any_io_executor executor;                        // never changes
    const std::shared_ptr<async::worker_threads> threads;  // null: it has its own
    std::atomic<bool> tight = false;
    std::mutex mutex;
    std::condition_variable changed;
    // The mutex guards everything from here.
    asio::any_io_executor owing;  // keeps the context from running out of work; empty when idle
    batch waiting;
    std::size_t in_progress = 0;
    std::optional<std::uint64_t> newest;
    bool stopping = false;
    bool has_turn = false;  // one of the shared threads works for it, or will
    bool ended = false;     // the worker thread has ended
    bool deserted = false;  // the disk hung at the end: there may be no event loop any more
    std::thread worker;     // used by the owner's thread alone
};

async_store::async_store(std::shared_ptr<shared> s) : shared_(std::move(s)) {}

result<std::unique_ptr<async_store>> async_store::start(
    register_store store, asio::any_io_executor executor,
    std::shared_ptr<async::worker_threads> threads) {
    auto made = std::make_shared<shared>(std::move(store), std::move(executor), std::move(threads));
    if (made->threads) return std::unique_ptr<async_store>(new async_store(std::move(made)));
    try {
        const platform::signals_blocked blocked;
        made->worker = std::thread([made] { made->run(); });
    } catch (const std::system_error& e) {
        return refusal(
            errc::io,
            fmt::format("could not start the thread that saves the cluster state: {}", e.what()));
    }
    return std::unique_ptr<async_store>(new async_store(std::move(made)));
}

async_store::~async_store() {
    stop();
}

void async_store::save(std::uint64_t sequence, std::string payload, completion done) {
    const std::lock_guard lock(shared_->mutex);
    auto& s = *shared_;
    std::vector<request> one;
    one.push_back({sequence, std::move(done)});
    if (s.stopping) {
        s.answer(std::move(one),
                 refusal(errc::refused, "cannot save the cluster state during shutdown"));
    } else if (s.newest && sequence <= *s.newest) {
        s.answer(std::move(one),
                 refusal(errc::internal, "the cluster state was saved out of order"));
    } else if (s.waiting.requests.size() + s.in_progress >= waiting_max) {
        s.answer(std::move(one), refusal(errc::io, "writes to the state directory are too slow"));
    } else {
        s.newest = sequence;
        s.waiting.payload = std::move(payload);
        s.waiting.requests.push_back(std::move(one.front()));
        s.owing = asio::prefer(s.executor, asio::execution::outstanding_work.tracked);
        s.changed.notify_all();
        if (!s.threads || s.has_turn) return;
        s.has_turn = true;
        s.threads->post([held = shared_] { shared::take_turn(held); });
    }
}

bool async_store::tight() const noexcept {
    return shared_->tight;
}

void async_store::stop(duration limit) {
    if (shared_->threads) limit = shared_->threads->patience(limit);
    std::unique_lock lock(shared_->mutex);
    shared_->stopping = true;
    shared_->changed.notify_all();
    if (!shared_->changed.wait_for(lock, limit, [this] { return shared_->is_over(); })) {
        shared_->deserted = true;
        if (shared_->worker.joinable()) shared_->worker.detach();
    }
    shared_->answer(std::exchange(shared_->waiting, {}).requests,
                    refusal(errc::refused, "cannot save the cluster state during shutdown"));
    shared_->owing = nullptr;
    lock.unlock();
    if (shared_->worker.joinable()) shared_->worker.join();
}

}  // namespace repld::storage
