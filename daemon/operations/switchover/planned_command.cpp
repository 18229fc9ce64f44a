#include "operations/switchover/planned_command.hpp"

#include "async/spawn.hpp"
#include "operations/switchover/planned.hpp"
#include "operations/switchover/planned_moment.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "schema/rows.hpp"
#include "services/limits.hpp"
#include "status/operations.hpp"

namespace repld {

// The checks have been made; the leader keeps the plan.
task<json> plan_later(node_parts& here, node_id to, json args, json result) {
    const duration now = platform::realtime_since_epoch();
    const auto in = args.value("in_seconds", std::int64_t{0});
    const duration at = in > 0 ? now + std::chrono::seconds(in)
                               : std::chrono::seconds(args.value("at_seconds", std::int64_t{0}));
    if (at <= now)
        co_return refuse({errc::usage, "the time of a planned switchover has passed",
                          "It is " + hour_text(now) + " on " +
                              here.quoted_name(here.config.node.id) + ", which would begin it."});
    if (at > now + planned_ahead_max)
        co_return refuse({errc::usage, "a switchover can be planned for the next 31 days"});
    plan_switchover order;
    order.plan.to = to;
    order.plan.at = at;
    order.plan.stop_limit = std::chrono::seconds(args.value("stop_seconds", std::int64_t{0}));
    order.plan.force = args.value("force", false);
    order.plan.by = args.value("by", std::string());
    const bool dry_run = args.value("dry_run", false);
    if (!dry_run) {
        const auto kept = co_await here.core.request(std::move(order), commit_limit);
        if (!kept) co_return refuse(kept.error());
        result["operation"] = describe_operation(*here.state());
        here.tell({severity::notice,
                   "switchover_planned",
                   "a switchover to " + here.quoted_name(to) + " is planned for " + hour_text(at) +
                       " by " + args.value("by", std::string()),
                   {}});
    }
    result["at_seconds"] = at / std::chrono::seconds(1);
    result["text"] = std::string(dry_run ? "would plan" : "planned") + " the switchover from " +
                     here.quoted_name(here.config.node.id) + " to " + here.quoted_name(to);
    co_return answer(std::move(result));
}

task<json> cancel_planned(node_parts& here, json operation, json args) {
    const bool dry_run = args.value("dry_run", false);
    const std::string what =
        "the planned switchover to \"" + operation["to"].get<std::string>() + "\"";
    const planned_switchover plan = *here.state()->planned;
    if (!dry_run) {
        forget_planned order{plan.id};
        const auto gone = co_await here.core.request(std::move(order), commit_limit);
        if (!gone) co_return refuse(gone.error());
        here.tell({severity::notice,
                   "switchover_cancelled",
                   what + " was cancelled by " + args.value("by", std::string()),
                   {}});
    }
    co_return answer({{"operation", std::move(operation)},
                      {"aborted", !dry_run},
                      {"dry_run", dry_run},
                      {"text", (dry_run ? "would cancel " : "cancelled ") + what}});
}

}  // namespace repld
