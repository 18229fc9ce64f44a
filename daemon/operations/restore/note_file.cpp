#include "operations/restore/note_file.hpp"

#include <utility>

#include "platform/files.hpp"

namespace repld {

namespace {

constexpr std::size_t restore_note_bytes_max = 64 * 1024;

}  // namespace

result<std::optional<restore_note>> read_restore_note(const std::filesystem::path& file) {
    using found = std::optional<restore_note>;
    const auto text = platform::read_file(file, restore_note_bytes_max);
    if (!text && text.error().code == errc::refused) return found();
    if (!text) return text.error();
    auto note = decode_restore_note(*text);
    if (!note) return note.error();
    return found(std::move(*note));
}

result<void> write_restore_note(const std::filesystem::path& file, const restore_note& note) {
    return platform::write_file_durably(file, encode(note), 0600);
}

result<void> keep_restore_note(const std::filesystem::path& file, const restore_note& note) {
    const auto there = read_restore_note(file);
    if (!there) return there.error();
    if (there->has_value() && **there == note) return {};
    return write_restore_note(file, note);
}

result<void> keep_last_note(const std::filesystem::path& file, const restore_note& note,
                            const side_place& place, const note_writer& write) {
    const auto there = read_restore_note(file);
    if (!there) return there.error();
    if (there->has_value() && **there == note) return {};
    auto written = write(file, note);
    if (written || written.error().kind != error_kind::disk_full) return written;
    if (auto room = make_room(place); !room) return room;
    return write(file, note);
}

}  // namespace repld
