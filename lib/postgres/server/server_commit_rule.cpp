// set_commit_rule(): changes synchronous_standby_names and sees the change in effect (R20, R21).
//
// Three kinds of process have copies of the setting. Each walsender releases the commits that wait
// for it. The checkpointer decides whether commits wait at all. A session only shows the file. A
// walsender that is in both lists does not show which one it uses. So a change from one list to
// another passes through the hold, under which every walsender shows nothing and no commit is
// acknowledged.
#include <algorithm>

#include "postgres/server/server_rule_change.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration rule_look_again = 1ms;
// If the deadline cuts a look off, the kept connection is lost, just when it is needed most.
constexpr duration rule_last_look = 3ms;
constexpr duration rule_look_limit = 250ms;
// Commits wait meanwhile. A walsender that has not read the file by then is stopped or stuck.
constexpr duration hold_at_most = 1s;
constexpr duration walsender_patience = 250ms;
// Long, since no client can write before it is done.
constexpr duration rule_put_back_limit = 5s;
constexpr duration reason_limit = 500ms;
// The limit for steps after the rule is in effect, so that its success is not lost.
constexpr duration last_limit = 100ms;
constexpr duration lists_differ_for = 50ms;
constexpr duration kicks_at_most = 500ms;
constexpr duration login_again = 200ms;

}  // namespace

task<result<rule_view>> rule_keeper::rule_change::look(boot_time until_when) {
    const pid_t pid = probe ? probe->backend_pid() : 0;
    if (checkpointer) checkpointer->look_before();
    const boot_time latest = std::max(until_when, platform::boot_now() + rule_look_limit);
    auto rows = co_await of.link_.statement_until(rule_view_sql(pid), latest);
    if (!rows) co_return std::move(rows).error();
    auto view = read_rule_view(*rows);
    if (!view) co_return view;
    checkpointer_pid = view->checkpointer;
    if (!checkpointer) co_return view;
    // After the crash of a backend there is a new checkpointer. It may have read the file when it
    // started, or not.
    if (view->checkpointer != checkpointer->pid()) {
        if (auto told = nudge(); !told) co_return std::move(told).error();
    } else if (checkpointer->taken_up(view->checkpointer_wait, view->server_version)) {
        checkpointer_done = true;
    }
    co_return view;
}

// Signals the checkpointer itself, so that the postmaster cannot delay it.
result<void> rule_keeper::rule_change::nudge() {
    checkpointer.reset();
    checkpointer_done = false;
    auto begun = reload_watch::begin(of.server_.executor, checkpointer_pid);
    if (!begun) return std::move(begun).error();
    checkpointer = *begun;
    return {};
}

