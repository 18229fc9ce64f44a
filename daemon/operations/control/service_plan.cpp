#include "operations/control/service_plan.hpp"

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
        error{errc::refused, fmt::format("cannot {} PostgreSQL on this node", to_string(action)),
              std::move(why), std::move(hint)};
    return plan;
}

void add_start(service_plan& plan, const service_view& v) {
    if (v.leads && v.may_start_as_it_is) {
        plan.start = service_plan::start_as::primary;
        plan.steps.push_back("start PostgreSQL as the primary");
    } else if (v.drained) {
        plan.start = service_plan::start_as::standby;
        plan.steps.push_back("start PostgreSQL as a standby");
    } else if (v.primary_known) {
        plan.start = service_plan::start_as::by_daemon;
        plan.steps.push_back("start PostgreSQL as a standby of the primary");
    } else {
        plan.start = service_plan::start_as::standby;
        plan.steps.push_back("start PostgreSQL as a standby; there is currently no primary");
        plan.waits_for_resume = v.paused_as_primary;
    }
}

// Why a server that runs may not be stopped; nothing: it may.
std::optional<service_plan> objection(service_action action, const service_view& v) {
    const bool back = action == service_action::restart;
    if (v.leads && !v.paused && !v.failover_meant)
        return refused(
            action, "This node is the primary; stopping it would cause a failover.",
            fmt::format("{} Or run \"replctl cluster pause\" first for maintenance of the "
                        "whole cluster, or add --failover.",
                        v.handover_advice));
    if (!v.leads && !v.paused && !v.drained && !back)
        return refused(action,
                       "This node is a standby, and repld would start it again immediately.",
                       "Run \"replctl node drain\" or \"replctl cluster pause\" first, or use "
                       "--action restart.");
    if (!v.leads && !back && !v.holds_commits.empty() && !v.forced)
        return refused(action, v.holds_commits, "Use --force to stop it anyway.");
    if (back && !v.file_errors.empty() && !v.forced)
        return refused(
            action, v.file_errors.front().text,
            fmt::format("{} Use --force to restart anyway.", v.file_errors.front().hint));
    return std::nullopt;
}

service_plan plan_stop(service_action action, const service_view& v) {
    if (auto why = objection(action, v)) return std::move(*why);
    service_plan plan;
    plan.stop = true;
    plan.in_pause = v.leads && v.paused;
    plan.may_abort_shutdown = v.shutting_down && v.forced;
    plan.steps.push_back(v.shutting_down
                             ? "complete the shutdown that is in progress"
                             : "stop PostgreSQL (fast shutdown), terminating its sessions");
    if (plan.may_abort_shutdown)
        plan.steps.push_back("switch to an immediate shutdown if that makes no progress");
    if (v.leads && !v.paused) {
        plan.steps.push_back(
            "fail over to another node, or start PostgreSQL again if on_crash = restart");
        return plan;
    }
    if (v.leads && action == service_action::stop)
        plan.steps.push_back(
            "leave the cluster without a primary until this one is started; a paused cluster does "
            "not fail over");
    if (action != service_action::restart) return plan;
    if (v.paused || v.drained) {
        add_start(plan, v);
    } else {
        plan.start = service_plan::start_as::by_daemon;
        plan.steps.push_back("start PostgreSQL as a standby of the primary");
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
        return refused(requested, fmt::format("repld is busy with this server ({}).", v.doing),
                       "Try again when it has finished; see \"replctl daemon status\".");
    if (requested == service_action::start) {
        if (v.running && v.shutting_down) return plan_stop(service_action::restart, v);
        if (v.running) return refused(requested, "It is already running.");
        if (v.stays_down && !v.forced)
            return refused(
                requested, "A start as a standby would empty its unlogged tables.",
                fmt::format("repld starts it as the primary {}. Use --force to start it as a "
                            "standby anyway.",
                            v.paused ? R"(after "replctl cluster resume")"
                                     : R"(once it is elected; see "replctl cluster explain")"));
        service_plan plan;
        add_start(plan, v);
        return plan;
    }
    if (!v.running) return refused(requested, "It is not running.", "Use --action start.");
    if (requested != service_action::reload) return plan_stop(requested, v);
    service_plan plan;
    plan.steps.push_back("reloaded the configuration files");
    return plan;
}

}  // namespace repld
