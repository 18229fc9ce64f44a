#include "operations/switchover/planned.hpp"

#include "async/spawn.hpp"
#include "operations/switchover/planned_moment.hpp"
#include "platform/boottime.hpp"
#include "runtime/local_node.hpp"
#include "schema/rows.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration planned_interval = std::chrono::seconds(1);

// Message, detail and hint of a refusal, as one line for the table of events.
std::string reason_of(const json& reply) {
    const json none = json::object();
    const json& result = reply.contains("result") ? reply["result"] : none;
    const json& why = reply.contains("error")      ? reply["error"]
                      : result.contains("refused") ? result["refused"]
                                                   : none;
    std::string text = why.value("message", std::string("it was refused"));
    if (const auto detail = why.value("detail", std::string()); !detail.empty())
        text += ": " + detail;
    return text;
}

}  // namespace

planned_watch::planned_watch(local_node& here) : here_(here), timer_(here.loop) {}

std::string hour_text(duration since_1970) {
    return schema::wall_clock_text(since_1970).substr(0, 19) + "Z";
}

task<void> planned_watch::run() {
    while (!here_.stopped) {
        co_await here_.beat.next(timer_, planned_interval);
        // The creator of a cluster leads before anything is agreed on.
        if (here_.stopped || here_.leaving || !here_.leads() ||
            !here_.core.core().view().writable || here_.state() == nullptr ||
            !here_.state()->planned)
            continue;
        const planned_switchover plan = *here_.state()->planned;
        co_await look_at(plan);
    }
}

task<void> planned_watch::look_at(planned_switchover plan) {
    const std::string what = "the switchover to " + here_.quoted_name(plan.to) + " that " +
                             plan.by + " planned for " + hour_text(plan.at);
    const auto moment = judge_planned(plan, here_.config.node.id, platform::realtime_since_epoch());
    switch (moment) {
        case planned_moment::waits: co_return;
        case planned_moment::begins: break;
        case planned_moment::missed:
        case planned_moment::not_ours: {
            std::string why = moment == planned_moment::missed
                                  ? "nobody could begin it within five minutes of its time"
                              : plan.to == here_.config.node.id
                                  ? "it is the primary already"
                                  : here_.quoted_name(here_.config.node.id) + " is the primary now";
            co_return co_await drop(plan, what + " was dropped: " + why);
        }
    }
    const member* target = here_.state()->find(plan.to);
    if (target == nullptr)
        co_return co_await drop(plan, what + " was dropped: it is no member any more");
    here_.log.info("begins " + what);
    json args = {{"to", target->name},
                 {"by", plan.by},
                 {"force", plan.force},
                 {"stop_seconds", plan.stop_limit / std::chrono::seconds(1)},
                 {"planned", plan.id}};
    // It ends when the switchover does, by a limit of its own.
    const json reply = co_await here_.ask_leader("standby switchover", std::move(args));
    // A switchover that has begun is not planned any more. Its own events tell how it ends.
    const auto& left = here_.state()->planned;
    if (here_.leads() && left && left->id == plan.id)
        co_await drop(plan, what + " was refused: " + reason_of(reply));
}

// Reported only when it is certain that no node will begin it.
task<void> planned_watch::drop(planned_switchover plan, std::string why) {
    forget_planned order{plan.id};
    const auto gone = co_await here_.core.request(std::move(order), commit_limit);
    if (gone) here_.tell({severity::error, "switchover_dropped", std::move(why), {}});
}

}  // namespace repld
