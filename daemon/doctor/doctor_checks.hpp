// `doctor`: checks everything that a later failover or rejoin will need, from the reports of all
// nodes. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "checks/reach.hpp"
#include "core/cluster_state.hpp"
#include "runtime/host_files.hpp"

namespace repld {

struct doctor_finding {
    enum class verdict {
        ok,
        warning,  // it works, but a person should know
        problem,  // something that repld promises will not work when it is needed
        unknown   // could not be checked
    };
    node_id node = 0;  // 0: the cluster as a whole
    std::string check;
    verdict is = verdict::ok;
    std::string text;
    std::string hint{};  // the remedy
};

// How fast another host's clock runs beside that of the host that asked: certainly between the two.
struct clock_rate {
    double slowest = 1.0;
    double fastest = 1.0;
};

// The rate of another host's clock, from two questions. Each has the times of question and answer
// by the own clock, and the CLOCK_BOOTTIME of the other host. Nothing: the time between them is too
// short.
struct clock_sample {
    boot_time sent{};
    boot_time received{};
    duration theirs{};
};
[[nodiscard]] std::optional<clock_rate> rate_between(const clock_sample& first,
                                                     const clock_sample& second);

// The report of one node about itself. A missing member is "not known".
struct doctor_told {
    std::string program_version;
    std::string guard;  // its trouble; "off"; empty: none, or a witness
    unsigned clock_jumps = 0;
    bool state_writable = true;
    std::optional<std::vector<host_trouble>> troubles;  // nothing: an earlier daemon
    nlohmann::json server;                              // server_facts
    nlohmann::json more;                                // doctor_facts
    nlohmann::json host;                                // host_facts
    nlohmann::json tablespaces;                         // server_disks
    nlohmann::json service;
    nlohmann::json proofs;  // of its certificate and its key
    std::vector<reach> reached;
};

struct doctor_view {
    const cluster_state* state = nullptr;
    node_id leader = 0;
    std::map<node_id, doctor_told> told;
    std::map<node_id, std::string> silent;
    std::map<node_id, clock_rate> clocks;
    duration failovers_rest{};  // as in node_view
    nlohmann::json warnings;  // of `cluster show`: each is a finding, here or by a check of its own
};

[[nodiscard]] std::vector<doctor_finding> examine(const doctor_view& view);
[[nodiscard]] const char* to_string(doctor_finding::verdict verdict) noexcept;

// The findings of one server; called by examine(). In checks/doctor_server.cpp.
[[nodiscard]] std::vector<doctor_finding> examine_server(const doctor_view& view, const member& m,
                                                         const doctor_told& told);

// Certificates and the key beside them; called by examine(). In checks/doctor_certificates.cpp.
[[nodiscard]] std::vector<doctor_finding> examine_certificates(const doctor_view& view);

// Other programs that manage this server, running or left over; called by examine(). In
// checks/doctor_managers.cpp.
[[nodiscard]] std::vector<doctor_finding> examine_managers(const member& m,
                                                           const doctor_told& told);

}  // namespace repld
