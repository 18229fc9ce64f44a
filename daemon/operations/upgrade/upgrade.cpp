// `cluster upgrade`: the major upgrade of PostgreSQL (R40), checked, begun and watched.
#include "async/spawn.hpp"
#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "operations/upgrade/old_data.hpp"
#include "operations/upgrade/upgrade_checks.hpp"
#include "operations/upgrade/upgrade_facts.hpp"
#include "operations/upgrade/upgrade_trial.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"
#include "services/limits.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

constexpr duration member_facts_limit = std::chrono::seconds(30);
constexpr duration upgrade_report_interval = std::chrono::seconds(1);

constexpr duration member_rehearsal_limit = std::chrono::minutes(2);

std::string failure_text(const error& why) {
    return why.detail.empty() ? why.message : why.message + ": " + why.detail;
}

task<json> rehearse_here(node_parts& here, json args) {
    if (!here.server) co_return answer(json::object());
    const auto admitted = co_await admit_named_programs(here, args);
    if (!admitted) co_return refuse(admitted.error());
    const auto outcome =
        co_await here.trial.rehearse(args.at("version").get<int>(), text_in(args, "programs"));
    if (!outcome) co_return refuse({outcome.error().code, failure_text(outcome.error())});
    json facts = {{"rehearsed", true}, {"left_behind", outcome->left_behind}};
    if (const auto& why = outcome->start_failure) facts["start_failure"] = failure_text(*why);
    if (const auto& why = outcome->schema_failure) facts["schema_failure"] = failure_text(*why);
    if (const auto& why = outcome->schema_untested) facts["schema_untested"] = failure_text(*why);
    co_return answer(std::move(facts));
}

// A daemon of an earlier release ignores "rehearse", and answers with its facts.
task<json> own_upgrade_facts(node_parts& here, json args) {
    if (flag_in(args, "rehearse")) co_return co_await rehearse_here(here, std::move(args));
    co_return answer(co_await upgrade_facts(here, std::move(args)));
}

task<json> facts_of(node_parts& here, node_id of, json args) {
    if (of == here.id()) co_return co_await own_upgrade_facts(here, std::move(args));
    const duration limit = flag_in(args, "rehearse") ? member_rehearsal_limit : member_facts_limit;
    json request = {{"command", "upgrade facts"}, {"args", std::move(args)}};
    auto told = co_await here.mesh.call(of, std::move(request), limit, {});
    if (!told) co_return refuse(told.error());
    co_return std::move(*told);
}

task<void> ask_members(node_parts& here, upgrade_view& view, std::vector<node_id> ids, json args) {
    std::vector<task<json>> all;
    all.reserve(ids.size());
    for (const node_id id : ids) all.push_back(facts_of(here, id, args));
    const auto told = co_await all_of(std::move(all));
    for (std::size_t i = 0; i < told.size(); ++i) {
        if (told[i].contains("result")) {
            view.told[ids[i]] = told[i]["result"];
            continue;
        }
        const json none = json::object();
        const json& why = told[i].contains("error") ? told[i]["error"] : none;
        view.silent[ids[i]] = why.value("message", std::string("no reason was given"));
    }
}

bool stands_in_the_way(const std::vector<finding>& findings, bool force) {
    for (const finding& f : findings)
        if (f.is == finding::verdict::refused || (f.is == finding::verdict::blocked && !force))
            return true;
    return false;
}

json refusal_of(const std::vector<finding>& findings, bool force, int to) {
    std::string detail;
    std::string hint;
    for (const finding& f : findings) {
        if (f.is != finding::verdict::refused && (f.is != finding::verdict::blocked || force))
            continue;
        detail += (detail.empty() ? "" : "\n") + f.check + ": " + f.text;
        if (hint.empty()) hint = f.hint;
    }
    return {{"message", "cannot upgrade PostgreSQL to " + std::to_string(to)},
            {"detail", detail},
            {"hint", hint}};
}

using shared_outcome = std::shared_ptr<std::optional<result<void>>>;

task<void> work_on_upgrade(node_parts& here, task<result<void>> work, shared_outcome outcome) {
    auto done = co_await std::move(work);
    outcome->emplace(std::move(done));
    here.changes.notify();
}

