// Tells the caller of a long command once a second how far it is, also while nothing changes.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "async/spawn.hpp"
#include "net/rpc.hpp"

namespace repld {

class step_teller {
public:
    step_teller(const asio::any_io_executor& executor, net::progress_sink sink)
        : now_(std::make_shared<step>(executor)) {
        now_->sink = std::move(sink);
        if (now_->sink) async::spawn(executor, repeat(now_));
    }
    // No more is told.
    ~step_teller() {
        now_->ended = true;
        now_->wake.cancel();
    }
    step_teller(const step_teller&) = delete;
    step_teller& operator=(const step_teller&) = delete;

    void at(std::string name, std::string text, std::optional<double> percent = std::nullopt) {
        now_->name = std::move(name);
        now_->text = std::move(text);
        now_->percent = percent;
        now_->wake.cancel();
    }
    void percent(double done) { now_->percent = done; }

private:
    struct step {
        explicit step(const asio::any_io_executor& executor) : wake(executor) {}
        net::progress_sink sink{};
        asio::steady_timer wake;
        std::string name{};
        std::string text{};
        std::optional<double> percent{};
        bool ended = false;
    };

    static task<void> repeat(std::shared_ptr<step> now) {
        while (!now->ended) {
            if (!now->name.empty()) {
                nlohmann::json report = {{"step", now->name}, {"text", now->text}};
                if (now->percent) report["percent"] = *now->percent;
                now->sink(std::move(report));
            }
            now->wake.expires_after(std::chrono::seconds(1));
            co_await now->wake.async_wait(as_result);
        }
    }

    std::shared_ptr<step> now_;
};

}  // namespace repld
