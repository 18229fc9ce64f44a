#include "api/diagnostic.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

namespace repld::api {

invocation invocation::of(std::string_view words, std::string node) {
    invocation made{.node = std::move(node)};
    for (int count = 0; !words.empty(); ++count) {
        const std::string_view word = words.substr(0, words.find(' '));
        words.remove_prefix(std::min(word.size() + 1, words.size()));
        if (count < 2)
            made.command += fmt::format("{}{}", count == 0 ? "" : " ", word);
        else
            made.options.emplace_back(word);
    }
    return made;
}

std::string invocation::quoted() const {
    return fmt::format(R"("replctl {}{}{}"{})", command, options.empty() ? "" : " ",
                       fmt::join(options, " "), node.empty() ? "" : " on \"" + node + '"');
}

action propose(std::string_view words, std::string purpose, std::string node) {
    return {.run = invocation::of(words, std::move(node)), .purpose = std::move(purpose)};
}

diagnostic diagnose(severity_level severity, std::optional<std::string> node, cause_id check,
                    std::string text, std::string hint) {
    return {.text = std::move(text),
            .hint = std::move(hint),
            .check = check,
            .severity = severity,
            .node = std::move(node)};
}

diagnostic diagnose(std::optional<std::string> node, cause_id check, std::string text,
                    std::string hint) {
    return diagnose(traits_of(check).severity, std::move(node), check, std::move(text),
                    std::move(hint));
}

}  // namespace repld::api
