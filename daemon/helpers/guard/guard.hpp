// The guard of one data directory. The daemon keeps moving a deadline ahead; when the deadline
// passes, the guard kills the server (R30, R31). One thread runs this; the disk's thread never
// holds it up.
//
// guard.cpp has the loop, the clocks, the fencing and the conversation with the daemon;
// succession.cpp the replacement of one guard by another.
#pragma once

#include <optional>

#include "clocks.hpp"
#include "connections.hpp"
#include "deadline_file.hpp"
#include "disk_thread.hpp"
#include "fire.hpp"
#include "gone_server.hpp"
#include "jump_watch.hpp"
#include "order_answer.hpp"
#include "seen_server.hpp"
#include "take_over.hpp"
#include "waker.hpp"
#include "watchdog.hpp"

namespace repld::guard {

struct options {
    const char* run_directory = nullptr;  // exists, belongs to this user
    watchdog_setting watchdog;
    bool detach = false;
    bool replace = false;  // take over from a running guard
    // Start only if a running server is being guarded; exit once neither a lease nor a daemon needs
    // this guard.
    bool interim = false;
    const char* notify_socket = nullptr;  // systemd's; nullptr: none
};

enum class exit_code { ended = 0, usage = 1, failed = 2, already_running = 3 };

// A daemon that has asked for the guard and does not have it yet.
struct newcomer {
    std::size_t at = 0;  // among the connections
    attach wish;
    bool old_dead = false;
    take_over old;             // ends the previous daemon
    std::uint64_t opened = 0;  // the disk's job that opens its data directory
    boot_time since{};
};

// A starting guard that has received this guard's state and has not confirmed yet.
struct successor {
    std::size_t at = 0;  // among the connections
    boot_time confirm_by{};
};

class guard {
public:
    explicit guard(const options& chosen) noexcept : options_(chosen) {}
    guard(const guard&) = delete;
    guard& operator=(const guard&) = delete;

    // Takes the run directory, or says why it cannot. Then guards until it is replaced, or is
    // asked to exit and is disarmed.
    [[nodiscard]] exit_code run() noexcept;

private:
    using awaited = order_answer::event;

    // guard.cpp
    [[nodiscard]] exit_code set_up() noexcept;
    [[nodiscard]] bool guards_running_server() noexcept;
    [[nodiscard]] bool start_watchdog() noexcept;
    void go_on_from_file() noexcept;
    void loop() noexcept;
    void wait() noexcept;
    void look_at_clocks() noexcept;
    void tick() noexcept;
    void follow_run_directory() noexcept;
    void on_signal() noexcept;
    void on_disk() noexcept;
    [[nodiscard]] boot_time shutdown_time() const noexcept;
    void begin_shutdown() noexcept;
    void begin_fire() noexcept;
    void advance_fire() noexcept;
    void store_record() noexcept;
    [[nodiscard]] boot_time next_wake() const noexcept;
    [[nodiscard]] bool wants_to_exit() const noexcept;
    [[nodiscard]] bool may_end() noexcept;
    // While the folder to guard is being opened, the last one that was open.
    [[nodiscard]] folder_id folder() const noexcept {
        return armed() && record_.folder.inode != 0 ? record_.folder : server_.look.folder;
    }
    [[nodiscard]] bool armed() const noexcept { return record_.armed_until.has_value(); }

    // orders
    void read_all() noexcept;
    void read_from(std::size_t at) noexcept;
    void lose(std::size_t at) noexcept;
    void turn_away(std::size_t at, const char* reason) noexcept;
    void on_attach(std::size_t at, const attach& wish) noexcept;
    void advance_newcomer() noexcept;
    void hand_over() noexcept;
    void on_order(const order& o) noexcept;
    void arm(const order& o) noexcept;
    void disarm(bool paused) noexcept;
    void on_folder_opened(int failed) noexcept;
    void on_compared() noexcept;
    void give_up_comparing() noexcept;
    void open_anew() noexcept;
    void on_server_looked_at() noexcept;
    void send_answer() noexcept;

    // succession.cpp
    [[nodiscard]] bool take_run_directory() noexcept;
    [[nodiscard]] bool replace_predecessor() noexcept;
    void on_replace_request(std::size_t at) noexcept;
    void advance_successor() noexcept;
    void cancel_succession() noexcept;

    options options_;
    platform::unique_fd run_;
    waker waker_;
    connections connections_;
    deadline_file file_;
    disk_thread disk_;
    watchdog watchdog_;

    boot_time now_{};
    boot_time next_tick_{};
    boot_time next_note_{};
    jump_cap jumps_;

    deadline_record record_;  // as in the file
    nonce token_ = 0;         // never in a file
    seen_server server_;
    fire fire_{disk_};
    duration margin_{};  // from the fast shutdown to the deadline; 0 while a daemon runs
    bool shutdown_begun_ = false;

    std::optional<newcomer> newcomer_;
    order_answer answer_;
    // The disk's job that opens the folder to guard; 0: none is under way. Its result is needed
    // even if a newer order has come.
    std::uint64_t opening_ = 0;
    bool folder_unsure_ = false;  // the next order that arms waits for a comparison of folders

    std::optional<successor> successor_;
    bool replaced_ = false;
    bool leaving_ = false;
    gone_server gone_{disk_};
};

}  // namespace repld::guard
