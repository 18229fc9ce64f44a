#include "control/service_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <utility>

namespace repld {

namespace {

constexpr std::array<std::pair<const char*, service_action>, 4> actions{
    {{"start", service_action::start},
     {"stop", service_action::stop},
     {"restart", service_action::restart},
     {"reload", service_action::reload}}};

service_plan refused(service_action action, std::string why, std::string hint = {}) {
    service_plan plan;
    plan.refusal =
        error{errc::refused, fmt::format("cannot {} PostgreSQL of this node", to_string(action)),
              std::move(why), std::move(hint)};
    return plan;
}

void add_start(service_plan& plan, const service_view& v) {
    if (v.leads && v.may_start_as_it_is) {
        plan.start = service_plan::start_as::primary;
        plan.steps.push_back("it is started as the primary that it was");
    } else if (v.primary_known) {
        plan.start = service_plan::start_as::by_daemon;
        plan.steps.push_back("it is started as a standby of the primary");
    } else {
        plan.start = service_plan::start_as::standby;
        plan.steps.push_back("it is started as a standby; no primary is known at present");
    }
}

// Why a server that runs may not be stopped; nothing: it may.
std::optional<service_plan> objection(service_action action, const service_view& v) {
    const bool back = action == service_action::restart;
    if (v.leads && !v.paused && !v.failover_meant)
        return refused(action,
                       "It is the primary and holds the lease: another node would be elected.",
                       back ? "\"replctl cluster pause\", restart, \"replctl cluster resume\"; or "
                              "hand over first: \"replctl standby switchover\"; or say --failover."
                            : "Hand over first: \"replctl standby switchover\". For maintenance of "
                              "all: \"replctl cluster pause\". Or say --failover.");
    if (!v.leads && !v.paused && !back)
        return refused(action, "It is a standby, and repld would start it again at once.",
                       "\"replctl cluster pause\" first; or --action restart.");
    if (!v.leads && !back && !v.holds_commits.empty() && !v.forced)
        return refused(action, v.holds_commits, "Use --force where that is meant.");
    if (back && !v.file_errors.empty() && !v.forced)
        return refused(action, v.file_errors.front().text,
                       v.file_errors.front().hint + " Or use --force.");
    return std::nullopt;
}

service_plan plan_stop(service_action action, const service_view& v) {
    if (auto why = objection(action, v)) return std::move(*why);
    service_plan plan;
    plan.stop = true;
    plan.in_pause = v.leads && v.paused;
    plan.may_abort_shutdown = v.shutting_down && v.forced;
    plan.steps.push_back(v.shutting_down ? "the shutdown under way is completed"
                                         : "it is stopped (fast): its sessions end");
    if (plan.may_abort_shutdown)
        plan.steps.push_back("if that makes no progress, an immediate shutdown follows");
    if (v.leads && !v.paused) {
        plan.steps.push_back(
            "this node gives its lease up and another is elected, or, with on_crash = restart, it "
            "is started again");
        return plan;
    }
    if (v.leads && action == service_action::stop)
        plan.steps.push_back(
            "there is no primary until it is started again; nobody is elected in a pause");
    if (action != service_action::restart) return plan;
    if (v.paused) {
        add_start(plan, v);
    } else {
        plan.start = service_plan::start_as::by_daemon;
        plan.steps.push_back("it is started as a standby of the primary");
    }
    return plan;
}

}  // namespace

std::optional<service_action> parse_service_action(const std::string& word) {
    for (const auto& [name, requested] : actions)
        if (word == name) return requested;
    return std::nullopt;
}

const char* to_string(service_action requested) noexcept {
    for (const auto& [name, known] : actions)
        if (known == requested) return name;
    return "?";
}

service_plan plan_service(service_action requested, const service_view& v) {
    if (!v.doing.empty())
        return refused(requested, fmt::format("repld is {} it at this moment.", v.doing),
                       "Try again when that is done; see \"replctl daemon status\".");
    if (requested == service_action::start) {
        if (v.running && v.shutting_down) return plan_stop(service_action::restart, v);
        if (v.running) return refused(requested, "It runs already.");
        service_plan plan;
        add_start(plan, v);
        return plan;
    }
    if (!v.running) return refused(requested, "It does not run.", "Use --action start.");
    if (requested != service_action::reload) return plan_stop(requested, v);
    service_plan plan;
    plan.steps.push_back("it reads its configuration files again");
    return plan;
}

}  // namespace repld
