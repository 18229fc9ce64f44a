#include "guard/note_file.hpp"

#include <string>

#include "guard/names.hpp"
#include "platform/files.hpp"

namespace repld::guard {
namespace {

std::string ms(duration d) {
    return std::to_string(d / std::chrono::milliseconds(1)) + " ms";
}

}  // namespace

result<std::optional<fire_note>> take_note(const std::filesystem::path& run) {
    const auto path = run / note_name;
    auto text = platform::read_file(path, note_bytes_max);
    if (!text) {
        if (text.error().code == errc::refused) return std::optional<fire_note>();
        return std::move(text).error();
    }
    auto note = read_note(*text);
    if (!note) return error{errc::corrupt, "file \"" + path.string() + "\" is not understood"};
    if (auto gone = platform::remove_file_durably(path); !gone) return std::move(gone).error();
    return note;
}

std::string describe(const fire_note& note, boot_time now) {
    std::string text = "the guard fenced PostgreSQL " + ms(now - note.ended) +
                       " ago: " + std::string(note.why.view()) + "; ";
    // As after a crash of the whole host: the time would read as if the server had run that long.
    if (note.killed == 0)
        text += "nothing of it ran any more";
    else
        text += std::to_string(note.killed) + " processes were killed, the last one gone " +
                ms(note.ended - note.deadline) + " after the deadline";
    if (!note.signal_there) text += "; standby.signal could not be written";
    return text;
}

}  // namespace repld::guard
