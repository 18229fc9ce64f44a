// Physical slots of other tools (Barman, pg_receivewal) on a standby. Those that were made while
// the server was the primary have no consumer here any more, and keep WAL until the disk is full.
// Pure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "postgres/server/server_types.hpp"

namespace repld {

// The knowledge about them, by name; it outlives the daemon.
struct slot_memory {
    std::set<std::string> left{};  // here while this server was the primary, and idle since
    std::set<std::string> used{};  // somebody has read from them while it was a standby
    bool operator==(const slot_memory&) const = default;
};
[[nodiscard]] slot_memory remember_slots(slot_memory known, const postgres::observation& seen);
[[nodiscard]] std::string encode(const slot_memory& known);
// Lines that it does not know are left out.
[[nodiscard]] slot_memory decode_slot_memory(std::string_view text);

// Idle ones, but for those in `used`: they were in use while this server was a standby, so that
// their consumers read from here.
[[nodiscard]] std::vector<postgres::slot_facts> idle_other_slots(const postgres::observation& seen,
                                                                 const std::set<std::string>& used);

struct slot_room {
    std::uint64_t kept = 0;       // WAL that the slot keeps, in bytes
    std::uint64_t retention = 0;  // the setting slot_retention
    std::uint64_t free = 0;       // on the disk of pg_wal
    std::uint64_t capacity = 0;
};
// Its WAL may still be needed. The slot is dropped only when the disk would soon be full and stop
// the server.
[[nodiscard]] bool must_give_way(const slot_room& room);

}  // namespace repld
