#include "core/node/objection.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld {

namespace {

// More than a command may take.
constexpr duration answer_limit = std::chrono::seconds(15);
constexpr duration yes_counts = std::chrono::seconds(30);
constexpr duration no_counts = std::chrono::seconds(5);

}  // namespace

void objection::ask() {
    if (!config_.has_promotion_hook || deadline_ || out_.now() < counts_until_) return;
    deadline_ = out_.now() + answer_limit;
    out_.put(judge_promotion{++question_});
}

void objection::hear(const promotion_judged& e) {
    if (!deadline_ || e.question != question_) return;
    deadline_.reset();
    const bool refused = e.verdict == promotion_verdict::refused;
    counts_until_ = out_.now() + (refused ? no_counts : yes_counts);
    if (refused && !refusal_)
        out_.say(
            severity::warning, "promotion_refused",
            fmt::format("hooks.before_promotion refused the promotion of this node: {}", e.text));
    if (refused)
        refusal_ = fmt::format("hooks.before_promotion refused: {}", e.text);
    else
        refusal_.reset();
}

void objection::forget() {
    deadline_.reset();
    counts_until_ = {};
    refusal_.reset();
}

void objection::time_passes() {
    if (deadline_ && out_.now() >= *deadline_)
        hear({question_, promotion_verdict::silent, "timed out"});
}

}  // namespace repld
