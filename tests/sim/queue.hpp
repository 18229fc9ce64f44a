// The next events: a heap of small entries ordered by true time, then by the order in which they
// were put in. Nothing is ever taken out before its time; a stale entry is told by its serial
// number, which belongs to the part that put it in.
#pragma once

#include <cstdint>
#include <vector>

#include "core/time.hpp"

namespace repld::sim {

enum class happening : std::uint8_t {
    // the world
    fault_begins,
    fault_ends,
    calm,
    look_at_health,
    person_tries,
    feature_asks,
    machine_starts,
    machine_resumes,
    fence_strikes,
    stream_breaks,
    // a daemon
    daemon_starts,
    tick,
    measures,
    message_arrives,
    disk_writes,
    looks,
    has_seen,
    guard_answers,
    task_goes_on,
    // a guard
    guard_starts,
    guard_reads,
    guard_alarm,
    guard_jump,
    guard_kills,
    guard_verifies,
    // a server
    client_writes,
    stream_data,
    stream_reply,
    connects,
    server_up,
    replay_done,
    promotion_done,
    reads_settings,
    archives,
    stop_goes_on,
    orphan_ends,
    statement_works,
    // the starter of PostgreSQL: the machine or a person
    server_boots,
    // the world again
    script_is_due,
};

struct entry {
    duration at{};
    std::uint64_t order = 0;
    std::uint32_t slot = 0;    // of its load
    std::uint32_t serial = 0;  // of the addressee
    happening kind{};
    std::uint8_t host = 0;
};

class event_queue {
public:
    void push(entry e);
    [[nodiscard]] bool empty() const { return heap_.empty(); }
    [[nodiscard]] const entry& first() const { return heap_.front(); }
    // Precondition: not empty.
    entry pop();

private:
    std::vector<entry> heap_;
    std::uint64_t order_ = 0;
};

// Things that wait for their entry, each in a slot that is used again.
template <class T>
class slot_pool {
public:
    std::uint32_t put(T value) {
        if (free_.empty()) {
            values_.push_back(std::move(value));
            return static_cast<std::uint32_t>(values_.size() - 1);
        }
        const std::uint32_t slot = free_.back();
        free_.pop_back();
        values_[slot] = std::move(value);
        return slot;
    }
    T take(std::uint32_t slot) {
        free_.push_back(slot);
        return std::move(values_[slot]);
    }

private:
    std::vector<T> values_;
    std::vector<std::uint32_t> free_;
};

}  // namespace repld::sim
