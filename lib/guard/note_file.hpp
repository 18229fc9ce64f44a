// The daemon's side of two files: the note that a guard leaves when it has fenced the server, and
// the margin that the daemon leaves for the guard.
#pragma once

#include <filesystem>
#include <optional>

#include "core/result.hpp"
#include "guard/note.hpp"

namespace repld::guard {

// Reads the note of the last fence and removes it, so that it is reported once. Nothing: there is
// none. Reads a small file of the run directory. Errors: io; corrupt (the file stays where it is).
[[nodiscard]] result<std::optional<fire_note>> take_note(const std::filesystem::path& run);

// One sentence for the log and the event: when, how many processes, how long it took, why.
// `now`: of this boot.
[[nodiscard]] std::string describe(const fire_note& note, boot_time now);

// How long before its deadline a guard without a daemon begins a fast shutdown (R30). Written in
// place and not synced: a failure leaves a shorter margin or none, never the previous one.
[[nodiscard]] result<void> write_margin(const std::filesystem::path& run, duration margin);

}  // namespace repld::guard