// The daemon goes on where the command is ended.
task<result<void>> watch_upgrade(node_parts& here, task<result<void>> work,
                                 net::progress_sink progress, std::string step) {
    const auto outcome = std::make_shared<std::optional<result<void>>>();
    async::spawn(here.loop.get_executor(), work_on_upgrade(here, std::move(work), outcome));
    while (!*outcome) {
        const std::string text = step.empty() ? here.upgrade.doing() : step;
        if (progress && !text.empty()) progress({{"step", "upgrade"}, {"text", text}});
        if (here.upgrade.under_way() && here.upgrade.aborted()) co_await here.trial.call_off();
        if (*outcome) break;
        co_await here.changes.next(platform::boot_now() + upgrade_report_interval);
    }
    co_return std::move(**outcome);
}

// Its own checks. Afterwards the upgrade is prepared, unless they refuse it.
task<finding> ask_pg_upgrade(node_parts& here, const upgrade_view& view, const json& args,
                             net::progress_sink progress) {
    upgrade_wish wish;
    wish.to = view.to;
    wish.named_programs = text_in(args, "programs");
    wish.programs = text_in(view.told.at(here.id()), "programs");
    for (const json& name : member_of(view.old, "column_options"))
        wish.column_options.push_back(name.get<std::string>());
    wish.by = text_in(args, "by");
    task<repld::result<void>> work = here.upgrade.prepare(std::move(wish));
    const auto prepared = co_await watch_upgrade(here, std::move(work), std::move(progress), "");
    finding told;
    told.check = "pg_upgrade";
    told.text = "its own checks find nothing";
    if (prepared && !here.upgrade.warnings().empty()) {
        told.is = finding::verdict::warning;
        told.text = "its own checks find nothing that prevents the upgrade";
        for (const std::string& text : here.upgrade.warnings()) told.text += "\n" + text;
    }
    if (prepared) co_return told;
    told.is = finding::verdict::refused;
    told.text = to_string(prepared.error());
    told.hint = prepared.error().hint;
    co_return told;
}

task<result<void>> ask_for_rehearsals(node_parts& here, std::vector<node_id> ids, json args,
                                      std::shared_ptr<upgrade_view> view) {
    args["rehearse"] = true;
    co_await ask_members(here, *view, std::move(ids), std::move(args));
    co_return result<void>();
}

// Adds the findings of pg_upgrade's checks and of the rehearsals. True: the upgrade is prepared.
// The standbys come first, so that a prepared upgrade waits for no other node. The primary's
// rehearsal may take long and comes last, where `cluster abort` ends it.
task<bool> prepare_and_rehearse(node_parts& here, const upgrade_view& view, command_call call,
                                json request, std::vector<finding>& findings) {
    const auto answers = std::make_shared<upgrade_view>();
    answers->primary = here.id();
    answers->to = view.to;
    std::vector<node_id> standbys;
    for (const member& m : here.state()->members)
        if (m.role == node_role::data && m.id != here.id()) standbys.push_back(m.id);
    task<result<void>> others = ask_for_rehearsals(here, std::move(standbys), request, answers);
    static_cast<void>(co_await watch_upgrade(here, std::move(others), call.progress,
                                             "tests the new version on the standbys"));
    findings.push_back(co_await ask_pg_upgrade(here, view, call.args, call.progress));
    if (findings.back().is == finding::verdict::refused) co_return false;
    task<result<void>> own = ask_for_rehearsals(here, {here.id()}, request, answers);
    static_cast<void>(co_await watch_upgrade(here, std::move(own), call.progress,
                                             "tests the new version on the primary"));
    answers->state = here.state();
    if (here.upgrade.aborted())
        findings.push_back({"operation", finding::verdict::refused, "the upgrade was aborted"});
    else
        for (finding& each : check_rehearsal(*answers)) findings.push_back(std::move(each));
    co_return true;
}

// What every node is told about the request.
json programs_request(const node_parts& here, const command_call& call) {
    const member* asking = here.state()->find(call.from);
    return {{"version", call.args.at("to").get<int>()},
            {"programs", call.args.value("programs", std::string())},
            {"by", call.args.value("by", std::string())},
            {"from_witness", asking != nullptr && asking->role == node_role::witness}};
}

