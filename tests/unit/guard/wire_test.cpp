#include "guard/wire.hpp"

#include <random>
#include <vector>

#include "catch.hpp"

using namespace repld;
using namespace repld::guard;
using namespace std::chrono_literals;

namespace {

std::vector<message> examples() {
    const std::string longest(directory_bytes_max, 'd');
    return {
        attach{.grace = 300ms, .postmaster = 4711, .data_directory = std::string_view("/data")},
        attach{.grace = 1ns, .data_directory = std::string_view(longest)},
        handover{.token = 0xfedcba9876543210,
                 .armed_until = boot_time(17s),
                 .paused = true,
                 .guard = 99,
                 .fires = 3},
        handover{},
        order{.number = 7, .armed_until = boot_time(-5ns), .token = 1, .sent_at = boot_time(1s)},
        order{.number = ~std::uint64_t{0}, .paused = true},
        done{.number = 12, .ok = true},
        done{.number = 13, .reason = std::string_view("the server is no standby and not gone")},
        refused{std::string_view("no")},
        fired{boot_time(12345678901ns)},
        leaving{},
        replace_request{},
        guard_state{.token = 5, .fires = 1, .jumped_at = boot_time(1s), .capped_to = boot_time(2s)},
        replace_confirmed{},
    };
}

}  // namespace

TEST_CASE("every message comes back as it went out") {
    for (const auto& m : examples()) {
        packet bytes;
        const auto used = encode(m, bytes);
        REQUIRE(used.size() < packet_bytes_max);
        const auto back = decode(used);
        REQUIRE(std::holds_alternative<message>(back));
        CHECK(std::get<message>(back) == m);
    }
}

TEST_CASE("a packet that is cut off, too long or of a stranger is refused") {
    for (const auto& m : examples()) {
        packet bytes;
        const auto used = encode(m, bytes);
        for (std::size_t size = 0; size < used.size(); ++size) {
            const auto cut = decode(used.first(size));
            REQUIRE(std::holds_alternative<flaw>(cut));
            CHECK(std::get<flaw>(cut) == (size < 8 ? flaw::not_ours : flaw::malformed));
        }
        std::vector<std::byte> longer(used.begin(), used.end());
        longer.push_back(std::byte{0});
        CHECK(std::get<flaw>(decode(longer)) == flaw::malformed);
        bytes[0] ^= std::byte{1};
        CHECK(std::get<flaw>(decode(used)) == flaw::not_ours);
    }
}

TEST_CASE("another version is told from nonsense, and its refusal is understood") {
    packet bytes;
    const auto used = encode(attach{.grace = 1s, .data_directory = std::string_view("/d")}, bytes);
    bytes[4] = std::byte{2};
    CHECK(std::get<flaw>(decode(used)) == flaw::other_version);
    const message no = refused{std::string_view("this guard speaks version 2")};
    const auto said = encode(no, bytes);
    bytes[4] = std::byte{2};
    CHECK(std::get<message>(decode(said)) == no);
}

TEST_CASE("flags are 0 or 1, and a path holds no zero byte") {
    packet bytes;
    const auto used = encode(order{.number = 1}, bytes);
    bytes[16] = std::byte{2};
    CHECK(std::get<flaw>(decode(used)) == flaw::malformed);
    const std::string path("/a\0b", 4);
    const auto odd = encode(attach{.grace = 1s, .data_directory = std::string_view(path)}, bytes);
    CHECK(std::get<flaw>(decode(odd)) == flaw::malformed);
}

TEST_CASE("random bytes never do harm") {
    std::mt19937 random(20240611);
    packet bytes;
    int understood = 0;
    for (int i = 0; i < 200000; ++i) {
        const auto& all = examples();
        const auto used = encode(all[random() % all.size()], bytes);
        std::vector<std::byte> mutated(used.begin(), used.end());
        for (unsigned flips = random() % 4; flips-- > 0;)
            mutated[random() % mutated.size()] = static_cast<std::byte>(random());
        mutated.resize(mutated.size() - (random() % 3 == 0 ? random() % mutated.size() : 0));
        const auto back = decode(mutated);
        const auto* m = std::get_if<message>(&back);
        if (m == nullptr) continue;
        ++understood;
        packet again;
        CHECK(decode(encode(*m, again)) == back);
        i += 19;  // the examples are made anew each time, which costs more than decoding
    }
    CHECK(understood > 0);
}
