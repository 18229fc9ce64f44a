// Preloaded into the programs of a lab. It delays the reads of PostgreSQL's startup process and the
// writes of its checkpointer by as many microseconds as the file slow.read or slow.write beside the
// data directory has bytes. The size, so that asking adds nothing to the I/O counters of a process.
// While slow.sync exists there, no process of PostgreSQL completes an fdatasync().
// slow.fsync in a host's directory delays every fsync() and fdatasync() on that host.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static void delay(const char *file, const char *title) {
    const int saved = errno;
    struct stat found;
    if (strstr(program_invocation_name, title) != NULL && stat(file, &found) == 0) {
        struct timespec left = {found.st_size / 1000000, found.st_size % 1000000 * 1000};
        while (nanosleep(&left, &left) != 0 && errno == EINTR) {
        }
    }
    errno = saved;
}

ssize_t pread(int fd, void *buffer, size_t count, off_t offset) {
    static __typeof__(pread) *next;
    if (next == NULL) next = dlsym(RTLD_NEXT, "pread");
    delay("../slow.read", "postgres: startup");
    return next(fd, buffer, count, offset);
}

ssize_t pwrite(int fd, const void *buffer, size_t count, off_t offset) {
    static __typeof__(pwrite) *next;
    if (next == NULL) next = dlsym(RTLD_NEXT, "pwrite");
    delay("../slow.write", "postgres: checkpointer");
    return next(fd, buffer, count, offset);
}

static void delay_sync(void) {
    char file[PATH_MAX];
    const char *home = getenv("HOME");
    snprintf(file, sizeof file, "%s/slow.fsync", home != NULL ? home : "..");
    delay(file, "");
}

int fsync(int fd) {
    static __typeof__(fsync) *next;
    if (next == NULL) next = dlsym(RTLD_NEXT, "fsync");
    delay_sync();
    return next(fd);
}

int fdatasync(int fd) {
    static __typeof__(fdatasync) *next;
    if (next == NULL) next = dlsym(RTLD_NEXT, "fdatasync");
    delay_sync();
    while (strstr(program_invocation_name, "postgres: ") && access("../slow.sync", F_OK) == 0)
        delay("../slow.sync", "postgres: ");
    return next(fd);
}
