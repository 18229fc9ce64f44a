// One machine: its clocks, its daemon with the state file, its guard, its PostgreSQL.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "archive.hpp"
#include "clock.hpp"
#include "core/node.hpp"
#include "direction.hpp"
#include "queue.hpp"
#include "random.hpp"
#include "schedule.hpp"
#include "server_model.hpp"

namespace repld::sim {

// The state file, and the states that are to be written there.
struct disk_room {
    durable_state content;
    std::deque<std::pair<std::uint64_t, durable_state>> asked;  // sequence, state
    std::size_t writing =
        0;  // so many of them are answered by the write under way; 0: there is none
    duration slow_until{};
    duration slow_by{};
    duration fails_until{};
    duration corrupt_until{};
    struct moment {
        duration at{};
        durable_state state;
        data_image data;
    };
    std::vector<moment> history;  // kept when it may be rolled back
};

// R30: the guard's knowledge.
struct guard_room {
    bool alive = false;
    std::uint32_t serial = 0;
    std::optional<boot_time> armed;
    bool jumped = false;                // the clocks did, and no later order has come since
    std::optional<boot_time> distrust;  // R12: fires then, unless a later order comes
    nonce token = 0;
    bool cluster_paused = false;
    std::optional<boot_time> file;  // the deadline on disk; a reboot makes it void
    duration file_wall{};           // how far CLOCK_REALTIME was ahead of BOOTTIME at its writing
    duration margin{};              // in a file too
    bool firing = false;
    duration alarm_at = never;
    std::uint32_t alarm_serial = 0;
    duration paused_until{};
    unsigned fired = 0;
};

struct running_task {
    std::uint64_t number = 0;
    server_task what;
    bool active = false;
    int stage = 0;
    std::uint32_t serial = 0;  // of its steps
    duration since{};
    lsn mark{};
    duration allowance{};  // for its disk, when it began
    duration advanced_at{};
    std::uint32_t waits_for = 0;  // settings version
    clone_origin cloned = clone_origin::none;
};

struct daemon_room {
    std::unique_ptr<node> core;
    std::uint32_t serial = 0;  // of this instance
    bool leads = false;
    duration tick_at = never;
    std::uint32_t tick_serial = 0;
    duration look_at = never;
    std::uint32_t look_serial = 0;
    duration quick_until{};
    std::uint32_t changes = 0;  // tasks begun or ended: earlier looks do not count
    node_id upstream_seen = 0;  // the last one that a look has shown
    running_task task;
    duration paused_until{};
    duration able_since{};  // started, or woken up
    std::uint32_t starts = 0;
    std::uint64_t leaving = 0;  // request number of its step_down
    duration back_after{};
    bool ends_with_host = false;
    bool led_then = false;
    std::uint32_t withheld_in = nothing;  // this run has seen its standby's name withheld
    bool has_left_wal = false;            // of a former primary, to hand out
    unsigned needed = 0;                  // by the last commit rule that it set
    bool is_degraded = false;             // as it has announced
    node_set linked;
    wal_place standby_seen;  // at the last look
};

struct slowness {
    duration most{};
    duration until = never;

    [[nodiscard]] duration at(duration now) const { return now < until ? most : duration::zero(); }
};

struct host {
    std::uint8_t index = 0;
    node_id id = 0;
    std::string name;
    host_setup setup;
    std::string machine_id;
    bool is_copy = false;
    bool lost = false;         // for good, as far as the operator knows
    bool joined = false;       // has entered the cluster
    bool on = true;            // the machine is powered
    std::uint32_t serial = 0;  // of this boot
    duration paused_until{};   // BOOTTIME stands still
    duration suspended_until{};
    bool clock_gap = false;    // BOOTTIME stood still, and its daemon has not noticed yet
    duration excused_until{};  // after a pause of the machine: the exception of P1
    host_clock clock;
    random_stream chance;
    std::vector<entry> stalled;  // events for something that is stopped
    disk_room disk;
    slowness round_trip;
    slowness fsync;
    std::uint64_t wal_per_second = 0;  // bytes that it receives, until `narrow_until`
    duration narrow_until{};
    guard_room guard;
    daemon_room daemon;
    server_model pg;
    archiver_room archiver;
    bool woke_promoting = false;   // its machine was paused during a promotion
    const fault* drill = nullptr;  // it has left for this one
    bool has_fence_command = false;
    bool fence_works = false;
    bool put_back = false;  // an older state file lies there, and no daemon has started with it yet
    duration hold_looked_at{};
    duration returns_at = never;  // after an orderly shutdown; never: it was none
    duration off_at{};
    duration daemon_ended_at = duration::min();
    duration paused_at{};  // when it was seen to be, last
    ballot answered{};     // the highest one that it answered with yes
    // R10: rounds that arrived before their ballot was closed here, and after it.
    std::map<ballot, round_number> asked_open;
    std::set<std::pair<ballot, round_number>> asked_closed;
    duration observe_interval{};
    arrangement arranged;
    std::map<quirk, duration> quirk_ends;
    random_stream client;
};

}  // namespace repld::sim
