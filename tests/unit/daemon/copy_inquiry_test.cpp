#include "server/archived_copy.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

const std::string refused_name = "000000070000000000000011";

// Looks every 10 s, as the daemon does, and fetches where it is due.
struct looks_at_archive {
    copy_inquiry inquiry{};
    boot_time now{1h};
    unsigned fetches = 0;
    unsigned news = 0;
    bool certain = false;
    void look(archived_copy there, duration time) {
        for (const boot_time end = now + time; now < end; now += 10s) {
            if (!inquiry.due(refused_name, now)) continue;
            ++fetches;
            const auto verdict = inquiry.found(refused_name, there, now);
            news += verdict.news ? 1 : 0;
            certain = verdict.certain;
        }
    }
};

}  // namespace

TEST_CASE("an archive that is down is asked less and less, and people are told once") {
    looks_at_archive archive;
    archive.look(archived_copy::unknown, 2min);
    CHECK(archive.news == 0);
    archive.look(archived_copy::unknown, 2min);
    CHECK(archive.news == 1);
    archive.look(archived_copy::unknown, 24h);
    CHECK(archive.news == 1);
    CHECK(archive.fetches > 24 * 60 / 5);  // it is never given up
    CHECK(archive.fetches < 24 * 60 / 5 + 12);
    CHECK(archive.inquiry.due("000000070000000000000012", archive.now));
}

TEST_CASE("half of a file is told at the second look") {
    looks_at_archive archive;
    archive.look(archived_copy::half, 10s);
    CHECK_FALSE(archive.certain);
    SECTION("it stays so") {
        archive.look(archived_copy::half, 10s);
        CHECK(archive.news == 1);
    }
    SECTION("the archiver was writing it") {
        archive.look(archived_copy::same, 20s);
        CHECK_FALSE(archive.certain);
        archive.look(archived_copy::same, 10s);
        CHECK(archive.certain);
    }
}

TEST_CASE("a refusal is told with what helps") {
    const auto half = refusal_text(refused_name, archived_copy::half, true);
    CHECK(half.find(refused_name + "\" is truncated") != std::string::npos);
    CHECK(half.find("Remove it from the archive") != std::string::npos);
    const auto same = refusal_text(refused_name, archived_copy::same, true);
    CHECK(same.find("the archive has an identical file") != std::string::npos);
    CHECK(same.find("remove \"" + refused_name + "\" from the archive") != std::string::npos);
    const auto unknown = refusal_text(refused_name, archived_copy::unknown, false);
    CHECK(unknown.find("restore_command is not set") != std::string::npos);
    CHECK(unknown.find("If it has one, remove it") != std::string::npos);
}
