/* Preloaded into repld, it writes down the messages among daemons where TLS does not hide them yet, and those of daemon
 * and guard. One file per process in $REPLD_TAP, a line per call: "out CONNECTION HEX", "in CONNECTION HEX",
 * "end CONNECTION", "guard (nil) HEX".
 * Many stored files exist only for a moment. repld renames each into place, which gives a line
 * "file (nil) HEX" of its path, a zero byte and its content; for a link, of PATH.link and its target. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void note(const char *kind, const void *where, const unsigned char *bytes, int count) {
    static int file = -2;
    const char *folder = getenv("REPLD_TAP");
    if (folder == NULL || count < 0) return;
    if (file == -2) {
        char path[512];
        snprintf(path, sizeof path, "%s/%d", folder, (int)getpid());
        file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    }
    char *line = malloc(2 * (size_t)count + 64);
    if (line == NULL) return;
    int length = sprintf(line, "%s %p ", kind, where);
    for (int i = 0; i < count; ++i) length += sprintf(line + length, "%02x", bytes[i]);
    line[length++] = '\n';
    if (write(file, line, (size_t)length) != length) file = -1;
    free(line);
}

#define NEXT(name, type) ((type)dlsym(RTLD_NEXT, name))

int SSL_write(void *ssl, const void *bytes, int count) {
    const int done = NEXT("SSL_write", int (*)(void *, const void *, int))(ssl, bytes, count);
    if (done > 0) note("out", ssl, bytes, done);
    return done;
}

int SSL_read(void *ssl, void *bytes, int count) {
    const int done = NEXT("SSL_read", int (*)(void *, void *, int))(ssl, bytes, count);
    if (done > 0) note("in", ssl, bytes, done);
    return done;
}

void SSL_free(void *ssl) {
    note("end", ssl, NULL, 0);
    NEXT("SSL_free", void (*)(void *))(ssl);
}

static void note_file(const char *from, const char *to) {
    enum { size_max = 256 * 1024 };
    char *bytes = malloc(strlen(to) + sizeof ".link" + size_max);
    if (bytes == NULL) return;
    const int file = open(from, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    const int head = sprintf(bytes, file < 0 ? "%s.link" : "%s", to) + 1;
    const ssize_t size = file < 0 ? readlink(from, bytes + head, size_max) : read(file, bytes + head, size_max);
    if (size >= 0 && size < size_max) note("file", NULL, (unsigned char *)bytes, head + (int)size);
    if (file >= 0) close(file);
    free(bytes);
}

int rename(const char *from, const char *to) {
    if (strcmp(program_invocation_short_name, "repld") == 0) note_file(from, to);
    return NEXT("rename", int (*)(const char *, const char *))(from, to);
}

static void note_packet(int socket, const void *bytes, ssize_t count) {
    int type = 0;
    socklen_t size = sizeof type;
    if (count > 0 && getsockopt(socket, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_SEQPACKET)
        note("guard", NULL, bytes, (int)count);
}

ssize_t send(int socket, const void *bytes, size_t count, int flags) {
    const ssize_t done = NEXT("send", ssize_t(*)(int, const void *, size_t, int))(socket, bytes, count, flags);
    note_packet(socket, bytes, done);
    return done;
}

ssize_t recv(int socket, void *bytes, size_t count, int flags) {
    const ssize_t done = NEXT("recv", ssize_t(*)(int, void *, size_t, int))(socket, bytes, count, flags);
    note_packet(socket, bytes, done);
    return done;
}
