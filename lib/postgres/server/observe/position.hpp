// R15: the end of a standby's WAL, or the reason why it is not known. Pure, except for the memory
// that the caller keeps.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "core/types.hpp"

namespace repld::postgres {

// The facts from one look at a standby that matter here.
struct standby_facts {
    pid_t startup = 0;           // pid of the startup process
    std::string startup_wait{};  // its wait event
    bool replay_paused = false;
    lsn receive{};
    lsn replay{};
    pid_t walreceiver = 0;
    timeline_id received_timeline = 0;  // 0 without a walreceiver
};

// Facts from earlier looks. They are valid for one startup process: after the crash of a backend
// the same postmaster replays again, with another one.
struct position_memory {
    pid_t startup = 0;
    bool end_reached = false;               // replay has stood at the end of local WAL
    bool had_walreceiver = false;           // one was seen: it brought WAL beyond the last scan
    std::optional<wal_position> scanned{};  // the end that pg_waldump found
    wal_position salvaged{};                // the end of WAL that came without a walreceiver
    timeline_id received_timeline = 0;      // of the last walreceiver seen
    // The timeline of the last replayed record, and the look at which it was asked for.
    timeline_id replayed_timeline = 0;
    standby_facts asked_with{};
};

// Forgets facts about another startup process, and notes the walreceiver's timeline.
void remember(position_memory& memory, const standby_facts& now);

// True when the startup process waits for new WAL: it has read all that is there.
[[nodiscard]] bool waits_for_wal(const standby_facts& now);

// True if the remembered timeline is still valid: nothing has been replayed since, or the same
// walreceiver brings WAL of that very timeline.
[[nodiscard]] bool timeline_holds(const position_memory& memory, const standby_facts& now);

struct position_verdict {
    std::optional<wal_position> position{};
    std::string unknown{};  // the reason, if there is none
    bool scan = false;      // a scan of pg_wal from the replay position can find it
};

// Preconditions: remember() was called with `now`; `replayed` is the timeline of the last replayed
// record. `newest_history`: the highest timeline with a history file in pg_wal, 0 for none.
[[nodiscard]] position_verdict judge_position(const position_memory& memory,
                                              const standby_facts& now, timeline_id replayed,
                                              timeline_id newest_history);

// The end of a record as PostgreSQL counts it: `length` bytes from `start`, without the headers of
// crossed WAL pages, rounded up to 8. Precondition: segment_size is valid, pages are 8 kB.
[[nodiscard]] lsn record_end(lsn start, std::uint64_t length, std::uint64_t segment_size);
// The end of the record in a line of pg_waldump's output. nullopt: there is none.
[[nodiscard]] std::optional<lsn> end_of_waldump_line(const std::string& line,
                                                     std::uint64_t segment_size);

}  // namespace repld::postgres
