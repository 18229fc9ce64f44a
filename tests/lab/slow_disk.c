// Preloaded into the programs of a lab. It delays the reads of PostgreSQL's startup process and the
// writes of its checkpointer by as many microseconds as the file slow.read or slow.write beside the
// data directory has bytes. The size, so that asking adds nothing to the I/O counters of a process.
// While slow.sync exists there, no process of PostgreSQL completes an fdatasync().
// While slow.control exists there, none completes the fsync() of pg_control.
// slow.fsync in a host's directory delays every fsync() and fdatasync() on that host.
// It avoids dlsym() and stat(), whose symbol versions the C library of PostgreSQL 13 lacks.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void delay(const char* file, const char* title) {
    const int saved = errno;
    struct stat found;
    if (strstr(program_invocation_name, title) != NULL &&
        syscall(SYS_newfstatat, AT_FDCWD, file, &found, 0) == 0) {
        struct timespec left = {found.st_size / 1000000, found.st_size % 1000000 * 1000};
        while (nanosleep(&left, &left) != 0 && errno == EINTR) {
        }
    }
    errno = saved;
}

ssize_t pread(int fd, void* buffer, size_t count, off_t offset) {
    delay("../slow.read", "postgres: startup");
    return syscall(SYS_pread64, fd, buffer, count, offset);
}

ssize_t pwrite(int fd, const void* buffer, size_t count, off_t offset) {
    delay("../slow.write", "postgres: checkpointer");
    return syscall(SYS_pwrite64, fd, buffer, count, offset);
}

static int delay_in_thread(void* file) {
    delay(file, "");
    return 0;
}

// A process that waits for a disk is in state D. In state S, recovery would seem to wait for WAL.
static void delay_uninterruptibly(char* file) {
    static _Alignas(16) char stack[65536];
    const int thread = CLONE_VM | CLONE_SIGHAND | CLONE_THREAD | CLONE_FS | CLONE_FILES;
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    clone(delay_in_thread, stack + sizeof stack, thread | CLONE_VFORK, file);
    sigprocmask(SIG_SETMASK, &before, NULL);
}

static void delay_sync(void) {
    char file[PATH_MAX];
    const char* home = getenv("HOME");
    snprintf(file, sizeof file, "%s/slow.fsync", home != NULL ? home : "..");
    if (strstr(program_invocation_name, "postgres: startup") != NULL)
        delay_uninterruptibly(file);
    else
        delay(file, "");
}

static int is_control_file(int fd) {
    char link[64], file[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, file, sizeof file - 1) > 0 && strstr(file, "/pg_control") != NULL;
}

int fsync(int fd) {
    delay_sync();
    while (is_control_file(fd) && access("../slow.control", F_OK) == 0)
        delay("../slow.control", "");
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    delay_sync();
    while (strstr(program_invocation_name, "postgres: ") && access("../slow.sync", F_OK) == 0)
        delay("../slow.sync", "postgres: ");
    return (int)syscall(SYS_fdatasync, fd);
}
