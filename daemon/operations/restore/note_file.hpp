// The note of restored data on disk. Every function blocks on the disk. One disk worker runs them
// all, in their order.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>

#include "core/result.hpp"
#include "operations/restore/restore_note.hpp"
#include "operations/restore/side_place.hpp"

namespace repld {

// Nothing: there is no such file. Errors: corrupt, io.
[[nodiscard]] result<std::optional<restore_note>> read_restore_note(
    const std::filesystem::path& file);
// Errors: io.
[[nodiscard]] result<void> write_restore_note(const std::filesystem::path& file,
                                              const restore_note& note);
// Makes the file say `note`, even if an earlier write that was given up came late. If the file
// says so already, it is not written: a full disk must not prevent the way back. Errors: corrupt,
// io.
[[nodiscard]] result<void> keep_restore_note(const std::filesystem::path& file,
                                             const restore_note& note);
using note_writer = std::function<result<void>(const std::filesystem::path&, const restore_note&)>;
// The same for restored data that are given up: if the disk is full, they make room for the note.
// Precondition: no server runs on them.
[[nodiscard]] result<void> keep_last_note(const std::filesystem::path& file,
                                          const restore_note& note, const side_place& place,
                                          const note_writer& write = write_restore_note);

}  // namespace repld
