#include "processes.hpp"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <fstream>
#include <string>

#include "catch.hpp"
#include "kill_pass.hpp"
#include "take_over.hpp"

using namespace repld::guard;

namespace {

// A child that waits in a folder until it is killed; reaped at the end.
struct waiting_child {
    explicit waiting_child(const char* folder, bool own_session = false) {
        std::array<int, 2> up{};
        if (::pipe(up.data()) != 0) return;
        pid = ::fork();
        if (pid == 0) {
            if (own_session) ::setsid();
            const bool stands = ::chdir(folder) == 0;
            if (::write(up[1], stands ? "y" : "n", 1) != 1) ::_exit(1);
            for (;;) ::pause();
        }
        char answer = 0;
        there = ::read(up[0], &answer, 1) == 1 && answer == 'y';
        ::close(up[0]);
        ::close(up[1]);
    }
    waiting_child(const waiting_child&) = delete;
    waiting_child& operator=(const waiting_child&) = delete;
    ~waiting_child() {
        ::kill(pid, SIGKILL);
        ::waitpid(pid, nullptr, 0);
    }
    [[nodiscard]] process_name name() const {
        process_line line;
        return read_process(pid, line) ? line.name() : process_name{};
    }
    pid_t pid = 0;
    bool there = false;
};

struct folder {
    folder() {
        std::string name = "/tmp/repld-guard-XXXXXX";
        path = ::mkdtemp(name.data());
        const int fd = ::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
        id = folder_of(fd);
        ::close(fd);
    }
    ~folder() { ::rmdir(path.c_str()); }
    folder(const folder&) = delete;
    folder& operator=(const folder&) = delete;
    std::string path;
    folder_id id;
};

}  // namespace

TEST_CASE("a line of /proc is read whatever the program calls itself") {
    process_line line;
    REQUIRE(
        parse_stat("12 (a) b (c) S 3 12 4 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 777 1 2", line));
    CHECK(line.pid == 12);
    CHECK(line.parent == 3);
    CHECK(line.group == 12);
    CHECK(line.session == 4);
    CHECK(line.start_ticks == 777);
    CHECK_FALSE(line.dead);
    REQUIRE(parse_stat("12 (x) Z 3 12 4 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 777 1 2", line));
    CHECK(line.dead);
    for (const char* bad : {"", "12", "12 (a", "12 (a) S", "x (a) S 3 12 4 0 -1 4194560 1 2 3 4"})
        CHECK_FALSE(parse_stat(bad, line));
}

TEST_CASE("processes are found where they stand, by parent, and by their environment") {
    REQUIRE(open_process_table());
    const folder place;
    REQUIRE(place.id.inode != 0);
    const waiting_child child(place.path.c_str());
    REQUIRE(child.there);
    CHECK(stands_in(child.pid, place.id));
    CHECK_FALSE(stands_in(::getpid(), place.id));
    CHECK_FALSE(stands_in(child.pid, folder_id{}));
    CHECK(descends_from(child.pid, ::getpid()));
    CHECK(descends_from(child.pid, child.pid));
    CHECK_FALSE(descends_from(::getpid(), child.pid));
    std::array<pid_t, 64> children{};
    const auto count = listed_children(::getpid(), children);
    CHECK(std::count(children.begin(), children.begin() + static_cast<std::ptrdiff_t>(count),
                     child.pid) == 1);
    bool seen = false;
    CHECK(for_each_process([&](pid_t pid) { seen = seen || pid == child.pid; }));
    CHECK(seen);
    const std::string path = std::string("PATH=") + ::getenv("PATH");
    CHECK(has_environment(::getpid(), path));
    CHECK_FALSE(has_environment(::getpid(), path.substr(0, path.size() - 1)));
    CHECK_FALSE(has_environment(::getpid(), path.substr(1)));
}

TEST_CASE("a signal never reaches another process under the same number") {
    REQUIRE(open_process_table());
    const waiting_child child("/");
    const auto name = child.name();
    REQUIRE(lives(name));
    CHECK_FALSE(signal_process({name.pid, name.start_ticks + 1}, SIGKILL));
    CHECK(lives(name));
    CHECK(signal_process(name, SIGKILL));
}

