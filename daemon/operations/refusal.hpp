// Turns the findings of an operation's checks, and errors, into text for the operator.
#pragma once

#include <spdlog/fmt/fmt.h>

#include <optional>
#include <string>
#include <vector>

#include "api/checks.hpp"

namespace repld {

// "message: detail", for an `error` or an api::refusal.
template <class Error>
[[nodiscard]] std::string one_line(const Error& why) {
    return why.detail.empty() ? why.message : fmt::format("{}: {}", why.message, why.detail);
}

// One line of detail for each finding that prevents the operation. Nothing: none does.
[[nodiscard]] inline std::optional<api::refusal> refusal_by(
    const std::vector<api::finding>& findings, bool force, std::string headline = {}) {
    using verdict = api::finding::verdict;
    api::refusal why{std::move(headline)};
    for (const api::finding& f : findings) {
        if (f.is != verdict::refused && (f.is != verdict::blocked || force)) continue;
        why.detail +=
            fmt::format("{}{}: {}", why.detail.empty() ? "" : "\n", f.check.name(), f.text);
        if (why.hint.empty()) why.hint = f.hint;
    }
    return why.detail.empty() ? std::nullopt : std::optional(why);
}

}  // namespace repld
