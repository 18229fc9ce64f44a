// `node service`: the actions that are allowed on this node's PostgreSQL, and their consequences.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/error.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

enum class service_action { start, stop, restart, reload };
[[nodiscard]] std::optional<service_action> parse_service_action(const std::string& word);
[[nodiscard]] const char* to_string(service_action action) noexcept;

struct service_view {
    bool running = false;  // there is a postmaster
    std::string doing;     // the daemon's present work on it; empty: none
    bool leads = false;    // this node's lease, or its pause
    bool paused = false;
    bool paused_as_primary =
        false;                    // the cluster state names it, whether or not it holds the lease
    bool failover_meant = false;  // --failover
    bool may_start_as_it_is = false;
    bool primary_known = false;
    std::string holds_commits;  // why commits would wait without this server; empty: they would not
    std::vector<diagnostic> file_errors{};  // with which it would not start again
    bool forced = false;                    // --force
    bool shutting_down = false;
    bool drained = false;           // repld does not start it (R46)
    std::string handover_advice{};  // for the primary: the checked ways to avoid a failover
    bool stays_down = false;        // R58
};

struct service_plan {
    // How the server comes up again, where it does.
    enum class start_as { nothing, primary, standby, by_daemon };
    std::optional<error> refusal;
    bool stop = false;
    bool may_abort_shutdown = false;  // by an immediate one, if it stalls
    bool in_pause = false;            // it stops the primary, which is right in a pause only
    bool waits_for_resume = false;    // the primary of a pause starts as a standby
    start_as start = start_as::nothing;
    std::vector<std::string> steps;  // for people
};

[[nodiscard]] service_plan plan_service(service_action action, const service_view& view);

}  // namespace repld
