// `standby switchover` (R38): the daemon's half. It makes the checks. Then the core carries out the
// plan, and this code only reports the progress. The switchover goes on if nobody listens.
#include "checks/own_facts.hpp"
#include "checks/own_reach.hpp"
#include "checks/server_facts.hpp"
#include "commands/remedies.hpp"
#include "commands/table.hpp"
#include "core/quorum.hpp"
#include "core/units.hpp"
#include "operations/switchover/planned_command.hpp"
#include "operations/switchover/switchover_checks.hpp"
#include "operations/switchover/switchover_target.hpp"
#include "platform/boottime.hpp"
#include "poolers/pooler_checks.hpp"
#include "postgres/datadir/foreign_folders.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"
#include "status/node_status.hpp"
#include "status/status_exchange.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

constexpr duration look_interval = std::chrono::milliseconds(100);
constexpr std::int64_t stop_seconds_max = 600;

std::int64_t milliseconds(duration d) {
    return d / std::chrono::milliseconds(1);
}

// The refusal, with one line for each finding that prevents the switchover.
error refused_by(const std::vector<finding>& findings, const std::string& target, bool force) {
    error e{errc::refused, "cannot switch over to \"" + target + "\"", "", ""};
    for (const finding& f : findings) {
        if (f.is != finding::verdict::refused && (f.is != finding::verdict::blocked || force))
            continue;
        e.detail += (e.detail.empty() ? "" : "\n") + f.check + ": " + f.text;
        if (e.hint.empty()) e.hint = f.hint;
    }
    return e;
}

// The facts of every data node that answers. If its server does not, they have the failure.
task<std::map<node_id, json>> all_facts(node_parts& here) {
    std::map<node_id, json> all;
    const std::vector<member> members = here.state()->members;
    for (const member& m : members) {
        if (m.role != node_role::data) continue;
        json facts = co_await facts_of_node(here, m.id);
        if (facts.is_object()) all[m.id] = std::move(facts);
    }
    co_return all;
}

switchover_view switchover_view_of(const node_parts& here, node_id to,
                                   const std::map<node_id, json>& facts) {
    switchover_view v;
    v.state = here.state();
    v.from = here.config.node.id;
    v.to = to;
    const node_view core = here.core.core().view();
    v.from_writable = core.writable;
    v.voters_reached = core.reached;
    for (const auto& link : here.mesh.links())
        if (link.peer == to) v.to_reachable = link.up && here.core.core().is_answered_by(to);
    const postgres::observation& seen = here.server->last();
    v.standbys_known = !seen.by_files;
    for (const standby_seen& s : seen.core.standbys) {
        if (s.id != to) continue;
        v.to_streaming = true;
        v.lag_bytes = seen.wal_end > s.flushed ? seen.wal_end.value - s.flushed.value : 0;
    }
    v.facts = facts;
    return v;
}

using shared_asked = std::shared_ptr<asked_switchover>;

// A dry run changes nothing that could be undone. A plan that begins is in the register, and is
// cancelled there.
shared_asked note_asked(node_parts& here, node_id to, const json& args) {
    if (!args.value("dry_run", false) && args.value("planned", nonce{0}) == 0)
        return here.asked.add(to, args.value("by", std::string()));
    auto apart = std::make_shared<asked_switchover>();
    apart->to = to;
    return apart;
}

bool is_aborted(const asked_switchover& asked) {
    return asked.at == asked_switchover::stage::aborted;
}

error aborted_error(const node_parts& here, const asked_switchover& asked) {
    return error{errc::failed_undone,
                 "the switchover to " + here.quoted_name(asked.to) + " was aborted" +
                     (asked.aborted_by.empty() ? "" : " by " + asked.aborted_by),
                 "It had not begun."};
}

// Changes with each start of its daemon; 0: there is no link.
nonce start_of(const node_parts& here, node_id id) {
    for (const auto& link : here.mesh.links())
        if (link.peer == id && link.up) return link.remote.boot;
    return 0;
}

