// `cluster abort`: waits until it is undone, or has become impossible.
#include "commands/table.hpp"
#include "core/upgrade.hpp"
#include "operations/switchover/planned_command.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/operations.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

constexpr duration abort_limit = std::chrono::seconds(45);

abort_target what_to_abort(const node_parts& here) {
    abort_view v;
    const active_operation* const upgrade = here.operations.find(operation::kind::upgrade);
    v.upgrade = upgrade != nullptr;
    v.new_serves = v.upgrade && upgrade->at == operation::phase::finishing;
    v.switchover = here.state()->switchover.has_value() ||
                   !here.asked.at(asked_switchover::stage::waits).empty();
    v.leads = here.leads();
    v.another_leads = here.leader() != 0 && here.leader() != here.id();
    return target_of_abort(v);
}

task<json> abort_upgrade(node_parts& here, bool dry_run) {
    if (const auto why = here.operations.find(operation::kind::upgrade)->why_no_abort())
        co_return refuse(*why);
    json result = {{"operation", nullptr}, {"aborted", !dry_run}, {"dry_run", dry_run}};
    result["text"] = dry_run ? "would undo the upgrade of PostgreSQL"
                             : "undid the upgrade of PostgreSQL; the old server serves as before";
    if (dry_run) co_return answer(std::move(result));
    const auto undone = co_await here.operations.abort(operation::kind::upgrade, abort_limit);
    if (!undone) co_return refuse(undone.error());
    co_return answer(std::move(result));
}

task<void> abort_asked(node_parts& here, std::string by) {
    here.asked.abort(by);
    publish_status(here);
    here.changes.notify();
    // One that the core decides on at this moment can be undone as soon as it has begun.
    const auto decided = [&here] {
        return here.asked.at(asked_switchover::stage::ordered).empty();
    };
    co_await here.changes.until(decided, platform::boot_now() + commit_limit);
}

json answer_unbegun(node_parts& here, const node_set& targets, const std::string& by,
                    bool dry_run) {
    std::string what = "the switchover to ";
    for (const node_id to : targets)
        what += (to == *targets.begin() ? "" : " and ") + here.quoted_name(to);
    if (!dry_run)
        here.tell({severity::notice, "", by + " aborted " + what + " before it began", {}});
    return answer({{"operation", nullptr},
                   {"aborted", !dry_run},
                   {"dry_run", dry_run},
                   {"text", dry_run ? "would abort " + what + ", which has not begun"
                                    : "aborted " + what + " before it began"}});
}

}  // namespace

task<json> api_abort(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    switch (what_to_abort(here)) {
        case abort_target::upgrade: co_return co_await abort_upgrade(here, dry_run);
        case abort_target::ask_leader:
            co_return co_await here.ask_leader("cluster abort", std::move(call.args),
                                               std::move(call.progress), abort_limit);
        case abort_target::operation: break;
    }
    const auto by = call.args.value("by", std::string());
    const node_set unbegun = here.asked.at(asked_switchover::stage::waits);
    if (!dry_run) co_await abort_asked(here, by);
    json operation = describe_operation(*here.state());
    if (operation.is_null() && !unbegun.empty())
        co_return answer_unbegun(here, unbegun, by, dry_run);
    if (operation.is_null() && !dry_run) {
        const bool ended = co_await here.trial.cancel_measurement();
        if (ended)
            co_return answer({{"operation", nullptr},
                              {"aborted", true},
                              {"dry_run", false},
                              {"text", "called off the trial of an upgrade on a copy"}});
    }
    if (operation.is_null())
        co_return answer({{"operation", nullptr},
                          {"aborted", false},
                          {"dry_run", dry_run},
                          {"text", "no operation is under way"}});
    const std::string what = "the switchover to \"" + operation["to"].get<std::string>() + "\"";
    if (!here.state()->switchover)
        co_return co_await cancel_planned(here, std::move(operation), std::move(call.args));
    json result = {{"operation", operation}, {"aborted", !dry_run}, {"dry_run", dry_run}};
    if (dry_run) {
        const bool late = here.state()->switchover->at == switchover_plan::phase::handing_over;
        result["text"] =
            late ? "would refuse: the lease is being handed over" : "would undo " + what;
        co_return answer(std::move(result));
    }
    abort_switchover order{by};
    const auto id = here.state()->switchover->id;
    const auto decided = co_await here.core.request(std::move(order), commit_limit);
    if (!decided) co_return refuse(decided.error());
    const boot_time deadline = platform::boot_now() + abort_limit;
    while (here.leads() && here.state()->switchover && here.state()->switchover->id == id) {
        if (platform::boot_now() >= deadline)
            co_return refuse({errc::timed_out, what + " is being undone; that goes on", "",
                              "See \"replctl cluster status --operation\"."});
        co_await here.changes.next(deadline);
    }
    if (!here.leads())
        co_return refuse({errc::needs_person, "this node lost the lead while it undid " + what, "",
                          "See \"replctl cluster explain\"."});
    result["text"] = "undid " + what + "; " + here.quoted_name(here.config.node.id) +
                     " is the primary as before";
    co_return answer(std::move(result));
}

}  // namespace repld
