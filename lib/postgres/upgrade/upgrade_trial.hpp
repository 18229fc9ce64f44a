// A major upgrade tried on a copy of a running server. It tells how long writes would stop, and
// finds what pg_upgrade --check does not look at. The copied server only hands out a base backup,
// at a limited rate. The copy's servers are reached by a socket alone, and know nothing of the
// cluster.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/trial_place.hpp"

namespace repld::postgres {

struct trial_request {
    trial_place place{};
    std::filesystem::path data_directory{};  // of the server that is copied
    std::filesystem::path old_programs{};
    std::filesystem::path new_programs{};
    int to = 0;             // major version
    std::string session{};  // conninfo of a superuser
    std::string source{};   // conninfo for replication
    disk_runner disk{};
    std::function<void(std::string step)> on_step{};  // for people
    duration limit{};
    int from = 0;
    std::filesystem::path logs{};  // where pg_upgrade's logs are kept
};

struct trial_outcome {
    std::optional<error> failed{};  // of pg_upgrade, or of the new server's start
    duration stop{};
    duration upgrade{};
    duration start{};
    [[nodiscard]] duration interruption() const { return stop + upgrade + start; }
};

// Nothing of it is left afterwards. Errors: refused (no room, or none any more), those of a base
// backup, io, timed_out. If something could not be removed, the text says so.
[[nodiscard]] task<result<trial_outcome>> try_upgrade(trial_request request);

// Runs `work` in an empty place, and clears that afterwards, or as soon as the disk is nearly full.
// Errors: refused (the disk was nearly full), those of `work`, io, timed_out.
[[nodiscard]] task<result<void>> in_trial_place(trial_request request, task<result<void>> work);

// Ends a trial, also that of an earlier daemon. Errors: io, timed_out.
[[nodiscard]] task<result<void>> end_trial(trial_place place, disk_runner disk);

}  // namespace repld::postgres