// A person may ask for a switchover right after the start of this daemon or of the target's, or
// after a failover.
task<void> wait_for_target(node_parts& here, shared_asked asked, boot_time deadline,
                           net::progress_sink progress) {
    const node_id to = asked->to;
    asio::steady_timer pause(here.loop);
    const std::map<node_id, json> no_facts;
    std::optional<boot_time> started_at;
    std::optional<boot_time> linked_at;  // as seen here
    boot_time told_at{};
    while (here.leads() && !is_aborted(*asked)) {
        co_await here.server->look();
        const duration leading_for = here.core.core().view().leading_for;
        const boot_time now = platform::boot_now();
        switchover_view view = switchover_view_of(here, to, no_facts);
        const node_status* target = here.board.find(to);
        const bool linked = start_of(here, to) != 0;
        if (linked && target != nullptr && target->state == "starting") started_at = now;
        if (!linked) {
            // Its daemon is being restarted, or its host is gone.
            started_at = std::max(started_at, here.board.heard_at(to));
            linked_at.reset();
        } else if (!linked_at) {
            linked_at = now;
        }
        if (started_at) view.to_started_for = now - *started_at;
        if (!here.leads() || now >= deadline) co_return;
        // It answers the next heartbeat, or refuses.
        const bool answers_soon = linked_at && !view.to_reachable &&
                                  now - *linked_at < 2 * view.state->settings.heartbeat_interval;
        if (!answers_soon && !may_come_back(view, leading_for)) co_return;
        if (now - told_at >= switchover_report_interval) {
            report_wait(here, *asked, progress, "standby", here.quoted_name(to) + " can take over");
            told_at = now;
        }
        pause.expires_after(look_interval);
        co_await pause.async_wait(as_result);
    }
}

// This node, and the standbys that stream now. Others were in trouble before the switchover.
node_set expected_standbys(const node_parts& here) {
    node_set ids{here.config.node.id};
    for (const standby_seen& s : here.server->last().core.standbys) ids.insert(s.id);
    for (const member& m : here.state()->members)
        if (const node_status* s = here.board.find(m.id); s != nullptr && s->streaming)
            ids.insert(m.id);
    return ids;
}

// Returns the standbys that do not stream from `upstream`. Waits only for the `expected` ones, and
// only while their daemons are reachable.
task<std::vector<std::string>> wait_for_standbys(node_parts& here, node_id upstream,
                                                 node_set expected, boot_time deadline,
                                                 net::progress_sink progress) {
    boot_time told_at{};
    for (;;) {
        std::vector<std::string> missing;
        std::string awaited;
        for (const member& m : here.state()->members) {
            if (m.role != node_role::data || m.id == upstream || m.leaving) continue;
            const node_status own = own_status(here);
            const node_status* s = m.id == here.config.node.id ? &own : here.board.find(m.id);
            // A cascading standby follows through its own upstream.
            const bool there =
                s != nullptr && s->streaming &&
                (s->upstream == upstream ||
                 (s->upstream != 0 && s->upstream == wished_upstream(*here.state(), m.id)));
            if (there) continue;
            missing.push_back(here.quoted_name(m.id));
            if (expected.contains(m.id) && (s == &own || start_of(here, m.id) != 0))
                awaited += (awaited.empty() ? "" : ", ") + missing.back();
        }
        const boot_time now = platform::boot_now();
        if (awaited.empty() || now >= deadline) co_return missing;
        if (now - told_at >= switchover_report_interval) {
            report(progress, "standbys", "waits until " + awaited + " streams");
            told_at = now;
        }
        co_await here.changes.next(deadline);
    }
}

// After the handover the target may not be elected; then this node takes the lead back.
std::string why_undone(const node_parts& here, node_id to, bool handed_over) {
    const std::string& told = here.notes.switchover_undone();
    return told.empty() && handed_over ? here.quoted_name(to) + " was not elected in time." : told;
}

