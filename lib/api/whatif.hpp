// `cluster whatif`. The JSON form is documented output of replctl.
#pragma once

#include "api/codec.hpp"
#include "api/command.hpp"
#include "core/forecast.hpp"

namespace repld {

constexpr auto wire_names(loss_verdict) {
    return std::array{"not_needed", "automatic", "manual", "blocked", "unknown"};
}
constexpr auto wire_names(loss_obstacle) {
    return std::array{
        "none",         "no_standby",       "paused",     "no_majority", "synchronous_set",
        "no_candidate", "too_few_standbys", "no_primary", "stale_state", "missing_link",
        "catch_up",     "slow_link"};
}
constexpr auto wire_names(commit_loss) {
    return std::array{"none", "possible", "everything", "unknown"};
}

}  // namespace repld

namespace repld::api {

enum class whatif_scope { host, location, combination };
constexpr auto wire_names(whatif_scope) {
    return std::array{"host", "location", "combination"};
}

struct whatif_row {
    whatif_scope scope = whatif_scope::host;
    std::string name{};
    std::vector<std::string> lost{};
    loss_verdict verdict = loss_verdict::unknown;
    loss_obstacle obstacle = loss_obstacle::none;
    std::optional<std::string> successor{};
    std::vector<std::string> alternatives{};
    std::optional<double> downtime_seconds{};
    commit_loss data_loss = commit_loss::unknown;
    std::optional<std::uint64_t> lag_bytes{};
    std::optional<std::string> command{};  // that an operator would have to run on `successor`
    std::string summary{};                 // the verdict in a few words
    // Sentences, except for `stops_working`, which holds clauses.
    std::vector<std::string> details{};
    std::vector<std::string> stops_working{};
    std::vector<std::string> remedies{};

    // Writes continue or resume without an operator.
    [[nodiscard]] bool is_survived() const {
        return verdict == loss_verdict::not_needed || verdict == loss_verdict::automatic;
    }
    void fields(auto& field) {
        API_FIELDS(scope, name, lost, verdict, obstacle, successor, alternatives, downtime_seconds,
                   data_loss, lag_bytes, command, summary, details, stops_working, remedies);
    }
};

struct whatif_response {
    std::string cluster;
    std::string source{};  // the node that answers
    std::optional<std::string> primary{};
    std::vector<std::string> unreachable{};  // already counted as lost in every row
    std::vector<std::string> notes{};
    std::vector<whatif_row> rows{};

    void fields(auto& field) { API_FIELDS(cluster, source, primary, unreachable, notes, rows); }
};

// Without arguments: a row for each host and each location. Otherwise one row for all of them.
struct whatif_request {
    static constexpr command_spec command{.name = "cluster whatif"};
    using response = whatif_response;

    std::vector<std::string> lose{};
    std::vector<std::string> lose_locations{};

    void fields(auto& field) { API_FIELDS_IF_SET(lose, lose_locations); }
};

}  // namespace repld::api
