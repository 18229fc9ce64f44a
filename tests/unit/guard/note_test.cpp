#include "guard/note.hpp"

#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "catch.hpp"
#include "guard/note_file.hpp"

using namespace repld;
using namespace repld::guard;
using namespace std::chrono_literals;

namespace {

fire_note example() {
    fire_note n;
    n.boot_id = std::string_view("9a4a3f7e-7a3c-4d3b-8a44-111111111111");
    n.deadline = boot_time(100s);
    n.begun = boot_time(100s + 200us);
    n.ended = boot_time(100s + 9ms);
    n.killed = 12;
    n.signal_there = true;
    n.daemon = {.pid = 42, .start_ticks = 1234};
    n.why = std::string_view("the lease expired while repld was not running");
    return n;
}

}  // namespace

TEST_CASE("a note comes back as it was written") {
    std::array<char, note_bytes_max> text{};
    CHECK(read_note(write_note(example(), text)) == example());
}

TEST_CASE("a note that is not whole is no note, and what is new in one is passed over") {
    std::array<char, note_bytes_max> text{};
    const std::string whole(write_note(example(), text));
    for (std::size_t size = 0; size < whole.size(); ++size)
        CHECK_FALSE(read_note(std::string_view(whole).substr(0, size)));
    CHECK(read_note("new thing\n" + whole) == example());
    CHECK_FALSE(read_note("killed many\n" + whole));
}

TEST_CASE("a note is reported once, and in one sentence") {
    const auto run =
        std::filesystem::temp_directory_path() / ("repld-note-" + std::to_string(::getpid()));
    std::filesystem::create_directory(run);
    const auto none = take_note(run);
    REQUIRE(none);
    CHECK_FALSE(*none);
    std::array<char, note_bytes_max> text{};
    std::ofstream(run / "guard.note") << write_note(example(), text);
    const auto one = take_note(run);
    REQUIRE(one);
    CHECK(*one == example());
    CHECK_FALSE(*take_note(run));
    std::ofstream(run / "guard.note") << "nonsense";
    CHECK(take_note(run).error().code == errc::corrupt);
    std::filesystem::remove_all(run);
    CHECK(describe(example(), boot_time(101s + 9ms)) ==
          "the guard fenced PostgreSQL 1000 ms ago: the lease expired while repld was not running; "
          "12 "
          "processes were killed, the last one 9 ms after the deadline");
    auto in_vain = example();
    in_vain.killed = 0;
    CHECK(describe(in_vain, boot_time(101s + 9ms)).ends_with("; no process was still running"));
}