task<json> watch_switchover(node_parts& here, node_id to, json result, wait_limit limit,
                            net::progress_sink progress) {
    node_set expected = expected_standbys(here);
    using phase = switchover_plan::phase;
    const boot_time begun = platform::boot_now();
    const nonce id = here.state()->switchover ? here.state()->switchover->id : 0;
    result["operation"] = std::to_string(id);
    json steps = json::array();
    std::string told;
    boot_time stopping{};
    boot_time told_at = begun;
    const auto step = [&](const std::string& word, const std::string& text) {
        const boot_time now = platform::boot_now();
        if (told == word && now - told_at < switchover_report_interval) return;
        report(progress, word, text);
        if (told != word)
            steps.push_back(std::to_string(milliseconds(now - begun)) + " ms: " + text);
        told = word;
        told_at = now;
    };
    for (;;) {
        const boot_time now = platform::boot_now();
        const cluster_state* s = here.state();
        const node_view v = here.core.core().view();
        const bool planned = s->switchover && s->switchover->id == id;
        if (v.leader != 0 && v.leader != here.config.node.id && v.writable) {
            if (stopping == boot_time{}) stopping = begun;
            result["interrupted_ms"] = milliseconds(now - stopping);
            step("writable", here.quoted_name(v.leader) + " is writable");
            break;
        }
        if (!planned && here.leads()) {
            result["steps"] = std::move(steps);
            co_return refuse(
                {errc::failed_undone, "the switchover to " + here.quoted_name(to) + " was undone",
                 why_undone(here, to, told == "promotion"),
                 here.quoted_name(here.config.node.id) + " is the primary as before."});
        }
        if (!here.leads()) {
            step("promotion", here.quoted_name(to) + " is being elected and promoted");
        } else if (planned && here.server->holds_clients()) {
            if (here.poolers.in_switchover()) step("poolers", "pauses the poolers");
        } else if (planned && s->switchover->at == phase::preparing) {
            step("checkpoint", "writes a checkpoint on " + here.quoted_name(here.config.node.id));
        } else if (planned && s->switchover->at == phase::stopping) {
            if (stopping == boot_time{}) stopping = now;
            step("stop", "stops PostgreSQL on " + here.quoted_name(here.config.node.id));
        } else if (planned) {
            step("handover", "hands the lease over to " + here.quoted_name(to));
        }
        // The stop and the promotion end by themselves when they stall.
        if (here.leads() || v.leader == to) limit.note_progress();
        if (now >= limit.at())
            co_return refuse({errc::timed_out, "the switchover takes longer; it goes on", told,
                              "See \"replctl cluster show\"."});
        co_await here.changes.next(limit.at());
    }
    const node_id now_leads = here.core.core().view().leader;
    if (now_leads != to) {
        error why{errc::needs_person,
                  "the switchover ended with " + here.quoted_name(now_leads) + " as the primary",
                  here.quoted_name(to) + " was not elected.", "See \"replctl cluster explain\"."};
        co_return refuse(why);
    }
    const auto has_vote = [&here] { return !single_vote_is_moving(*here.state()); };
    bool vote_stays = false;  // a primary of an older release does not move it
    if (!has_vote()) {
        const survey found = co_await survey_members(here);
        vote_stays = found.reports.contains(to) && found.reports.at(to).outdated;
    }
    bool moved = vote_stays;
    if (!moved) moved = co_await here.changes.until(has_vote, limit.at());
    if (!moved)
        co_return refuse({errc::timed_out,
                          here.quoted_name(to) + " is the primary, but has no vote yet",
                          "It depends on this host until the only vote has moved.",
                          "See \"replctl cluster show\"."});
    std::vector<std::string> missing =
        co_await wait_for_standbys(here, to, std::move(expected), limit.at(), progress);
    result["steps"] = std::move(steps);
    result["text"] = here.quoted_name(to) + " is the primary; writes were interrupted for about " +
                     std::to_string(result["interrupted_ms"].get<std::int64_t>()) + " ms";
    json reply = answer(std::move(result));
    if (vote_stays)
        reply["notices"].push_back("the only vote stays on this node until repld on " +
                                   here.quoted_name(to) + " is upgraded; keep this host running");
    for (const std::string& name : missing)
        reply["notices"].push_back(name + " does not stream from " + here.quoted_name(to) + " yet");
    co_return reply;
}

