// The answer to the attached daemon's orders. It is sent at the end of a turn of the loop: of
// several orders that waited, only the newest one is answered.
#pragma once

#include <cstdint>
#include <string_view>

#include "guard/wire.hpp"

namespace repld::guard {

class order_answer {
public:
    // The event that the answer waits for.
    enum class event { none, folder, comparison, server };
    // `job`: the disk's look, for a comparison or at the server.
    void wait_for(event what, std::uint64_t job = 0, boot_time since = {}) noexcept {
        due_ = false;
        awaited_ = what;
        job_ = job;
        since_ = since;
        looks_ = 0;
    }
    // An answer that is due stays so.
    void stop_waiting() noexcept { awaited_ = event::none; }
    [[nodiscard]] event awaited() const noexcept { return awaited_; }
    [[nodiscard]] std::uint64_t job() const noexcept { return job_; }
    [[nodiscard]] boot_time since() const noexcept { return since_; }
    // The server: how many looks in a row have agreed, before the present one.
    [[nodiscard]] int looks() const noexcept { return looks_; }
    void look_again(std::uint64_t job) noexcept {
        job_ = job;
        ++looks_;
    }

    // The orders of a new daemon begin with new numbers.
    void begin() noexcept {
        newest_ = 0;
        withdraw();
    }
    // False: this order is not newer than the last one.
    [[nodiscard]] bool take(const order& o) noexcept {
        if (o.number <= newest_) return false;
        newest_ = o.number;
        return true;
    }
    void give(bool ok, std::string_view reason) noexcept {
        due_ = true;
        ok_ = ok;
        reason_ = reason;
    }
    void withdraw() noexcept {
        due_ = false;
        stop_waiting();
    }
    [[nodiscard]] bool due() const noexcept { return due_; }
    // The answer to send, once.
    [[nodiscard]] done pick_up() noexcept {
        due_ = false;
        return {.number = newest_, .ok = ok_, .reason = reason_};
    }

private:
    std::uint64_t newest_ = 0;
    event awaited_ = event::none;
    std::uint64_t job_ = 0;
    boot_time since_{};
    int looks_ = 0;
    bool due_ = false;
    bool ok_ = false;
    reason_text reason_;
};

}  // namespace repld::guard
