#include "guard/note_file.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "guard/names.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {

result<std::optional<fire_note>> take_note(const std::filesystem::path& run) {
    const auto path = run / note_name;
    auto text = platform::read_file(path, note_bytes_max);
    if (!text) {
        if (text.error().code == errc::refused) return std::optional<fire_note>();
        return std::move(text).error();
    }
    auto note = read_note(*text);
    if (!note)
        return error{errc::corrupt, fmt::format("invalid contents in file \"{}\"", path.string())};
    if (auto gone = platform::remove_file_durably(path); !gone) return std::move(gone).error();
    return note;
}

std::string describe(const fire_note& note, boot_time now) {
    const auto ms = [](duration d) { return d / std::chrono::milliseconds(1); };
    std::string text = fmt::format("the guard fenced PostgreSQL {} ms ago: {}",
                                   ms(now - note.ended), note.why.view());
    // As after a crash of the whole host: the time would read as if the server had run that long.
    if (note.killed == 0)
        text += "; no process was still running";
    else
        text += fmt::format("; {} processes were killed, the last one {} ms after the deadline",
                            note.killed, ms(note.ended - note.deadline));
    if (!note.signal_there) text += "; could not write standby.signal";
    return text;
}

result<void> write_margin(const std::filesystem::path& run, duration margin) {
    const auto path = run / margin_name;
    const std::string text = fmt::format("{} {}\n", margin.count(), ::getpid());
    ::unlink(path.c_str());  // works even if the file cannot be opened
    const platform::unique_fd fd(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (fd.valid() && ::write(fd.get(), text.data(), text.size()) >= 0) return {};
    return platform::path_error("write file", path, errno);
}

}  // namespace repld::guard
