// Reports the death of a server's process, and changes of the files that decide the server's role.
#pragma once

#include <functional>
#include <memory>

#include "postgres/server/directory_watch.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::postgres {

class death_watch {
public:
    explicit death_watch(server_base& server) : server_(server) {}

    void arm(const process_life& life);  // does nothing if it is watched already
    // The same for the postmaster of a running primary. If it is killed, that is reported as soon
    // as its children know it (life_pipe.hpp).
    void arm_closely(const process_life& life);
    void stop();
    [[nodiscard]] pid_t pid() const { return watched_.pid; }

    std::function<void()> on_death{};

private:
    [[nodiscard]] std::function<void()> reporter();

    server_base& server_;
    process_life watched_{}, reported_{};
    bool closely_ = false;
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
