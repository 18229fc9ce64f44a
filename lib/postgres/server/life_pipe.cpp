#include "postgres/server/life_pipe.hpp"

#include <fcntl.h>

#include <charconv>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "platform/files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

struct pipe_ends {
    fs::path reading{};    // that does not block
    bool writing = false;  // that blocks
};

std::optional<int> open_flags(const fs::path& fdinfo) {
    constexpr std::string_view key = "flags:\t";
    const auto text = platform::read_file(fdinfo, 4096);
    const auto at = text ? text->find(key) : std::string::npos;
    if (at == std::string::npos) return std::nullopt;
    int flags = 0;
    const auto read =
        std::from_chars(text->data() + at + key.size(), text->data() + text->size(), flags, 8);
    return read.ec == std::errc() ? std::optional(flags) : std::nullopt;
}

}  // namespace

// A postmaster has both ends of other pipes too. Both ends of the logger's block, and neither end
// of the pipe that wakes it (PostgreSQL 13).
platform::unique_fd open_life_pipe(pid_t postmaster) {
    const fs::path process = "/proc/" + std::to_string(postmaster);
    std::map<std::string, pipe_ends> pipes;
    std::error_code failed;
    for (fs::directory_iterator it(process / "fd", failed), end; !failed && it != end;
         it.increment(failed)) {
        std::error_code closed;
        const std::string name = fs::read_symlink(it->path(), closed).string();
        if (!name.starts_with("pipe:")) continue;
        const auto flags = open_flags(process / "fdinfo" / it->path().filename());
        if (!flags) continue;
        const int how = *flags & (O_ACCMODE | O_NONBLOCK);
        if (how == (O_RDONLY | O_NONBLOCK)) pipes[name].reading = it->path();
        if (how == O_WRONLY) pipes[name].writing = true;
    }
    for (const auto& [name, ends] : pipes)
        if (ends.writing && !ends.reading.empty())
            return platform::unique_fd(
                ::open(ends.reading.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    return {};
}

}  // namespace repld::postgres
