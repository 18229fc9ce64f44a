// The checks that run before a switchover or an upgrade.
#pragma once

#include "api/command.hpp"
#include "api/diagnostic.hpp"

namespace repld::api {

struct finding {
    enum class verdict {
        good,
        warning,  // the operation proceeds
        blocked,  // refused, unless --force is given
        refused   // refused in any case
    };
    reported_cause check;
    verdict is = verdict::good;
    std::string text;
    std::string hint{};
    // For advice; not sent.
    std::optional<invocation> first{};  // the command that makes this check pass
    std::string waived_by{};            // an option, other than --force, that accepts it

    void fields(auto& field) {
        API_FIELDS(check, hint);
        field("verdict", is);
        field("finding", text);
    }
};

constexpr auto wire_names(finding::verdict) {
    return std::array{"ok", "warning", "blocked", "refused"};
}
constexpr auto wire_fallback(finding::verdict) {
    return finding::verdict::blocked;
}

// The member "refused" of a response, which still lists the checks.
struct refusal {
    std::string message;
    std::string detail{};
    std::string hint{};

    void fields(auto& field) { API_FIELDS(message, detail, hint); }
};

}  // namespace repld::api
