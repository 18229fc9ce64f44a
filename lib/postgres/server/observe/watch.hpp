// Reports the death of a server's process, and changes of the files that decide the server's role.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/server/server_base.hpp"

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

class death_watch {
public:
    explicit death_watch(server_base& server) : server_(server) {}

    void arm(const process_life& life);  // does nothing if it is watched already
    void stop();
    [[nodiscard]] pid_t pid() const { return watched_.pid; }

    std::function<void()> on_death{};

private:
    [[nodiscard]] std::function<void()> reporter();

    server_base& server_;
    process_life watched_{}, reported_{};
    std::uint64_t number_ = 0;
    std::shared_ptr<asio::steady_timer> stop_{};
};

class files_watch {
public:
    explicit files_watch(server_base& server) : server_(server) {}

    task<void> arm(duration limit);
    void stop() { watch_.reset(); }
    [[nodiscard]] bool is_armed() const noexcept { return watch_ != nullptr; }

    std::function<void()> on_change{};

private:
    server_base& server_;
    std::unique_ptr<directory_watch> watch_{};
    boot_time retry_at_{};
};

}  // namespace repld::postgres
