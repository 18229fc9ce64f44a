// What `cluster show`, `cluster explain`, `doctor`, `node check`, the metrics and the status page
// report: a cause, the node that it concerns, a severity, a text, and perhaps an action.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/cause.hpp"
#include "api/fields.hpp"
#include "core/error.hpp"

namespace repld::api {

// A replctl command line.
struct invocation {
    std::string command{};  // "standby switchover"
    std::vector<std::string> options{};
    std::string node{};  // where to run it; empty: on any member
    bool operator==(const invocation&) const = default;

    // `words`: a command of two words, and its options, separated by spaces.
    [[nodiscard]] static invocation of(std::string_view words, std::string node = {});
    // "replctl standby clone --force" on "n2"
    [[nodiscard]] std::string quoted() const;
    void fields(auto& field) {
        API_FIELDS(command, options);
        API_FIELDS_IF_SET(node);
    }
};

// What to do about a finding. daemon/policy checks it against the command's preconditions.
struct action {
    invocation run{};
    std::string waits_for{};            // why it would be refused now; empty: it would not
    std::optional<invocation> first{};  // removes that obstacle
    // Set until the action has been checked, and its sentence added to the hint. It begins that
    // sentence, as in "To apply it", and may be empty.
    std::optional<std::string> purpose{};
    bool operator==(const action&) const = default;

    void fields(auto& field) {
        run.fields(field);
        API_FIELDS_IF_SET(waits_for, first, purpose);
    }
};

// An action that is still to be checked.
[[nodiscard]] action propose(std::string_view words, std::string purpose = {},
                             std::string node = {});

struct diagnostic {
    std::string text{};
    std::string hint{};                    // whole sentences; empty: no remedy is known
    reported_cause check{};                // from a host, none stands for "configuration"
    error_kind cause = error_kind::other;  // of the error behind it; not sent
    severity_level severity = severity_level::critical;
    std::optional<api::action> action{};
    std::optional<std::string> node{};  // nothing: the whole cluster, or the node that sends it
    // Sentences. Figures that keep changing belong here, because `text` is a label of a metric.
    std::string detail{};
    // For finding root causes; not sent.
    std::string peer{};     // the other node that it concerns
    bool intended = false;  // an operator has asked for it, so it also explains graver findings
    // The node whose own problem this one follows from. People are shown it as a part of that.
    std::string caused_by{};
    bool operator==(const diagnostic&) const = default;

    [[nodiscard]] bool is_problem() const { return severity >= severity_level::unknown; }
    void fields(auto& field) {
        API_FIELDS_IF_SET(check);
        if (!check.empty()) field("node", node);
        API_FIELDS(text, hint, severity);
        API_FIELDS_IF_SET(detail, action, caused_by);
        bool advisory = !is_problem();  // only written
        API_FIELDS_IF_SET(advisory);
    }
};

// The shorthand for a finding that names its node.
[[nodiscard]] diagnostic diagnose(severity_level severity, std::optional<std::string> node,
                                  cause_id check, std::string text, std::string hint = {});
// With the severity that the table of causes gives it.
[[nodiscard]] diagnostic diagnose(std::optional<std::string> node, cause_id check, std::string text,
                                  std::string hint = {});

}  // namespace repld::api

namespace repld {
using api::diagnostic;
}  // namespace repld
