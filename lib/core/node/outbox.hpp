// The actions of a node, and those that wait for the disk (R1). It also gives all parts the durable
// state, the time of the present step, measured speeds, and random numbers.
#pragma once

#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "core/action.hpp"
#include "core/event.hpp"
#include "core/node/alarm.hpp"
#include "core/node_config.hpp"
#include "core/pace.hpp"
#include "core/rules.hpp"

namespace repld {

class outbox {
public:
    outbox(const node_config& config, durable_state kept, boot_time now);
    outbox(const outbox&) = delete;
    outbox& operator=(const outbox&) = delete;

    // --- of the present step
    void begin(boot_time now) { now_ = std::max(now, now_); }
    [[nodiscard]] const boot_time& now() const { return now_; }
    [[nodiscard]] std::vector<action> take();
    // A message of this node to itself.
    [[nodiscard]] std::optional<message_received> take_own();
    [[nodiscard]] nonce random();
    [[nodiscard]] duration jitter(duration most);
    [[nodiscard]] pace& speeds() { return speeds_; }
    [[nodiscard]] const pace& speeds() const { return speeds_; }

    // --- actions that leave at once, or when the write `after` is on disk
    void put(action a);
    void when_durable(std::uint64_t after, action a);
    void post(node_id to, message body, std::uint64_t after = 0);
    void post_all(const std::vector<node_id>& to, const message& body, std::uint64_t after = 0);
    void say(severity level, std::string name, std::string text,
             std::vector<std::pair<std::string, std::string>> evidence = {});

    // --- the durable state. Each field has one part that changes it (README); a change reaches the
    // disk with the next write, whose number is returned.
    [[nodiscard]] const durable_state& durable() const { return durable_; }
    [[nodiscard]] durable_state& change() { return durable_; }
    std::uint64_t write();
    // Without a new generation (R24).
    std::uint64_t write_as_it_is();
    // For a change that no message waits for: the next write takes it along, or `limit` passes.
    void write_within(duration limit);
    [[nodiscard]] bool owes_write() const { return write_due_.has_value(); }
    // Soon: for the memory of peers.
    void write_later() { changed_ = hurries_ = true; }
    // The same for numbers that change all the time. They may rest (node_config::memory_rest).
    void write_at_leisure() { changed_ = true; }
    [[nodiscard]] bool is_durable(std::uint64_t sequence) const { return sequence <= on_disk_; }
    [[nodiscard]] std::uint64_t last_write() const { return sequence_; }
    [[nodiscard]] bool withholds_actions() const { return !waiting_.empty(); }
    [[nodiscard]] bool disk_ok() const { return disk_ok_; }
    // The age of the write under way.
    [[nodiscard]] duration write_age() const { return now_ - awaited_since_.value_or(now_); }
    // A write is taking far longer than the last one did.
    [[nodiscard]] bool disk_hangs() const;

    // Actions that waited for a failed write. They are never carried out.
    [[nodiscard]] std::vector<action> hear(const disk_done& e);
    void time_passes();
    void wake(alarm& next) const;

private:
    void address(send& s) const;
    [[nodiscard]] boot_time late_write_due() const;

    const node_config& config_;
    durable_state durable_;
    boot_time now_;
    pace speeds_{now_};
    std::uint64_t random_state_;
    std::vector<action> actions_;
    std::deque<message_received> own_;
    std::uint64_t sequence_ = 0, on_disk_ = 0;
    std::uint64_t generation_on_disk_;
    std::deque<std::pair<std::uint64_t, std::uint64_t>> generations_;  // sequence, generation
    std::vector<std::pair<std::uint64_t, action>> waiting_;
    std::uint64_t newest_task_ = 0;
    std::uint64_t lone_write_ = 0;  // the last one that found the disk idle
    bool disk_ok_ = true;
    std::optional<boot_time> awaited_since_;  // the next answer of the disk
    bool changed_ = false;                    // to be written soon
    boot_time write_again_{};  // after a failure, or for a change that may be written late
    boot_time rests_until_{};  // a change that may be written at leisure
    bool hurries_ = true;      // the next change that may be written late may not rest
    boot_time settles_{};      // after the start, or the last write that a decision needed
    std::optional<last_written> written_kept_;  // as the newest write has it
    std::optional<boot_time> write_due_;        // of write_within()
    boot_time generation_due_;                  // R24: raised then, though nothing has changed
};

}  // namespace repld
