#include "disk_thread.hpp"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstdio>

#include "guard/names.hpp"
#include "standby_signal.hpp"

namespace repld::guard {
namespace {

#ifdef __SANITIZE_ADDRESS__
constexpr std::size_t stack_bytes = 1024 * 1024;
#else
constexpr std::size_t stack_bytes = 64 * 1024;  // all of it is locked into memory
#endif

class locked {
public:
    explicit locked(pthread_mutex_t& mutex) noexcept : mutex_(mutex) {
        ::pthread_mutex_lock(&mutex_);
    }
    ~locked() { ::pthread_mutex_unlock(&mutex_); }
    locked(const locked&) = delete;
    locked& operator=(const locked&) = delete;

private:
    pthread_mutex_t& mutex_;
};

constexpr unsigned index(disk_job job) noexcept {
    return static_cast<unsigned>(job);
}

// Line 1 of postmaster.pid; a single-user backend has its number there with a minus sign.
pid_t read_postmaster_number(int folder) noexcept {
    const platform::unique_fd fd(::openat(folder, "postmaster.pid", O_RDONLY | O_CLOEXEC));
    std::array<char, 32> text{};
    if (!fd.valid() || ::read(fd.get(), text.data(), text.size()) <= 0) return 0;
    pid_t pid = 0;
    std::from_chars(text.data(), text.data() + text.size(), pid);
    return pid < 0 ? -pid : pid;
}

int write_note(int run, std::string_view text) noexcept {
    constexpr const char* fresh = "guard.note.new";
    const platform::unique_fd fd(
        ::openat(run, fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!fd.valid()) return errno;
    const ssize_t n = ::write(fd.get(), text.data(), text.size());
    if (n != static_cast<ssize_t>(text.size())) return n < 0 ? errno : ENOSPC;
    return ::renameat(run, fresh, run, note_name) == 0 ? 0 : errno;
}

}  // namespace

bool disk_thread::start(int run) noexcept {
    run_ = run;
    event_.reset(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (!event_.valid()) return false;
    pthread_attr_t attributes;
    ::pthread_attr_init(&attributes);
    ::pthread_attr_setstacksize(&attributes, stack_bytes);
    pthread_t thread{};
    errno = ::pthread_create(&thread, &attributes, &disk_thread::run_thread, this);
    ::pthread_attr_destroy(&attributes);
    return errno == 0;
}

void* disk_thread::run_thread(void* self) noexcept {
    static_cast<disk_thread*>(self)->work();
    return nullptr;
}

void disk_thread::clear_event() noexcept {
    std::uint64_t count = 0;
    [[maybe_unused]] const ssize_t n = ::read(event_.get(), &count, sizeof count);
}

void disk_thread::set_directory(const directory_text& path) noexcept {
    const locked held(mutex_);
    path_ = path;
}

void disk_thread::set_note(std::string_view text) noexcept {
    const locked held(mutex_);
    note_size_ = text.copy(note_.data(), note_.size());
}

std::uint64_t disk_thread::ask(disk_job job) noexcept {
    const locked held(mutex_);
    ::pthread_cond_signal(&wanted_);
    return ++asked_[index(job)];
}

disk_thread::answers disk_thread::read() noexcept {
    const locked held(mutex_);
    return answers_;
}

void disk_thread::work() noexcept {
    constexpr std::array order = {disk_job::put_signal, disk_job::open, disk_job::look,
                                  disk_job::put_spare, disk_job::put_note};
    std::array<char, note_bytes_max> note{};
    folder_look look;
    for (;;) {
        disk_job job = disk_job::count_;
        std::uint64_t number = 0;
        directory_text path;
        std::size_t note_size = 0;
        {
            const locked held(mutex_);
            while (job == disk_job::count_) {
                for (const disk_job j : order) {
                    if (job == disk_job::count_ && answers_.ended[index(j)] < asked_[index(j)])
                        job = j;
                }
                if (job == disk_job::count_) ::pthread_cond_wait(&wanted_, &mutex_);
            }
            number = asked_[index(job)];
            path = path_;
            note = note_;
            note_size = note_size_;
        }
        const int failed = carry_out(job, path, {note.data(), note_size}, look);
        {
            const locked held(mutex_);
            answers_.ended[index(job)] = number;
            answers_.failed[index(job)] = failed;
            answers_.look = look;
        }
        const std::uint64_t one = 1;
        [[maybe_unused]] const ssize_t n = ::write(event_.get(), &one, sizeof one);
    }
}

int disk_thread::carry_out(disk_job job, const directory_text& path, std::string_view note,
                           folder_look& look) noexcept {
    switch (job) {
        case disk_job::open: open_folder(path, look); return look.failed;
        case disk_job::look: look_at(path, look); return look.failed;
        case disk_job::put_signal:
            // After a restart of the guard this may be the first job for the folder.
            if (!folder_.valid()) open_folder(path, look);
            return folder_.valid() ? put_standby_signal(folder_.get()) : ENOENT;
        case disk_job::put_spare: return folder_.valid() ? put_spare(folder_.get()) : ENOENT;
        case disk_job::put_note: return write_note(run_, note);
        case disk_job::count_: break;
    }
    return EINVAL;
}

void disk_thread::open_folder(const directory_text& path, folder_look& look) noexcept {
    look = {};
    platform::unique_fd fresh(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct stat s {};
    if (!fresh.valid() || ::fstat(fresh.get(), &s) != 0)
        look.failed = errno;
    else if (s.st_uid != ::geteuid())
        look.failed = EPERM;
    // If the same path cannot be opened any more, the folder was renamed or unmounted. It stays the
    // guarded one.
    if (look.failed == 0 || !(opened_ == path)) {
        folder_ = look.failed == 0 ? std::move(fresh) : platform::unique_fd();
        opened_ = path;
    }
    look_at(path, look);
}

void disk_thread::look_at(const directory_text& path, folder_look& look) const noexcept {
    if (!folder_.valid()) return;
    look.folder = folder_of(folder_.get());
    struct stat there {};
    // A path that leads nowhere, as between the two renames of a clone, is no replacement.
    look.replaced = ::stat(path.c_str(), &there) == 0 &&
                    !(folder_id{there.st_dev, there.st_ino} == look.folder);
    look.postmaster = read_postmaster_number(folder_.get());
    look.promote_there = ::faccessat(folder_.get(), "promote", F_OK, 0) == 0;
    look.signal_there = standby_signal_there(folder_.get());
}

}  // namespace repld::guard
