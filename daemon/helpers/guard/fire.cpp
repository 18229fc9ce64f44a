#include "fire.hpp"

#include <algorithm>
#include <cstring>

#include "say.hpp"

namespace repld::guard {
namespace {

using namespace std::chrono_literals;

// For the first standby.signal. It matters if somebody starts the server again during the killing;
// but a disk that hangs must not keep the old server alive.
constexpr duration first_signal_limit = 100ms;
constexpr duration between_passes = 1ms;
constexpr duration between_late_passes = 20ms;
// A kill that has no effect for so long is left to the watchdog.
constexpr duration kill_patience = 2s;
constexpr duration note_patience = 1s;

}  // namespace

void fire::begin(boot_time now, boot_time deadline, std::string_view why) noexcept {
    run_ = {.at = phase::first_signal,
            .deadline = deadline,
            .begun = now,
            .next = now + first_signal_limit};
    run_.why = why;
    run_.signal = disk_.ask(disk_job::put_signal);
}

bool fire::advance(boot_time now, const disk_thread::answers& disk, const folder_id& folder,
                   const noted_processes& noted) noexcept {
    const auto job = static_cast<unsigned>(disk_job::put_signal);
    const bool written = disk.ended[job] >= run_.signal;
    if (run_.at == phase::first_signal) {
        if (!written && now < run_.next) return false;
        if (written && disk.failed[job] != 0)
            say("could not write standby.signal: %s", std::strerror(disk.failed[job]));
        run_.at = phase::killing;
        run_.next = now;
        // Without a folder there is nothing to kill: no primary in it was ever confirmed as
        // guarded.
        run_.gone_at = now;
        if (written && folder.inode == 0) return true;
    }
    if (now < run_.next && !(run_.at == phase::last_signal && written)) return false;
    const int found = kill_pass(folder, noted);
    now = boot_now();
    if (found != 0) {
        run_.killed = std::max(run_.killed, static_cast<std::uint32_t>(std::max(found, 0)));
        run_.at = phase::killing;
        run_.empty_passes = 0;
        run_.next = now + between_passes;
        return false;
    }
    if (run_.at == phase::last_signal) {
        run_.next = now + between_late_passes;
        return written && last_signal_done(disk.failed[job]);
    }
    if (++run_.empty_passes == 1) run_.gone_at = now;
    run_.next = now + between_passes;
    if (run_.empty_passes < 2) return false;
    // A promotion under way has removed the first one.
    run_.at = phase::last_signal;
    run_.signal = disk_.ask(disk_job::put_signal);
    run_.next = now + between_late_passes;
    return false;
}

// Precondition: the pass before this found nobody. A server that was started in the meantime was
// therefore started in a folder with standby.signal in it.
bool fire::last_signal_done(int failed) noexcept {
    if (failed == 0) return true;
    if (!run_.told_failure)
        say("PostgreSQL is stopped, but could not write standby.signal: %s; retrying",
            std::strerror(failed));
    run_.told_failure = true;
    run_.signal = disk_.ask(disk_job::put_signal);
    return false;
}

void fire::end(const short_text<boot_id_bytes_max>& boot_id,
               const deadline_record& record) noexcept {
    ++count_;
    say("fenced: killed %u processes, the last one %lld us after the deadline", run_.killed,
        static_cast<long long>((run_.gone_at - run_.deadline) / 1us));
    std::array<char, note_bytes_max> text{};
    const fire_note note{.boot_id = boot_id,
                         .deadline = run_.deadline,
                         .begun = run_.begun,
                         .ended = run_.gone_at,
                         .killed = run_.killed,
                         .signal_there = record.folder.inode != 0,
                         .daemon = record.daemon,
                         .why = run_.why};
    disk_.set_note(write_note(note, text));
    note_job_ = disk_.ask(disk_job::put_note);
    run_.at = phase::idle;
}

bool fire::stuck(boot_time now) const noexcept {
    return run_.at == phase::killing && now - run_.begun > kill_patience;
}

bool fire::note_settled(boot_time now) const noexcept {
    return disk_.read().ended[static_cast<unsigned>(disk_job::put_note)] >= note_job_ ||
           now - run_.gone_at > note_patience;
}

}  // namespace repld::guard
