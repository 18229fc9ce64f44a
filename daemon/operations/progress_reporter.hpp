// Reports the progress of a long command to its caller once a second, also while nothing changes,
// so that the caller can tell a slow step from a dead daemon.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "async/spawn.hpp"
#include "net/rpc.hpp"

namespace repld {

class progress_reporter {
public:
    progress_reporter(const asio::any_io_executor& executor, net::progress_sink sink)
        : current_(std::make_shared<step>(executor)) {
        current_->sink = std::move(sink);
        if (current_->sink) async::spawn(executor, repeat(current_));
    }
    ~progress_reporter() {
        current_->ended = true;
        current_->wake.cancel();
    }
    progress_reporter(const progress_reporter&) = delete;
    progress_reporter& operator=(const progress_reporter&) = delete;

    // Also stores each text in `text`, which must outlive this object.
    void copy_to(std::string& text) { copy_ = &text; }

    void at(std::string name, std::string text) {
        if (copy_ != nullptr) *copy_ = text;
        current_->name = std::move(name);
        current_->text = std::move(text);
        current_->percent.reset();
        current_->wake.cancel();
    }
    void percent(double done) { current_->percent = done; }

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

    std::shared_ptr<step> current_;
    std::string* copy_ = nullptr;
};

}  // namespace repld
