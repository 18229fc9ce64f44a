// `cluster explain`, the summary of a failover, manual promotion, and salvaging WAL.
#pragma once

#include "api/codec.hpp"
#include "api/command.hpp"
#include "api/diagnostic.hpp"
#include "core/election_record.hpp"
#include "core/remedy.hpp"

namespace repld {

constexpr auto wire_names(remedy::step) {
    return std::array{
        "none",    "wait",          "no_usable_data",   "join",        "resume", "resume_force",
        "promote", "promote_force", "accept_data_loss", "force_quorum"};
}
constexpr auto wire_names(failover_loss) {
    return std::array{"none", "known", "unknown"};
}

}  // namespace repld

namespace repld::api {

// The command that carries out that step on `found.at`. Nothing if there is none, and for `join`,
// which needs an address.
[[nodiscard]] std::optional<std::string> remedy_command(const remedy& found);

struct failover_summary {
    node_id failed_id = 0;
    std::string failed{};
    std::string promoted{};
    timeline_id timeline = 0;
    std::string cause{};        // a clause: how the old primary's lease ended
    std::string choice{};       // a clause: why this standby was elected
    double outage_seconds = 0;  // until commits were acknowledged again
    // It began before the new primary's daemon started, or its end has not been seen.
    bool outage_is_minimum = false;
    failover_loss loss = failover_loss::unknown;
    // While the loss is unknown: only a commit whose wait for a standby was cut short can be lost.
    bool synchronous = false;
    std::uint64_t lost_bytes = 0;
    std::optional<double> loss_window_seconds{};
    // The outage, once it has ended.
    std::optional<double> commit_outage_seconds{};
    // Its part until the promotion.
    std::optional<double> promotion_seconds{};
    // As of the answer.
    double age_seconds = 0;
    bool resolved = false;  // the failed node has rejoined, or was removed
    std::vector<std::string> sentences{};
    std::vector<std::string> routine{};  // as in explain_response

    void fields(auto& field) {
        API_FIELDS(failed_id, failed, promoted, timeline, cause, choice, outage_seconds,
                   outage_is_minimum, loss, lost_bytes, loss_window_seconds, age_seconds, resolved,
                   sentences);
        API_FIELDS_IF_SET(commit_outage_seconds, promotion_seconds, synchronous, routine);
    }
};

struct last_failover_response {
    std::optional<failover_summary> summary{};

    void fields(auto& field) { API_FIELDS(summary); }
};

struct last_failover_request : no_fields {
    static constexpr command_spec command{.name = "last failover", .callers = caller::member};
    using response = last_failover_response;
};

struct await_commits_response {
    std::optional<std::chrono::milliseconds> waited{};  // nothing: commits are still blocked

    void fields(auto& field) { field.if_set("waited_ms", waited); }
};

// To a new primary. It responds when it acknowledges commits, or after a short time.
struct await_commits_request : no_fields {
    static constexpr command_spec command{.name = "await commits", .callers = caller::member};
    using response = await_commits_response;
};

struct decision {
    double age_seconds = 0;
    std::string event{};
    std::string text{};
    std::string evidence{};  // for --verbose

    void fields(auto& field) {
        API_FIELDS(age_seconds, event, text);
        API_FIELDS_IF_SET(evidence);
    }
};

struct node_explanation {
    std::string name;
    node_id id = 0;
    std::vector<std::string> sentences{};
    std::vector<decision> decisions{};  // the newest first
    bool reachable = false;             // false: it has none of the remaining members
    bool leads = false;
    bool writable = false;
    term_number term = 0;
    std::string why_not_candidate{};
    std::string why_not_writable{};      // only from the leader
    std::vector<std::string> details{};  // ballots and promises, for --verbose
    // Only between daemons: a node_report, as lib/protocol encodes it.
    std::optional<json> report{};
    std::vector<node_id> election_awaits{};
    std::vector<std::string> routine{};  // as in explain_response

    void fields(auto& field) {
        API_FIELDS(name, id, sentences, decisions, reachable);
        if (!reachable) return;
        API_FIELDS(leads, writable, term, why_not_candidate);
        API_FIELDS_IF_SET(why_not_writable, details, report, election_awaits, routine);
    }
};

struct node_explanation_request : no_fields {
    static constexpr command_spec command{.name = "node explanation", .callers = caller::cluster};
    using response = node_explanation;
};

struct recommendation {
    remedy::step action = remedy::step::none;
    std::string node{};
    std::optional<std::string> command{};
    std::vector<std::string> lost{};
    std::vector<std::string> stop_first{};
    std::vector<std::string> may_have_more{};
    std::uint64_t known_loss_bytes = 0;
    std::vector<std::string> stranded{};  // with `wait`: a person may have to act

    void fields(auto& field) {
        API_FIELDS(action, node, command, lost, stop_first, may_have_more, known_loss_bytes);
        API_FIELDS_IF_SET(stranded);
    }
};

struct explain_response {
    std::string cluster;
    std::string source;  // the node that answers
    std::vector<std::string> sentences{};
    std::optional<recommendation> recommended{};
    std::vector<node_explanation> nodes{};
    std::optional<failover_summary> last_failover{};
    std::vector<diagnostic> problems{};  // the root causes that `sentences` leaves out
    // Those of `sentences` that describe normal operation or repeat a problem, for --verbose.
    std::vector<std::string> routine{};

    void fields(auto& field) {
        API_FIELDS(cluster, source, sentences, nodes, last_failover);
        API_FIELDS_IF_SET(problems, routine);
        field("recommendation", recommended);
    }
};

struct explain_request : no_fields {
    static constexpr command_spec command{.name = "cluster explain"};
    using response = explain_response;
};

struct promotion_response {
    std::string node;
    bool dry_run = false;
    std::vector<std::string> consequences{};
    std::string text{};
    std::optional<std::vector<std::string>> lost{};  // only for `cluster force-quorum`

    void fields(auto& field) {
        API_FIELDS(node, dry_run, consequences, text);
        API_FIELDS_IF_SET(lost);
    }
};

struct promote_request {
    static constexpr command_spec command{.name = "standby promote", .needs = condition::led};
    using response = promotion_response;

    bool force = false;
    bool accept_data_loss = false;
    std::optional<std::chrono::seconds> wait{};
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(dry_run);
        API_FIELDS_IF_SET(force, accept_data_loss);
        field.if_set("wait_seconds", wait);
    }
};

struct force_quorum_request {
    static constexpr command_spec command{.name = "cluster force-quorum"};
    using response = promotion_response;

    std::vector<std::string> lost{};
    std::vector<std::string> lost_locations{};
    std::optional<std::chrono::seconds> wait{};
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(lost, dry_run);
        API_FIELDS_IF_SET(lost_locations);
        field.if_set("wait_seconds", wait);
    }
};

struct unsent_wal_response {
    std::string wal;  // base64

    void fields(auto& field) { field.required("wal", wal); }
};

// R35: a candidate asks the daemon of a dead primary for some bytes of the WAL that was not sent.
struct unsent_wal_request {
    static constexpr command_spec command{.name = "unsent wal", .callers = caller::member};
    using response = unsent_wal_response;

    wal_position from{};

    void fields(auto& field) { field.required("from", from); }
};

}  // namespace repld::api
