// Fencing the server after its deadline: standby.signal, kill until nobody is left, standby.signal
// again, a note.
#pragma once

#include <cstdint>
#include <string_view>

#include "clocks.hpp"
#include "disk_thread.hpp"
#include "kill_pass.hpp"

namespace repld::guard {

class fire {
public:
    explicit fire(disk_thread& disk) noexcept : disk_(disk) {}

    // Asks for the first standby.signal.
    void begin(boot_time now, boot_time deadline, std::string_view why) noexcept;

    // The next step, once it is due. True: no process of the server is left and standby.signal is
    // there, or there is no data directory. `disk` and `folder` must be of one moment: a signal
    // that is written, beside a folder that is not known, means that there is nothing to kill.
    [[nodiscard]] bool advance(boot_time now, const disk_thread::answers& disk,
                               const folder_id& folder, const noted_processes& noted) noexcept;

    // After advance() has said true: leaves the note.
    void end(const short_text<boot_id_bytes_max>& boot_id, const deadline_record& record) noexcept;

    [[nodiscard]] bool under_way() const noexcept { return run_.at != phase::idle; }
    [[nodiscard]] boot_time deadline() const noexcept { return run_.deadline; }
    [[nodiscard]] boot_time next() const noexcept { return run_.next; }  // when to go on
    [[nodiscard]] std::uint32_t count() const noexcept { return count_; }
    void set_count(std::uint32_t count) noexcept { count_ = count; }
    // The killing has had no effect for too long: a process is stuck in the kernel.
    [[nodiscard]] bool stuck(boot_time now) const noexcept;
    // The note is there, or the disk has had its time.
    [[nodiscard]] bool note_settled(boot_time now) const noexcept;

private:
    enum class phase { idle, first_signal, killing, last_signal };
    struct run {
        phase at = phase::idle;
        boot_time deadline{};
        boot_time begun{};
        boot_time next{};
        boot_time gone_at{};       // the first pass that found nobody
        std::uint64_t signal = 0;  // the disk's job
        int empty_passes = 0;
        std::uint32_t killed = 0;
        bool told_failure = false;
        reason_text why{};
    };

    [[nodiscard]] bool last_signal_done(int failed) noexcept;

    disk_thread& disk_;
    run run_;
    std::uint32_t count_ = 0;
    std::uint64_t note_job_ = 0;
};

}  // namespace repld::guard
