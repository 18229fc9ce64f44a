#include "server/archived_copy.hpp"

#include <fstream>

#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "postgres/archive/archive_fetch.hpp"

using namespace repld;

TEST_CASE("a file in the archive that ends too early is half of one") {
    const testing::temporary_directory root;
    const auto compared = [&](const std::string& own, const std::string& archived) {
        std::ofstream(root.path() / "own") << own;
        std::ofstream(root.path() / "archived") << archived;
        return compare_copies(root.path() / "own", root.path() / "archived").value();
    };
    const std::string block(64 * 1024, 'x');
    CHECK(compared(block + "abc", block + "abc") == archived_copy::same);
    CHECK(compared(block, block) == archived_copy::same);
    CHECK(compared(block + "abc", block) == archived_copy::half);
    CHECK(compared(block + "abc", block + "ab") == archived_copy::half);
    CHECK(compared("abc", "") == archived_copy::half);
    CHECK(compared(block + "abc", block + "abd") == archived_copy::other);
    CHECK(compared("abc", "xb") == archived_copy::other);
    CHECK(compared(block, block + "a") == archived_copy::other);
    CHECK_FALSE(compare_copies(root.path() / "own", root.path() / "missing"));
}

TEST_CASE("restore_command gets its words as recovery gives them") {
    CHECK(postgres::restore_command_for("cp /archive/%f \"%p\"", "00000002.history", "base/copy") ==
          "cp /archive/00000002.history \"base/copy\"");
    CHECK(postgres::restore_command_for("get %%f %r %x %", "a", "b") ==
          "get %f 000000010000000000000000 %x %");
}