task<json> upgrade_prepared(node_parts& here, command_call call, json result) {
    const std::string to = std::to_string(call.args.at("to").get<int>());
    here.tell({severity::notice,
               "",
               call.args.value("by", std::string()) + " asks for an upgrade of PostgreSQL to " + to,
               {}});
    task<repld::result<void>> work = here.upgrade.carry_out();
    const auto done = co_await watch_upgrade(here, std::move(work), std::move(call.progress), "");
    if (!done) co_return refuse(done.error());
    const auto interrupted = here.upgrade.interrupted() / std::chrono::milliseconds(1);
    result["interrupted_ms"] = interrupted;
    result["text"] = "PostgreSQL " + to + " serves; writes were interrupted for " +
                     std::to_string(interrupted) + " ms. The standbys follow one after the other";
    result["logs"] = upgrade_logs(here, "upgrade").string();
    result["warnings"] = here.upgrade.warnings();
    json reply = answer(std::move(result));
    for (const std::string& text : here.upgrade.warnings())
        reply["notices"].push_back("pg_upgrade: " + text);
    co_return reply;
}

}  // namespace

task<json> api_upgrade_facts(node_parts& here, command_call call) {
    if (call.from != here.leader())
        co_return refuse({errc::refused, "only the primary's node may prepare an upgrade here"});
    co_return co_await own_upgrade_facts(here, std::move(call.args));
}

task<json> api_upgrade(node_parts& here, command_call call) {
    if (call.args.value("drop_old", false)) co_return co_await drop_old_data(here, std::move(call));
    const int to = call.args.at("to").get<int>();
    const bool force = call.args.value("force", false);
    const bool dry_run = call.args.value("dry_run", false);
    const json request = programs_request(here, call);
    if (here.upgrade.under_way())
        co_return refuse({errc::refused, "an upgrade of PostgreSQL is under way already",
                          here.upgrade.doing(), "See \"replctl cluster show\"."});
    if (const auto free = here.operations.check(operation::kind::upgrade); !free)
        co_return refuse(free.error());
    here.log.info(text_in(request, "by") + " asks for the checks of an upgrade to PostgreSQL " +
                  std::to_string(to));
    if (call.progress) call.progress({{"step", "checks"}, {"text", "looks at every node"}});
    co_await here.server->look();
    upgrade_view view;
    view.primary = here.id();
    view.to = to;
    const auto old = co_await ask_old_server(here);
    if (old)
        view.old = *old;
    else
        view.old_silent = old.error().message + " " + old.error().detail;
    json question = request;
    for (const char* key : {"extensions", "extension_versions"})
        if (old) question[key] = (*old)[key];
    std::vector<node_id> members;
    for (const member& m : here.state()->members) members.push_back(m.id);
    co_await ask_members(here, view, std::move(members), std::move(question));
    const node_view core = here.core.core().view();
    view.state = here.state();
    view.writable = core.writable && here.leads();
    view.voters_reached = core.reached;
    auto findings = check_major_upgrade(view);
    // pg_upgrade's checks take the longest, and need the programs that the others have found.
    bool prepared = false;
    if (!stands_in_the_way(findings, force))
        prepared = co_await prepare_and_rehearse(here, view, call, request, findings);
    if (prepared && !dry_run && !stands_in_the_way(findings, force)) {
        // The rehearsals may have taken many minutes.
        const auto again = co_await ask_old_server(here);
        if (again) view.old = *again;
        const node_view now = here.core.core().view();
        view.state = here.state();
        view.writable = now.writable && here.leads();
        view.voters_reached = now.reached;
        auto rechecked = check_major_upgrade(view);
        if (stands_in_the_way(rechecked, force)) findings = std::move(rechecked);
    }
    std::string left;
    if (prepared && (dry_run || stands_in_the_way(findings, force))) {
        co_await here.upgrade.forget();
        left = here.upgrade.doing();
    }
    json measured;
    if (dry_run && call.args.value("measure", false) && !stands_in_the_way(findings, force)) {
        auto tried = co_await measure_upgrade(here, view, request, call.progress);
        findings.push_back(std::move(tried.told));
        measured = std::move(tried.figures);
    }
    const bool refused = stands_in_the_way(findings, force);
    json result = {{"to", to},
                   {"primary", here.config.node.name},
                   {"checks", encode(findings)},
                   {"dry_run", dry_run}};
    if (!measured.is_null()) result["measured"] = std::move(measured);
    if (refused) {
        result["refused"] = refusal_of(findings, force, to);
        result["text"] = result["refused"]["message"];
        co_return answer(std::move(result), exit_code_of(errc::refused));
    }
    if (dry_run) {
        result["text"] = "would upgrade PostgreSQL to " + std::to_string(to);
        json reply = answer(std::move(result));
        if (!left.empty()) reply["notices"] = json::array({left});
        co_return reply;
    }
    co_return co_await upgrade_prepared(here, std::move(call), std::move(result));
}

}  // namespace repld
