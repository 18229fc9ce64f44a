// Decides whether a data directory may start, and what to try after a failed start. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "core/error.hpp"
#include "core/types.hpp"

namespace repld::postgres {

// A number that is 0 is unknown, and is not compared.
struct directory_facts {
    std::string path{};
    std::string rewind_marker{};  // of an interrupted rewind; empty: there is none
    int version = 0;
    int binary_version = 0;
    std::uint64_t system_identifier = 0;
    std::uint64_t cluster_identifier = 0;
    std::string repair_marker{};   // of an unfinished `standby clone --discard` or `--in-place`
    bool crashed_primary = false;  // its next start begins with crash recovery
};

// The one answer to "may this directory start?", for the daemon and for `node start-check`.
[[nodiscard]] std::optional<error> why_not_start(const directory_facts& directory);

struct start_facts {
    directory_facts directory{};
    bool as_primary = false;
    bool torn_record = false;  // replay was stuck at an incomplete record
    bool file_edits = true;    // the cluster setting
};

// What was found after a failed attempt.
struct start_failure {
    bool slots_rejected = false;   // the configuration does not allow slots that repld has created
    bool limits_too_low = false;   // for the WAL that it has to replay
    bool wrong_timeline = false;   // recovery may have targeted another history
    bool slots_installed = false;  // by this start
};

struct start_plan {
    std::optional<error> refusal{};  // nothing may be changed
    bool gives_up = false;           // the last failure has no remedy that is still untried
    bool erase_torn_record = false;
    bool drop_left_timelines = false;
    bool raise_limits = false;
    bool drop_slots = false;  // the rejected and the installed ones
    bool install_slots = false;
    std::string withheld{};  // it gives up because file_edits is off: the cause and the repair
    error_kind withheld_kind = error_kind::slots_withheld;
};

// The next attempt. Each failure adds one remedy, so a start ends after at most four attempts.
[[nodiscard]] start_plan plan_start(const start_facts& facts,
                                    std::span<const start_failure> failures);

}  // namespace repld::postgres
