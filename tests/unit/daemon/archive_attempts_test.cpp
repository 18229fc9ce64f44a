#include "features/archive/archive_round.hpp"

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"

using namespace repld;

TEST_CASE("a file at which archive_command was cut off is kept until the archive takes it") {
    const testing::temporary_directory root;
    const std::string name = "000000010000000000000003";
    const auto file = root.path() / name;
    std::ofstream(file) << "whole";
    CHECK_FALSE(archive_attempts(root.path()).begin(file).value());
    // The daemon has ended meanwhile.
    const archive_attempts later(root.path());
    CHECK(later.was_cut_off(name));
    CHECK(later.begin(file).value());
    const auto kept = later.keep(file).value();
    CHECK(kept == root.path() / "unarchived" / name);
    std::ofstream(file) << "recycled";
    CHECK(later.keep(file).value() == kept);
    CHECK(std::filesystem::file_size(kept) == 5);

    CHECK(later.forget(name));
    CHECK_FALSE(later.was_cut_off(name));
    CHECK_FALSE(std::filesystem::exists(kept));
    CHECK(later.forget(name));
}
