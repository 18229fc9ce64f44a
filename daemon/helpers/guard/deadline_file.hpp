// The file that lets the next guard go on where this one was killed. Only the guard that holds the
// run directory's lock writes it.
#pragma once

#include <optional>

#include "guard/record.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {

class deadline_file {
public:
    // Creates the file when it is not there. `run` is the run directory's descriptor, which stays
    // open. False: errno says why.
    [[nodiscard]] bool open(int run) noexcept;
    // False with EWOULDBLOCK: another guard holds the lock.
    [[nodiscard]] bool lock() noexcept;
    [[nodiscard]] bool locked() const noexcept { return locked_; }
    void unlock() noexcept;

    // The record of the last guard of this boot. Nothing after a reboot: the clock has begun anew.
    [[nodiscard]] std::optional<deadline_record> load() noexcept;

    // Sets the sequence and the boot id itself. False: nothing was written (errno says why), and
    // the previous record is still there. There is no fsync: the record is only valid in this boot,
    // and a crash of the kernel ends it.
    [[nodiscard]] bool store(deadline_record record) noexcept;

    // From the daemon's file beside this one. 0: that daemon has written none.
    [[nodiscard]] duration load_margin(pid_t daemon) const noexcept;

    [[nodiscard]] const short_text<boot_id_bytes_max>& boot_id() const noexcept { return boot_id_; }

    // Somebody has removed the file. The next store() creates it again.
    [[nodiscard]] bool removed() const noexcept;
    // The run directory's descriptor leads to another directory now. The next store() creates the
    // file there.
    void move() noexcept { moved_ = true; }

private:
    [[nodiscard]] bool open_file() noexcept;

    platform::unique_fd fd_;
    int run_ = -1;
    bool locked_ = false;
    bool moved_ = false;
    short_text<boot_id_bytes_max> boot_id_;
    std::uint64_t sequence_ = 0;
};

}  // namespace repld::guard
