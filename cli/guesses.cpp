#include "guesses.hpp"

#include <algorithm>
#include <array>

namespace repld::cli {
namespace {

struct guess {
    std::string_view word;
    std::string_view hint;
};

constexpr std::string_view show_hint =
    R"(To see all nodes and their problems, run "replctl cluster show".)";

constexpr std::array guesses{
    guess{"status", show_hint},
    guess{"list", show_hint},
    guess{"topology", show_hint},
    guess{"switchover", R"(To change the primary, run "replctl standby switchover --to NAME".)"},
    guess{"failover",
          R"(To replace a running primary, run "replctl standby switchover --to NAME". )"
          R"(If the primary is lost and no standby has taken over, "replctl cluster )"
          R"(explain" says why, and what to run.)"},
    guess{"history", R"(To list the failovers and other events, run "replctl cluster event".)"},
    guess{"help", R"(Run "replctl --help".)"},
};

}  // namespace

std::optional<std::string> hint_for_guess(std::string_view word) {
    const auto found = std::ranges::find(guesses, word, &guess::word);
    return found == guesses.end() ? std::nullopt : std::optional(std::string(found->hint));
}

}  // namespace repld::cli
