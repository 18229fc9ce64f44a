#include "api/status.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/cluster_state.hpp"
#include "core/spans.hpp"

namespace repld::api {

namespace {

double rounded_seconds(duration d, double step) {
    const double exact = static_cast<double>(d.count()) / 1e9;
    return static_cast<double>(static_cast<std::int64_t>(exact / step + 0.5)) * step;
}

}  // namespace

pause_report describe_pause(const pause_note& pause, duration since) {
    pause_report report{pause.by, pause.reason};
    if (!pause.by.empty()) report.text += fmt::format(" by {}", pause.by);
    if (!pause.reason.empty()) report.text += fmt::format(" ({})", pause.reason);
    if (since > duration::zero()) report.since_seconds = rounded_seconds(since, 0.1);
    if (pause.for_at_most <= duration::zero()) return report;
    report.for_seconds = rounded_seconds(pause.for_at_most, 1);
    report.text += fmt::format(", for at most {}", describe_duration(pause.for_at_most));
    if (since <= duration::zero()) return report;
    const duration left = std::max(pause.for_at_most - since, duration::zero());
    report.left_seconds = rounded_seconds(left, 0.1);
    report.text += fmt::format(" ({} left)",
                               describe_duration(std::chrono::floor<std::chrono::seconds>(left)));
    return report;
}

std::string name_or_id(const cluster_state& state, node_id id) {
    if (const member* m = state.find(id)) return m->name;
    if (state.forced)
        for (const member& lost : state.forced->lost)
            if (lost.id == id) return lost.name;
    return fmt::to_string(id);
}

std::optional<switchover_report> describe_switchover(const cluster_state& state) {
    const auto describe = [&state](const auto& plan, const char* phase) {
        return switchover_report{.id = fmt::to_string(plan.id),
                                 .from = name_or_id(state, plan.from),
                                 .to = name_or_id(state, plan.to),
                                 .phase = phase};
    };
    if (state.switchover) {
        using phase = switchover_plan::phase;
        const phase at = state.switchover->at;
        return describe(*state.switchover, at == phase::preparing  ? "preparing"
                                           : at == phase::stopping ? "stopping"
                                                                   : "handing over");
    }
    if (!state.planned) return std::nullopt;
    switchover_report report = describe(*state.planned, switchover_report::planned);
    report.by = state.planned->by;
    report.at_seconds = state.planned->at / std::chrono::seconds(1);
    return report;
}

bool cluster_report::has_problems() const {
    return std::ranges::any_of(warnings, &diagnostic::is_problem);
}

}  // namespace repld::api