// Waits for the target if it may be back in a moment, and gathers what the checks need. The view
// is valid until the next suspension.
task<result<switchover_view>> examine_switchover(node_parts& here, shared_asked asked,
                                                 boot_time able_by, net::progress_sink progress) {
    const node_id id = asked->to;
    const std::string name = here.quoted_name(id);
    std::map<node_id, json> facts;
    nonce looked_at = 0;
    do {
        co_await wait_for_target(here, asked, able_by, progress);
        if (is_aborted(*asked)) co_return aborted_error(here, *asked);
        asked->until.clear();
        report(progress, "checks", "looks at every node");
        looked_at = start_of(here, id);
        facts = co_await all_facts(here);
        // Once more if its daemon was restarted meanwhile.
    } while (start_of(here, id) != looked_at && platform::boot_now() < able_by);
    const tried to_streams = co_await try_to_stream(here, id);
    const json configuration = co_await own_configuration(here);
    // The standbys of this server are judged by now, not by the last look: a standby that came back
    // since then would be refused.
    co_await here.server->look();
    co_await here.foreign_slots.remember();
    if (is_aborted(*asked)) co_return aborted_error(here, *asked);
    if (!here.leads() || here.state()->find(id) == nullptr) {
        // Usually another switchover began at the same time and was quicker.
        const json other = here.state()->switchover ? describe_operation(*here.state()) : json();
        const std::string changed =
            !other.is_null() ? "operation " + text_in(other, "id") +
                                   " was begun: a switchover to \"" + text_in(other, "to") + "\""
            : here.leader() != 0 && !here.leads()
                ? here.quoted_name(here.leader()) + " has become the primary"
                : "the cluster has changed";
        co_return error{errc::refused, "cannot switch over to " + name,
                        "While its nodes were looked at " + changed + ".", "Try again."};
    }
    switchover_view view = switchover_view_of(here, id, facts);
    if (!to_streams.ok) view.to_refuses = to_streams.failure;
    view.file_errors = judge_files(configuration);
    co_return view;
}

error no_such_node(const node_parts& here, const std::string& name) {
    std::string names;
    for (const member& m : here.state()->members)
        if (m.role == node_role::data && m.id != here.config.node.id)
            names += (names.empty() ? "" : ", ") + m.name;
    return {errc::usage, "there is no node \"" + name + "\"",
            "The standbys of this cluster are: " + names + "."};
}

// For --if-needed: the target is the writable primary, or this very switchover is scheduled.
std::optional<json> switched_before(const node_parts& here, const member& to, const json& args) {
    const cluster_state& state = *here.state();
    if (!args.value("if_needed", false) || state.switchover) return std::nullopt;
    if (to.id == here.id() && here.core.core().view().writable)
        return already_done({{"to", to.name}}, "\"" + to.name + "\" is already the primary");
    if (state.planned && state.planned->to == to.id &&
        state.planned->at == std::chrono::seconds(args.value("at_seconds", std::int64_t{0})))
        return already_done({{"to", to.name}}, "this switchover is already scheduled");
    return std::nullopt;
}

}  // namespace

