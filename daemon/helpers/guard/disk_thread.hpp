// Does everything that touches the data directory's disk, on a thread of its own: a disk that hangs
// must not stop the killing. The guard asks, goes on, and finds the answer when the event
// descriptor becomes readable. Several requests for a job that has not begun are one job.
#pragma once

#include <pthread.h>
#include <sys/types.h>

#include <array>
#include <cstdint>
#include <string_view>

#include "guard/note.hpp"
#include "platform/unique_fd.hpp"
#include "processes.hpp"

namespace repld::guard {

enum class disk_job : unsigned {
    open,        // opens the folder that the path leads to now, and looks at it
    look,        // looks at the folder that is open
    put_signal,  // creates standby.signal and verifies it
    put_spare,
    put_note,
    count_
};

// The answer to disk_job::open and look.
struct folder_look {
    int failed = 0;              // errno of opening the folder; EPERM: it is another user's
    folder_id folder;            // the last one that could be opened
    pid_t postmaster = 0;        // as postmaster.pid says, alive or not; 0: no such file
    bool signal_there = false;   // standby.signal
    bool promote_there = false;  // a promotion is asked for
    bool replaced = false;       // the path leads to another folder than the one that is open
};

class disk_thread {
public:
    struct answers {
        // For each job, the number of the newest request that is done.
        std::array<std::uint64_t, static_cast<unsigned>(disk_job::count_)> ended{};
        std::array<int, static_cast<unsigned>(disk_job::count_)> failed{};  // errno
        folder_look look;
    };

    disk_thread() = default;
    disk_thread(const disk_thread&) = delete;
    disk_thread& operator=(const disk_thread&) = delete;

    // False: errno says why. `run` is the run directory. The thread lives as long as the process.
    [[nodiscard]] bool start(int run) noexcept;
    [[nodiscard]] int event_fd() const noexcept { return event_.get(); }
    void clear_event() noexcept;

    // The data directory of all later jobs.
    void set_directory(const directory_text& path) noexcept;
    void set_note(std::string_view text) noexcept;

    // Returns the number of this request. The job is done when answers.ended has reached it.
    std::uint64_t ask(disk_job job) noexcept;
    [[nodiscard]] answers read() noexcept;

private:
    static void* run_thread(void* self) noexcept;
    void work() noexcept;
    int carry_out(disk_job job, const directory_text& path, std::string_view note,
                  folder_look& look) noexcept;
    void open_folder(const directory_text& path, folder_look& look) noexcept;
    void look_at(const directory_text& path, folder_look& look) const noexcept;

    pthread_mutex_t mutex_ = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t wanted_ = PTHREAD_COND_INITIALIZER;
    // Guarded by the mutex.
    std::array<std::uint64_t, static_cast<unsigned>(disk_job::count_)> asked_{};
    answers answers_;
    directory_text path_;
    std::array<char, note_bytes_max> note_{};
    std::size_t note_size_ = 0;
    // Used by the thread alone.
    platform::unique_fd folder_;
    directory_text opened_;  // its path
    platform::unique_fd event_;
    int run_ = -1;
};

}  // namespace repld::guard
