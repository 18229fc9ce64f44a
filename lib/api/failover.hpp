// A cluster without a primary: the explanation, manual promotion, and salvaging WAL.
#pragma once

#include "api/codec.hpp"
#include "api/command.hpp"
#include "core/remedy.hpp"

namespace repld {

constexpr auto wire_names(remedy::step) {
    return std::array{
        "none",    "wait",          "no_usable_data",   "join",        "resume", "resume_force",
        "promote", "promote_force", "accept_data_loss", "force_quorum"};
}

}  // namespace repld

namespace repld::api {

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
    // Only between daemons: a node_report, as lib/protocol encodes it. An older daemon has none.
    std::optional<json> report{};

    void fields(auto& field) {
        API_FIELDS(name, id, sentences, decisions, reachable);
        if (!reachable) return;
        API_FIELDS(leads, writable, term, why_not_candidate);
        API_FIELDS_IF_SET(why_not_writable, details, report);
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

    void fields(auto& field) {
        API_FIELDS(action, node, command, lost, stop_first, may_have_more, known_loss_bytes);
    }
};

struct explain_response {
    std::string cluster;
    std::string source;  // the node that answers
    std::vector<std::string> sentences{};
    std::optional<recommendation> recommended{};
    std::vector<node_explanation> nodes{};

    void fields(auto& field) {
        API_FIELDS(cluster, source, sentences, nodes);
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
