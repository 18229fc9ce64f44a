#include "runtime/fence_command.hpp"

#include "catch.hpp"

using namespace repld;

namespace {

fence_command_done fence_with(const std::string& command, const std::string& name) {
    asio::io_context loop;
    logging::logger log({});
    std::optional<fence_command_done> answer;
    fence_by_command(loop.get_executor(), log, {command, {7, 3}, name},
                     [&answer](fence_command_done d) { answer = std::move(d); });
    loop.run();
    REQUIRE(answer);
    CHECK(answer->closed == ballot{7, 3});
    return *answer;
}

}  // namespace

TEST_CASE("R33 a fence_command is told the node to fence, and only exit code 0 is a success") {
    CHECK(fence_with("test '%n %i %%' = \"db-3 3 $(printf '\\45')\"", "db-3").ok);
    const auto refused = fence_with("echo no such host; exit 1", "db-3");
    CHECK_FALSE(refused.ok);
    CHECK(refused.text.find("no such host") != std::string::npos);
    CHECK_FALSE(fence_with("kill -9 $$", "db-3").ok);
}

TEST_CASE("a fence_command does not run for a node without a plain name") {
    CHECK_FALSE(fence_with("true %n", "").ok);
    CHECK_FALSE(fence_with("true %n", "x; true").ok);
}
