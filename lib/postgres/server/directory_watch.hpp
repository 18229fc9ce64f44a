// Reports files that appear, vanish or are written in a directory, as events (inotify).
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "platform/unique_fd.hpp"

namespace repld::postgres {

// Begins to watch. May block on the file system. Errors: refused (no such directory), io (also if
// the user has no inotify instance left).
[[nodiscard]] result<platform::unique_fd> open_directory_watch(
    const std::filesystem::path& directory);

// Reports changes of the files directly in a watched directory, until it is destroyed. Event loop
// only.
class directory_watch {
public:
    // `name`: a file that was created, closed after writing, renamed to or from, or removed; empty:
    // some events were lost. `gone`: the directory itself was moved or removed, and no more events
    // come. `changed` may not destroy the watch, `gone` may.
    struct reports {
        std::function<void(const std::string& name)> changed;
        std::function<void()> gone;
    };
    directory_watch(const asio::any_io_executor& executor, platform::unique_fd watched,
                    reports tell);
    ~directory_watch();
    directory_watch(const directory_watch&) = delete;
    directory_watch& operator=(const directory_watch&) = delete;

private:
    struct state;
    static task<void> run(std::shared_ptr<state> s);
    std::shared_ptr<state> state_;
};

}  // namespace repld::postgres
