// The slot that keeps the WAL needed for a rewind of this server.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/session/link.hpp"

namespace repld::postgres {

class rewind_slot_keeper {
public:
    rewind_slot_keeper(server_base& server, kept_link& link) : server_(server), link_(link) {}

    // Moves it to the position that all other nodes have received. `names`: their slots.
    task<result<void>> move(observation seen, std::vector<std::string> names, boot_time deadline);
    // Reports why there is no slot, once for each reason; empty: there is one.
    void report(std::string trouble);

private:
    server_base& server_;
    kept_link& link_;
    // A checkpoint in that life of the postmaster. A rewind takes the server to another history.
    checkpoint_place waiting_{};
    process_life waiting_in_{};
    std::string reported_{};
};

// synchronized_standby_slots as a list. Pure.

struct slot_list {
    std::string kept{};                // the setting without the taken slots
    std::vector<std::string> taken{};  // those of `unused` that it named
};
[[nodiscard]] slot_list without_slots(std::string_view setting,
                                      const std::vector<std::string>& unused);

}  // namespace repld::postgres
