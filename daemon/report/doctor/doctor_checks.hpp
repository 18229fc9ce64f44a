// The checks of `doctor`: everything that a later failover or rejoin will need, judged from the
// reports of all nodes. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/doctor.hpp"
#include "api/status.hpp"
#include "core/cluster_state.hpp"
#include "node/node_status.hpp"

namespace repld {

// Another host's CLOCK_BOOTTIME, with the local times of the request and the response.
struct clock_sample {
    boot_time sent{};
    boot_time received{};
    duration theirs{};
};

// Bounds of the rate of another host's clock, relative to the local one.
struct clock_rate {
    double slowest = 1.0;
    double fastest = 1.0;
};

// Nothing: the samples are too close together.
[[nodiscard]] std::optional<clock_rate> rate_between(const clock_sample& first,
                                                     const clock_sample& second);

struct doctor_view {
    const cluster_state* state = nullptr;
    node_id leader = 0;
    std::map<node_id, api::node_report> reports;
    std::map<node_id, std::string> failures;  // why a node has no report
    std::map<node_id, clock_rate> clocks;
    node_set unmeasured_clocks{};
    std::vector<diagnostic> warnings;       // of `cluster show`, with their consequences
    std::vector<diagnostic> differences{};  // of `cluster diff`
    std::map<node_id, std::string> unprotected{};
    node_set excused{};  // out of service as the operator intends
};

[[nodiscard]] std::vector<diagnostic> run_doctor_checks(const doctor_view& view);
// Adds the nodes' ids, and turns the warnings that node.accept_warnings lists into notices.
[[nodiscard]] std::vector<api::doctor_finding> present_findings(const doctor_view& view,
                                                                std::vector<diagnostic> found);

// Where a check records its findings about one node, or about the cluster.
class finding_sink {
public:
    finding_sink(std::vector<diagnostic>& all, const member* node) : all_(all), node_(node) {}

    // For findings that concern another node too; see status/root_causes.hpp.
    [[nodiscard]] finding_sink concerning(const member& peer) const {
        finding_sink sink = *this;
        sink.peer_ = peer.name;
        return sink;
    }

    void add(diagnostic found);
    void add(severity_level severity, cause_id check, std::string text, std::string hint = {}) {
        add(api::diagnose(severity, std::nullopt, check, std::move(text), std::move(hint)));
    }
    void ok(cause_id check, std::string text) { add(severity_level::ok, check, std::move(text)); }
    void warning(cause_id check, std::string text, std::string hint) {
        add(severity_level::warning, check, std::move(text), std::move(hint));
    }
    // With the severity that the table of causes gives it.
    void report(cause_id check, std::string text, std::string hint) {
        add(api::traits_of(check).severity, check, std::move(text), std::move(hint));
    }

private:
    std::vector<diagnostic>& all_;
    const member* node_;
    std::string peer_;
};

// What a check of one node sees.
struct examined_node {
    const doctor_view& view;
    const member& node;
    const api::node_report& report;

    [[nodiscard]] const cluster_state& state() const { return *view.state; }
    [[nodiscard]] bool leads() const { return view.leader == node.id; }
};

// The checks of a node's PostgreSQL server, in doctor_server.cpp.
void examine_server(const examined_node& n, finding_sink& out);

struct node_check_view {
    const cluster_state* state = nullptr;
    node_id leader = 0;  // 0: no lease is known to be valid
    bool has_server = true;
    node_status own{};
    node_id assigned_upstream = 0;  // 0: not known
    api::server_facts facts{};
    std::vector<diagnostic> warnings{};
    api::node_check_request thresholds{};
    std::map<node_id, std::string> excused{};  // member_report::planned

    [[nodiscard]] bool leads() const { return leader == own.id; }
};

// The checks of `node check`, in node_checks.cpp.
[[nodiscard]] std::vector<api::node_check> check_node(const node_check_view& view);

}  // namespace repld
