#include "operations/paused_server.hpp"

#include <map>

#include "core/paused_start.hpp"
#include "core/work_pause.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration own_stop_limit = std::chrono::seconds(60);
constexpr duration own_question_limit = std::chrono::seconds(3);
// Other hosts may be starting, too.
constexpr duration majority_limit = std::chrono::minutes(10);
constexpr duration majority_again = std::chrono::seconds(1);  // the others tell nothing unasked

result<void> refusal(const std::string& why) {
    return error{errc::needs_person, "PostgreSQL of this node may not be started", why,
                 "See \"replctl cluster show\"."};
}

// This daemon was started in the pause and does not lead yet.
task<result<void>> still_paused_for_us(local_node& here) {
    const cluster_state known = *here.state();
    std::map<node_id, pause_answer> answers;
    std::string leads;
    for (const member& m : known.members) {
        if (m.id == here.id()) continue;
        json request = {{"command", "cluster show"}, {"args", json::object()}};
        const auto reply =
            co_await here.mesh.call(m.id, std::move(request), own_question_limit, {});
        if (!reply) continue;
        const json seen = reply->value("result", json::object());
        const json leader = seen.value("leader", json());
        pause_answer answer{seen.value("paused", false), 0};
        for (const member& each : known.members)
            if (leader.is_string() && leader == each.name) answer.leader = each.id;
        if (answer.leader != 0 && answer.leader != here.id()) leads = leader.get<std::string>();
        answers[m.id] = answer;
    }
    switch (judge_paused_start(known, here.id(), answers)) {
        case paused_start::may: co_return result<void>();
        case paused_start::another_leads: co_return refusal("\"" + leads + "\" leads now.");
        case paused_start::unconfirmed: break;
    }
    co_return refusal("A majority has to say that the cluster is still paused for it.");
}

// The core answers this when no earlier change is under way any more. Another leader's value has
// no such pause: with it nobody is elected.
task<bool> earlier_changes_are_settled(local_node& here, pause_note note) {
    const change_settings nothing{};
    const auto settled = co_await here.core.request(nothing, commit_limit);
    const bool another_leads = here.leader() != 0 && here.leader() != here.id();
    const auto& paused = here.state()->paused;
    co_return settled.has_value() ||
        (another_leads && !(paused && paused->is_for(note.work, note.reason)));
}

}  // namespace

task<result<void>> pause_for_work(local_node& here, pause_note note, std::function<bool()> wanted) {
    const boot_time asked = platform::boot_now();
    pause_cluster order{note};
    auto done = co_await here.core.request(std::move(order), commit_limit);
    if (done || done.error().code != errc::timed_out) co_return done;
    here.log.warning("waits until it is known whether the cluster is paused: " + note.reason);
    while (!here.stopped) {
        const bool settled = co_await earlier_changes_are_settled(here, note);
        if (settled) break;
        const auto waits = judge_pause_wait(!wanted || wanted(), platform::boot_now() - asked);
        if (waits == pause_wait::called_off)
            co_return error{errc::refused, "a person has called it off"};
        if (waits == pause_wait::too_late)
            co_return error{errc::timed_out, "could not pause the cluster",
                            "No majority has answered for minutes.",
                            "See \"replctl cluster explain\"."};
        const auto news = [&here, leader = here.leader()] {
            return here.stopped || here.leader() != leader;
        };
        co_await here.changes.until(news, platform::boot_now() + majority_again);
    }
    co_return done;
}

task<result<void>> may_start_own(local_node& here) {
    const boot_time end = platform::boot_now() + majority_limit;
    for (;;) {
        here.core.feed(tick{platform::realtime_since_epoch()});
        if (here.core.core().may_start(platform::boot_now()).as_it_is) co_return result<void>();
        const auto may = co_await still_paused_for_us(here);
        const bool later = may_start_later(here.id(), here.leader());
        if (may || !later || here.stopped || platform::boot_now() >= end) co_return may;
        const auto news = [&here, leader = here.leader()] {
            return here.stopped || here.leader() != leader ||
                   here.core.core().may_start(platform::boot_now()).as_it_is;
        };
        co_await here.changes.until(news, platform::boot_now() + majority_again);
    }
}

task<result<void>> stop_own(node_parts& here) {
    co_await here.server->look();
    if (here.server->last().postmaster == 0) co_return result<void>();
    const auto stopped =
        co_await here.server->server().stop(postgres::stop_mode::fast, own_stop_limit);
    if (!stopped) co_return stopped;
    here.server->expect_no_restart();
    co_await here.server->look();
    co_return result<void>();
}

task<result<void>> start_own(node_parts& here) {
    co_await here.server->look();
    if (here.server->last().postmaster != 0) co_return result<void>();
    const auto may = co_await may_start_own(here);
    if (!may) co_return may;
    const auto up = co_await here.server->server().start_as_primary(start_limit);
    co_await here.server->look();
    co_return up;
}

}  // namespace repld
