#include "process/proc_table.hpp"

#include <sched.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>

#include "catch.hpp"
#include "process/child.hpp"
#include "temporary_directory.hpp"

using namespace repld;
using namespace repld::process;

namespace {

bool contains(const std::vector<process_info>& list, pid_t pid) {
    return std::any_of(list.begin(), list.end(), [&](const auto& p) { return p.pid == pid; });
}

result<child> start(const std::filesystem::path& cwd, std::vector<std::string> argv) {
    child::parts parts;
    parts.argv = std::move(argv);
    parts.working_dir = cwd;
    return child::spawn(parts);
}

}  // namespace

TEST_CASE("a process held by a signal or a debugger is told from one that waits") {
    for (const auto& [state, held] :
         {std::pair("T", true), {"t", true}, {"S", false}, {"R", false}}) {
        const auto p = parse_stat("12 (postgres) " + std::string(state) +
                                  " 3 12 4 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 777 1 2");
        REQUIRE(p);
        CHECK(p->state == process_state::alive);
        CHECK(p->held == held);
    }
}

TEST_CASE("a process is killed once it ends by a signal, not when it ends by itself") {
    // The flags of one that runs, ends by itself, dumps its core, and is taken apart after SIGKILL.
    for (const auto& [flags, killed] :
         {std::pair("4194560", false), {"4194564", false}, {"4196096", false}, {"4195596", true}}) {
        const auto p = parse_stat("12 (postgres) R 3 12 4 0 -1 " + std::string(flags) +
                                  " 1 2 3 4 5 6 7 8 20 0 1 0 777 1 2");
        REQUIRE(p);
        CHECK(p->killed == killed);
    }
}

TEST_CASE("the children of a parent with one thread are found while some of them end") {
    const testing::temporary_directory dir;
    auto parent = start(dir.path(), {"sh", "-c",
                                     "for i in $(seq 150); do sleep 0.$((300 + i * 2)) & "
                                     "tail -f /dev/null & done; wait"});
    REQUIRE(parent);
    const auto staying = [&] {
        const auto children = children_of(parent->pid());
        REQUIRE(children);
        return std::count_if(children->begin(), children->end(),
                             [](const auto& p) { return p.comm == "tail"; });
    };
    const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(30);
    while (staying() < 150 && std::chrono::steady_clock::now() < end) ::sched_yield();
    std::ptrdiff_t fewest = 150;
    while (children_of(parent->pid())->size() > 150 && std::chrono::steady_clock::now() < end)
        fewest = std::min(fewest, staying());
    fewest = std::min(fewest, staying());
    parent->kill_group(SIGKILL);
    CHECK(fewest == 150);
}

TEST_CASE("a stat line with a hostile program name is understood") {
    const auto p = parse_stat(
        "4711 (a) S 1 (b) Z 17 4711 4711 0 -1 4194560 0 0 0 0 0 0 0 0 20 0 1 0 987654 0 0\n");
    REQUIRE(p);
    CHECK(p->pid == 4711);
    CHECK(p->comm == "a) S 1 (b");
    CHECK(p->state == process_state::zombie);
    CHECK(p->parent == 17);
    CHECK(p->start_ticks == 987654);
}

TEST_CASE("damaged stat lines are refused") {
    constexpr const char* no_number = "x (a) S 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0";
    for (const char* text :
         {"", "1", "1 (a", "1 (a)", "1 (a) S", no_number, ") (", "(a) S 1", "1 (a) S one 2 3"}) {
        CHECK_FALSE(parse_stat(text));
    }
}

TEST_CASE(
    "a child is found by parent and by folder until it is dead, and a zombie counts as dead") {
    const testing::temporary_directory dir;
    auto sleeper = start(dir.path(), {"sleep", "60"});
    REQUIRE(sleeper);
    const pid_t pid = sleeper->pid();
    CHECK(is_alive(pid));
    CHECK(contains(*children_of(::getpid()), pid));
    CHECK(contains(*processes_with_cwd(dir.path()), pid));
    CHECK_FALSE(contains(*processes_with_cwd(dir.path().parent_path()), pid));
    CHECK(has_cwd(pid, dir.path()) == true);
    CHECK(has_cwd(pid, "/") == false);
    // The kernel shows the new program's arguments a moment after the exec.
    for (int looks = 0; looks < 100000 && command_line(pid).empty(); ++looks) ::sched_yield();
    CHECK(command_line(pid) == std::vector<std::string>{"sleep", "60"});
    CHECK(executable(pid).is_absolute());
    CHECK(start_ticks(pid) == look_up(pid)->start_ticks);

    sleeper->kill_group(SIGKILL);
    siginfo_t info{};
    REQUIRE(::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT) == 0);
    CHECK(state_of(pid) == process_state::zombie);
    CHECK_FALSE(is_alive(pid));
    CHECK_FALSE(contains(*processes_with_cwd(dir.path()), pid));
    REQUIRE(sleeper->reap());
    CHECK(state_of(pid) == process_state::absent);
    CHECK_FALSE(processes_with_cwd(dir.path() / "none"));
}
