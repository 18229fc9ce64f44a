#include "operations/upgrade/upgrade_trial.hpp"

#include <memory>
#include <optional>

#include "async/spawn.hpp"
#include "checks/server_facts.hpp"
#include "operations/upgrade/upgrade_facts.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr duration measure_limit = std::chrono::hours(24);
constexpr duration measure_report_interval = std::chrono::seconds(5);
constexpr duration end_measure_limit = std::chrono::seconds(30);

// Shared with the request, which may outlive its watcher.
struct trial_under_way {
    std::string step = "tries the upgrade on a copy";
    std::optional<result<json>> reply{};
};
using shared_trial = std::shared_ptr<trial_under_way>;

std::int64_t in_ms(duration d) {
    return d / std::chrono::milliseconds(1);
}

task<void> ask_for_trial(node_parts& here, node_id of, json args, shared_trial trial) {
    json request = {{"command", "upgrade trial"}, {"args", std::move(args)}};
    net::progress_sink note = [trial](const json& report) {
        if (std::string step = text_in(report, "text"); !step.empty())
            trial->step = std::move(step);
    };
    auto reply = co_await here.mesh.call(of, std::move(request), measure_limit, std::move(note));
    trial->reply.emplace(std::move(reply));
    here.changes.notify();
}

upgrade_measure not_measured(const std::string& why) {
    upgrade_measure m;
    m.told = {"measure", finding::verdict::warning,
              "how long writes would stop was not measured: " + why};
    return m;
}

upgrade_measure measure_of(const std::string& name, const json& outcome) {
    upgrade_measure m;
    m.told.check = "measure";
    if (const std::string failed = text_in(outcome, "failed"); !failed.empty()) {
        m.told.is = finding::verdict::refused;
        m.told.text = "the upgrade fails on a copy of \"" + name + "\": " + failed;
        m.told.hint = text_in(outcome, "hint");
        return m;
    }
    const auto part = [&outcome](const char* key) {
        return std::to_string(static_cast<std::int64_t>(number_in(outcome, key).value_or(0))) +
               " ms";
    };
    m.told.text = "writes would stop for about " + part("interrupted_ms") +
                  ", measured on a copy of \"" + name + "\": stop " + part("stop_ms") +
                  ", pg_upgrade " + part("upgrade_ms") + ", start " + part("start_ms");
    m.figures = outcome;
    m.figures["node"] = name;
    return m;
}

}  // namespace

// {"version", "programs"} -> the figures, or {"failed", "hint"} of pg_upgrade. {"end": true} calls
// off the trial that is under way.
task<json> api_upgrade_trial(node_parts& here, command_call call) {
    if (call.args.value("end", false)) {
        co_await here.trial.call_off();
        co_return answer(json::object());
    }
    if (call.from != here.leader())
        co_return refuse({errc::refused, "only the primary's node may try an upgrade here"});
    const auto admitted = co_await admit_named_programs(here, call.args);
    if (!admitted) co_return refuse(admitted.error());
    const int to = call.args.at("version").get<int>();
    const auto tried = co_await here.trial.run(to, call.args.value("programs", std::string()),
                                               std::move(call.progress));
    if (!tried) co_return refuse(tried.error());
    if (tried->failed)
        co_return answer({{"failed", to_string(*tried->failed)}, {"hint", tried->failed->hint}});
    co_return answer({{"interrupted_ms", in_ms(tried->interruption())},
                      {"stop_ms", in_ms(tried->stop)},
                      {"upgrade_ms", in_ms(tried->upgrade)},
                      {"start_ms", in_ms(tried->start)}});
}

task<upgrade_measure> measure_upgrade(node_parts& here, upgrade_view view, json args,
                                      net::progress_sink progress) {
    const node_id chosen = choose_trial_host(view);
    const member* host = here.state()->find(chosen);
    if (host == nullptr) co_return not_measured("no standby has room for a copy beside its data");
    if (here.trial.asked != 0) co_return not_measured("that is done already for somebody else");
    const std::string name = host->name;
    const auto trial = std::make_shared<trial_under_way>();
    here.trial.asked = chosen;
    async::spawn(here.loop.get_executor(), ask_for_trial(here, chosen, std::move(args), trial));
    boot_time told{};
    while (!trial->reply) {
        if (progress && platform::boot_now() - told >= measure_report_interval) {
            told = platform::boot_now();
            progress({{"step", "measure"}, {"text", "\"" + name + "\" " + trial->step}});
        }
        co_await here.changes.next(platform::boot_now() + measure_report_interval);
    }
    here.trial.asked = 0;
    if (!*trial->reply) co_return not_measured(to_string(trial->reply->error()));
    const json& reply = **trial->reply;
    if (reply.contains("result")) co_return measure_of(name, reply["result"]);
    const json& why = member_of(reply, "error");
    const std::string detail = text_in(why, "detail");
    co_return not_measured(text_in(why, "message") + (detail.empty() ? "" : ". " + detail));
}

task<bool> end_measure(node_parts& here) {
    if (here.trial.asked == 0) co_return false;
    json request = {{"command", "upgrade trial"}, {"args", {{"end", true}}}};
    const auto ended =
        co_await here.mesh.call(here.trial.asked, std::move(request), end_measure_limit, {});
    co_return ended.has_value();
}

}  // namespace repld
