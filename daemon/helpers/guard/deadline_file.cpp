#include "deadline_file.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>

#include "guard/names.hpp"

namespace repld::guard {
namespace {

constexpr off_t file_bytes = 2 * slot_bytes;

short_text<boot_id_bytes_max> read_boot_id() noexcept {
    const platform::unique_fd fd(::open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC));
    std::array<char, boot_id_bytes_max> text{};
    const ssize_t n = fd.valid() ? ::read(fd.get(), text.data(), text.size()) : -1;
    if (n <= 0) return {};
    const std::string_view all(text.data(), static_cast<std::size_t>(n));
    return all.substr(0, all.find('\n'));
}

}  // namespace

bool deadline_file::open(int run) noexcept {
    boot_id_ = read_boot_id();
    run_ = run;
    return open_file();
}

// Locks the directory, not the file: somebody may remove the file.
bool deadline_file::lock() noexcept {
    locked_ = ::flock(run_, LOCK_EX | LOCK_NB) == 0;
    return locked_;
}

void deadline_file::unlock() noexcept {
    ::flock(run_, LOCK_UN);
    locked_ = false;
}

bool deadline_file::open_file() noexcept {
    fd_.reset(
        ::openat(run_, record_name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR));
    if (!fd_.valid()) return false;
    // Takes the space now, so that a run directory that fills up later does not matter.
    const int failed = ::posix_fallocate(fd_.get(), 0, file_bytes);
    errno = failed;
    return failed == 0;
}

duration deadline_file::load_margin(pid_t daemon) const noexcept {
    const platform::unique_fd fd(::openat(run_, margin_name, O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    std::array<char, 40> text{};
    if (!fd.valid() || ::read(fd.get(), text.data(), text.size()) <= 0) return {};
    duration::rep count = 0;
    pid_t writer = 0;
    const char* const end = text.data() + text.size();
    const char* const gap = std::from_chars(text.data(), end, count).ptr;
    if (gap != end) std::from_chars(gap + 1, end, writer);
    if (writer == 0 || writer != daemon) return {};
    return duration(std::max<duration::rep>(count, 0));
}

bool deadline_file::removed() const noexcept {
    struct stat s {};
    return ::fstat(fd_.get(), &s) == 0 && s.st_nlink == 0;
}

std::optional<deadline_record> deadline_file::load() noexcept {
    // The guard that is being replaced may have re-created the file since it was opened.
    if (removed() && !open_file()) return std::nullopt;
    std::array<record_slot, 2> slots{};
    auto bytes = std::as_writable_bytes(std::span(slots));
    const ssize_t n = ::pread(fd_.get(), bytes.data(), bytes.size(), 0);
    if (n < 0) return std::nullopt;
    auto record = newest_record(std::as_bytes(std::span(slots)).first(static_cast<std::size_t>(n)));
    if (!record) return std::nullopt;
    sequence_ = record->sequence;
    if (boot_id_.empty() || !(record->boot_id == boot_id_)) return std::nullopt;
    return record;
}

bool deadline_file::store(deadline_record record) noexcept {
    record.sequence = sequence_ + 1;
    record.boot_id = boot_id_;
    record_slot slot;
    encode(record, slot);
    if ((moved_ || removed()) && !open_file()) return false;
    moved_ = false;
    const auto at = static_cast<off_t>((record.sequence % 2) * slot_bytes);
    const ssize_t n = ::pwrite(fd_.get(), slot.data(), slot.size(), at);
    if (n != static_cast<ssize_t>(slot.size())) {
        if (n >= 0) errno = ENOSPC;
        return false;
    }
    sequence_ = record.sequence;
    return true;
}

}  // namespace repld::guard