// A walsender that takes up a list does not release the waiting commits. It does so when its
// standby reports, and a standby reports when it has flushed something new, or every ten seconds.
// While all clients wait, only this message is new.
task<result<void>> rule_keeper::rule_change::kick(boot_time until_when) {
    auto done = co_await of.link_.statement_until(
        "SELECT pg_logical_emit_message(true, 'repld', 'release')", until_when);
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

// The postmaster signals one process after the other, and a walsender that has not read the new
// list releases nothing when its standby reports.
task<result<void>> rule_keeper::rule_change::release_waiting(boot_time until_when) {
    const boot_time begun = platform::boot_now();
    duration pause = rule_look_again;
    for (;;) {
        const auto view = co_await look(until_when);
        // Under an empty list the checkpointer releases them.
        if (!view || view->setting.empty()) co_return result<void>{};
        const duration passed_by = platform::boot_now() - begun;
        const bool done = view->commits_waiting == 0 && passed_by > lists_differ_for;
        if (done || passed_by > kicks_at_most) co_return result<void>{};
        if (view->commits_waiting > 0)
            if (auto kicked = co_await kick(until_when); !kicked) co_return kicked;
        co_await pause_for(pause);
        pause *= 2;
    }
}

task<result<void>> rule_keeper::rule_change::reload_with(std::string setting,
                                                         boot_time until_when) {
    of.proven_ = {};
    of.owners_list_.clear();
    if (setting.empty()) of.defined_in_ = {};
    setting_changes change{{rule_setting_name, std::move(setting)}};
    co_return co_await of.running_.change(std::move(change), until_when);
}

task<result<void>> rule_keeper::rule_change::apply(std::string setting, boot_time until_when) {
    auto done = co_await reload_with(std::move(setting), until_when);
    if (!done) co_return done;
    co_return nudge();
}

task<result<void>> rule_keeper::rule_change::end_stragglers(std::vector<sender_facts> late,
                                                            boot_time until_when) {
    for (const auto& sender : late) {
        if (std::find(ended.begin(), ended.end(), sender.pid) != ended.end()) continue;
        ended.push_back(sender.pid);
        of.server_.note(
            note_level::warning,
            "ending " + describe({sender}) + ", which does not take up the changed configuration");
        std::string end = "SELECT pg_terminate_backend(" + std::to_string(sender.pid) + ")";
        auto done = co_await of.link_.statement_until(std::move(end), until_when);
        if (!done) co_return std::move(done).error();
    }
    co_return result<void>{};
}

task<error> rule_keeper::rule_change::not_in_effect(wanted_view wanted,
                                                    std::optional<rule_view> last) {
    error e = time_is_up("see the commit rule of PostgreSQL in effect");
    if (!last) {
        e.detail = "PostgreSQL did not answer.";
        co_return e;
    }
    if (!wanted.fits(*last)) {
        e.detail = "Sessions still have " + quote_literal(last->setting) + ".";
        std::string why = "SELECT error FROM pg_file_settings WHERE error IS NOT NULL LIMIT 1";
        const auto rows =
            co_await of.link_.statement_until(std::move(why), platform::boot_now() + reason_limit);
        if (rows && rows->size() == 1)
            e.detail +=
                " A configuration file has an error: " + rows->at(0, std::size_t{0}).value_or("") +
                ".";
        co_return e;
    }
    const auto late = wanted.owners ? std::vector<sender_facts>() : behind(*last, wanted.names);
    if (!late.empty()) {
        e.detail = "Not taken up by " + describe(late) + ".";
    } else {
        e.detail = "Not taken up by the checkpointer (process " +
                   std::to_string(last->checkpointer) + ", waits for \"" + last->checkpointer_wait +
                   "\").";
    }
    co_return e;
}

task<result<void>> rule_keeper::rule_change::await_effect(wanted_view wanted,
                                                          boot_time until_when) {
    const boot_time begun = platform::boot_now();
    std::optional<rule_view> last;
    for (;;) {
        auto view = co_await look(until_when);
        if (view) {
            const auto late =
                wanted.owners ? std::vector<sender_facts>() : behind(*view, wanted.names);
            const bool probe_ok = !wanted.probe || view->probe_waits();
            const bool checkpointer_ok = !wanted.checkpointer || checkpointer_done;
            if (wanted.fits(*view) && late.empty() && probe_ok && checkpointer_ok)
                co_return result<void>{};
            if (!late.empty() && platform::boot_now() - begun > walsender_patience) {
                auto told = co_await end_stragglers(late, until_when);
                if (!told) co_return told;
            }
            last = std::move(*view);
        } else if (!passed(until_when)) {
            co_return std::move(view).error();
        }
        if (until(until_when) < rule_last_look)
            co_return co_await not_in_effect(wanted, std::move(last));
        co_await pause_for(rule_look_again);
    }
}

task<result<void>> rule_keeper::rule_change::hold_and_see(rule_view before, boot_time limit) {
    auto keeps = co_await hold_that_keeps(limit);
    if (!keeps) co_return std::move(keeps).error();
    wanted_view wanted;
    wanted.setting = std::move(*keeps);
    wanted.checkpointer = before.setting.empty();
    if (auto applied = co_await apply(wanted.setting, limit); !applied) co_return applied;
    auto seen = co_await await_effect(wanted, limit);
    if (!seen) co_return seen;
    // The next steps rely on the hold. So a commit shows that it really works.
    auto where = co_await of.link_.target(limit);
    if (!where) co_return std::move(where).error();
    auto started = co_await commit_probe::start(*where, until(limit));
    if (!started) co_return std::move(started).error();
    probe = std::move(*started);
    wanted.probe = true;
    seen = co_await await_effect(wanted, limit);
    probe->stop();
    co_return seen;
}

// Under the hold no client could write, and the register covers the earlier rule.
task<result<void>> rule_keeper::rule_change::put_back(std::string setting) {
    const bool lists = !setting.empty();
    const boot_time limit = platform::boot_now() + rule_put_back_limit;
    auto back = co_await apply(std::move(setting), limit);
    if (back && lists) back = co_await release_waiting(limit);
    // A server that ignores reloads has not read the hold either.
    if (back || back.error().code == errc::configuration) co_return back;
    error e = back.error();
    e.detail += (e.detail.empty() ? "" : " ") +
                std::string("PostgreSQL may hold every commit until its commit rule is set again.");
    of.server_.note(note_level::warning, e.message + ": " + e.detail);
    co_return e;
}

task<result<void>> rule_keeper::rule_change::pass_hold(rule_view before) {
    // A checkpointer that has just read an empty setting, and is delayed before it acts on it,
    // would later release every commit. No commit waits while this is checked.
    const bool emptied_lately = !before.setting.empty() && of.defined_in_ != of.link_.life();
    if (emptied_lately) {
        if (auto told = nudge(); !told) co_return told;
        wanted_view as_it_is;
        as_it_is.setting = before.setting;
        while (!checkpointer_done) {
            auto view = co_await look(deadline);
            if (!view) co_return std::move(view).error();
            if (until(deadline) < rule_last_look) {
                std::optional<rule_view> last(std::move(*view));
                co_return co_await not_in_effect(as_it_is, std::move(last));
            }
            co_await pause_for(rule_look_again);
        }
    }
    const boot_time limit = std::min(deadline, platform::boot_now() + hold_at_most);
    auto held = co_await hold_and_see(before, limit);
    if (held || is_hold(before.setting)) co_return held;
    if (auto back = co_await put_back(before.setting); !back) co_return back;
    co_return held;
}

task<result<rule_effect>> rule_keeper::rule_change::finish(bool primary, boot_time ended_at) {
    auto rows = co_await of.link_.statement_until(
        "SELECT pg_conf_load_time() AS loaded, "
        "current_setting('synchronous_standby_names') AS setting, "
        "CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END AS flushed",
        std::max(deadline, platform::boot_now() + last_limit));
    if (!rows) co_return std::move(rows).error();
    rule_effect effect;
    effect.earlier_ended = ended_at;
    if (primary) effect.position = parse_lsn(rows->text(0, "flushed")).value_or(lsn{});
    of.proven_ = {of.link_.life(), rows->text(0, "setting"), rows->text(0, "loaded"), primary};
    of.defined_in_ = rows->text(0, "setting").empty() ? process_life{} : of.link_.life();
    of.lists_noted_ = false;
    co_return effect;
}

// Commits may be acknowledged that will be lost, so the reload comes before everything else.
task<result<rule_effect>> rule_keeper::rule_change::hold() {
    auto keeps = co_await hold_that_keeps(deadline);
    if (!keeps) co_return std::move(keeps).error();
    auto told = co_await reload_with(*keeps, deadline);
    if (told) told = co_await of.link_.end_abandoned(rule_setting_name, deadline);
    if (!told) co_return std::move(told).error();
    auto now = co_await look(deadline);
    if (!now) co_return std::move(now).error();
    wanted_view wanted;
    wanted.setting = std::move(*keeps);
    wanted.checkpointer = of.defined_in_ != of.link_.life();
    if (auto nudged = nudge(); !nudged) co_return std::move(nudged).error();
    auto seen = co_await await_effect(std::move(wanted), deadline);
    if (!seen) co_return std::move(seen).error();
    const boot_time ended_at = platform::boot_now();
    co_return co_await finish(!now->in_recovery, ended_at);
}

// An earlier call saw this rule in effect, and the configuration was not read again since.
bool rule_keeper::rule_change::is_known(const rule_view& seen) const {
    return of.proven_.life == of.link_.life() && of.proven_.primary == !seen.in_recovery &&
           of.proven_.setting == seen.setting && of.proven_.loaded == seen.loaded;
}

task<result<rule_effect>> rule_keeper::rule_change::run(std::string setting,
                                                        std::vector<std::string> names) {
    if (auto ended_all = co_await of.link_.end_abandoned(rule_setting_name, deadline); !ended_all)
        co_return std::move(ended_all).error();
    auto before = co_await look(deadline);
    if (!before) co_return std::move(before).error();
    const bool primary = !before->in_recovery;
    const bool known = is_known(*before);
    // If the list comes from the owner's files, the walsenders were never checked.
    if (known && before->setting == setting && of.owners_list_.empty())
        co_return co_await finish(primary, {});
    // Under a hold in effect the walsenders already show nothing.
    const bool held = known && is_hold(before->setting);
    const bool through_hold = primary && !setting.empty();
    boot_time ended_at{};
    if (through_hold && !held) {
        if (auto passed_it = co_await pass_hold(*before); !passed_it)
            co_return std::move(passed_it).error();
        ended_at = platform::boot_now();
    }
    wanted_view wanted;
    wanted.setting = setting;
    // Walsenders of a standby serve cascading standbys and show nothing.
    if (primary) wanted.names = std::move(names);
    // From one list to another the checkpointer has nothing to do.
    wanted.checkpointer = !through_hold;
    if (auto applied = co_await apply(setting, deadline); !applied) {
        result<void> back;
        if (through_hold) back = co_await put_back(before->setting);
        co_return back ? std::move(applied).error() : std::move(back).error();
    }
    auto seen = co_await await_effect(std::move(wanted), deadline);
    if (seen && through_hold)
        seen = co_await kick(std::max(deadline, platform::boot_now() + last_limit));
    if (!seen) co_return std::move(seen).error();
    for (int i = 0; probe && !probe->ended() && i < 10; ++i) co_await pause_for(rule_look_again);
    if (!through_hold) ended_at = platform::boot_now();
    co_return co_await finish(primary, ended_at);
}

// Without a session nothing shows which rule the processes use. Asynchronous mode does not depend
// on that: a late hold only allows a few more commits that will be lost, and a late release only
// delays commits.
task<result<void>> rule_keeper::set_by_file(commit_rule rule, std::string setting,
                                            boot_time deadline) {
    // The caller would only try again.
    while (rule.needed > 0) {
        if (co_await link_.statement_until("SELECT 1", deadline))
            co_return error{errc::refused, "PostgreSQL lets repld log in only now"};
        if (passed(deadline))
            co_return error{errc::timed_out,
                            "cannot see which walsenders use the new synchronous_standby_names",
                            "repld cannot log in to PostgreSQL."};
        co_await pause_for(login_again);
    }
    proven_ = {};
    owners_list_.clear();
    defined_in_ = {};
    auto entry = co_await entry_for(std::move(rule), std::move(setting), deadline);
    if (!entry) co_return std::move(entry).error();
    setting_changes changed{{rule_setting_name, std::move(*entry)}};
    co_return co_await running_.change(std::move(changed), deadline);
}

task<result<rule_effect>> rule_keeper::set(commit_rule rule, std::string setting,
                                           member_names names, boot_time deadline) {
    rule_change now{*this, deadline};
    if (rule.hold) co_return co_await now.hold();
    if (rule.owners) co_return co_await now.give_back();
    auto listed = names_in(rule, names);
    co_return co_await now.run(std::move(setting), std::move(listed));
}

task<result<rule_effect>> rule_keeper::give_back(boot_time deadline) {
    rule_change now{*this, deadline};
    co_return co_await now.give_back();
}

task<result<rule_effect>> local_server::set_commit_rule(commit_rule rule, member_names names,
                                                        boot_time deadline) {
    const auto held = state_;
    auto setting = rule_setting(rule, names);
    if (!setting) co_return std::move(setting).error();
    if (!held->is_shut_out())
        co_return co_await held->rule.set(std::move(rule), std::move(*setting), std::move(names),
                                          deadline);
    auto changed = co_await held->rule.set_by_file(std::move(rule), std::move(*setting), deadline);
    if (!changed) co_return std::move(changed).error();
    const observation seen = co_await held->look(until(deadline));
    rule_effect effect;
    effect.earlier_ended = platform::boot_now();
    if (seen.core.state == server_state::primary) effect.position = seen.wal_end;
    co_return effect;
}

}  // namespace repld::postgres