std::optional<error> settle_switchover(const node_parts& here, json& args) {
    if (args.value("to", std::string()).empty()) {
        if (!here.server)
            return error{errc::usage, "which node is to become the primary?", "",
                         "Give --to NAME on a witness."};
        args["to"] = here.config.node.name;
    }
    const auto wait = args.value("wait_seconds", wait_seconds_default);
    const auto stop = args.value("stop_seconds", std::int64_t{0});
    if (!args.contains("wait_seconds")) args["wait_follows_progress"] = true;
    args["wait_seconds"] = wait;
    if (wait < 1 || wait > wait_seconds_max)
        return error{errc::usage, "--wait lies between 1s and 1d"};
    if (stop < 0 || stop > stop_seconds_max)
        return error{errc::usage, "--timeout lies between 1s and 10min"};
    return std::nullopt;
}

task<json> api_switchover(node_parts& here, command_call call) {
    const auto to = call.args.at("to").get<std::string>();
    const auto stop = call.args.value("stop_seconds", std::int64_t{0});
    const member* target = here.state()->find(to);
    if (target == nullptr) co_return refuse(no_such_node(here, to));
    if (auto done = switched_before(here, *target, call.args)) co_return std::move(*done);
    const bool force = call.args.value("force", false);
    const node_id id = target->id;
    const wait_limit limit(call.args);
    shared_asked asked = note_asked(here, id, call.args);
    const bool begins_now = !call.args.value("dry_run", false) &&
                            !call.args.contains("at_seconds") && !call.args.contains("in_seconds");
    auto view = co_await examine_switchover(here, asked, limit.at(), call.progress);
    if (view && begins_now && view->facts.contains(id) && should_catch_up(view->facts.at(id)) &&
        refused_by(check_switchover(*view), to, force).detail.empty()) {
        std::string obstacle = co_await wait_for_replay(here, asked, limit, call.progress);
        view = co_await examine_switchover(here, asked, limit.at(), call.progress);
        if (view) view->replay_obstacle = std::move(obstacle);
    }
    // From here on to the order nothing is awaited.
    if (!view) co_return refuse(view.error());
    const auto& facts = view->facts;
    auto findings = check_switchover(*view);
    check_poolers(here, facts, findings);
    const error why = refused_by(findings, to, force);
    json result = {{"from", here.config.node.name},
                   {"to", to},
                   {"checks", encode(findings)},
                   {"dry_run", call.args.value("dry_run", false)}};
    if (!why.detail.empty()) {
        result["refused"] = {{"message", why.message}, {"detail", why.detail}, {"hint", why.hint}};
        result["text"] = why.message;
        co_return answer(std::move(result), exit_code_of(errc::refused));
    }
    asked->at = asked_switchover::stage::ordered;
    if (call.args.contains("at_seconds") || call.args.contains("in_seconds"))
        co_return co_await plan_later(here, id, std::move(call.args), std::move(result));
    if (call.args.value("dry_run", false)) {
        result["text"] =
            "would switch over from \"" + here.config.node.name + "\" to \"" + to + "\"";
        co_return answer(std::move(result));
    }
    here.tell(
        {severity::notice,
         "",
         call.args.value("by", std::string()) + " asks for a switchover to " + here.quoted_name(id),
         {}});
    here.notes.begin_switchover();
    switch_over order{id, std::chrono::seconds(stop), call.args.value("planned", nonce{0})};
    const auto has_poolers = [](const auto& of_node) { return of_node.second.contains("poolers"); };
    here.poolers.expect_switchover(std::any_of(facts.begin(), facts.end(), has_poolers), force);
    const auto begun = co_await here.core.request(order, commit_limit);
    asked.reset();
    here.changes.notify();
    if (!begun) co_return refuse(begun.error());
    const wait_limit end_limit(call.args);
    co_return co_await watch_switchover(here, id, std::move(result), end_limit,
                                        std::move(call.progress));
}

task<json> api_server_facts(node_parts& here, command_call) {
    json facts = co_await own_facts(here);
    co_return answer(std::move(facts));
}

}  // namespace repld