TEST_CASE("a kill reaches who stands in the folder and who was noted, and nobody else") {
    REQUIRE(open_process_table());
    const folder place;
    noted_processes noted;
    const waiting_child postmaster(place.path.c_str()), bystander("/");
    CHECK(look_at_server(place.id, noted) == server_life::gone);  // no program of a server
    noted.note_all(0, place.id);
    CHECK(noted.size() == 1);
    CHECK(look_at_server(place.id, noted) == server_life::other);
    CHECK(kill_pass(place.id, noted) == 1);
    ::waitpid(postmaster.pid, nullptr, 0);
    CHECK(kill_pass(place.id, noted) == 0);
    CHECK(look_at_server(place.id, noted) == server_life::gone);
    CHECK(lives(bystander.name()));
}

TEST_CASE("a server is gone while the kernel still frees the memory of its last process") {
    REQUIRE(open_process_table());
    const pid_t backend = ::fork();
    REQUIRE(backend >= 0);
    if (backend == 0) {
        static_cast<void>(::mmap(nullptr, std::size_t{256} << 20, PROT_READ | PROT_WRITE,
                                 MAP_SHARED | MAP_ANONYMOUS | MAP_POPULATE, -1, 0));
        ::_exit(::raise(SIGSTOP));
    }
    ::waitpid(backend, nullptr, WUNTRACED);
    noted_processes noted;
    noted.note_listed(backend);
    CHECK(look_at_server({}, noted) == server_life::other);
    ::kill(backend, SIGKILL);
    const std::string title = "/proc/" + std::to_string(backend) + "/cmdline";
    while (std::ifstream(title).get() != EOF) ::usleep(100);
    CHECK(look_at_server({}, noted) == server_life::gone);
    ::waitpid(backend, nullptr, 0);
}

TEST_CASE("a command whose archiver the daemon has already killed is spared") {
    const bool still_exiting = GENERATE(false, true);
    REQUIRE(open_process_table());
    const folder place;
    REQUIRE(::prctl(PR_SET_CHILD_SUBREAPER, 1) == 0);
    std::array<int, 2> up{};
    REQUIRE(::pipe(up.data()) == 0);
    const pid_t archiver = ::fork();
    if (archiver == 0) {
        ::setsid();
        const waiting_child child(place.path.c_str());
        // A process loses its title when it frees its memory, before it becomes a zombie.
        program_invocation_name[0] = '\0';
        if (::write(up[1], &child.pid, sizeof child.pid) > 0 && still_exiting) ::pause();
        ::_exit(0);
    }
    pid_t command = 0;
    REQUIRE(::read(up[0], &command, sizeof command) > 0);
    if (!still_exiting) ::waitpid(archiver, nullptr, 0);
    const waiting_child backend(place.path.c_str(), true);
    noted_processes noted;
    noted.note_all(0, place.id);
    CHECK(noted.size() == 1);
    CHECK(noted.knows(backend.name()));
    CHECK(kill_pass(place.id, noted) == 1);
    if (still_exiting && ::kill(archiver, SIGKILL) == 0) ::waitpid(archiver, nullptr, 0);
    ::kill(command, SIGUSR1);
    int status = 0;
    ::waitpid(command, &status, 0);
    CHECK_FALSE((WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL));
    ::prctl(PR_SET_CHILD_SUBREAPER, 0);
    ::close(up[0]);
    ::close(up[1]);
}

TEST_CASE("children are noted again and again without being noted twice") {
    REQUIRE(open_process_table());
    noted_processes noted;
    const waiting_child first("/");
    noted.note_listed(::getpid());
    CHECK(noted.size() == 2);  // this process too, as the postmaster would be
    {
        const waiting_child second("/");
        noted.note_listed(::getpid());
        noted.note_listed(::getpid());
        CHECK(noted.size() == 3);
        CHECK(noted.knows(second.name()));
    }
    noted.note_listed(::getpid());
    CHECK(noted.size() == 2);
    CHECK(noted.knows(first.name()));
}
