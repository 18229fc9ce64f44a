// set_commit_rule(): changes synchronous_standby_names and sees the change in effect (R20, R21).
//
// Three kinds of process have copies of the setting. Each walsender releases the commits that wait
// for it. The checkpointer decides whether commits wait at all. A session only shows the file. A
// walsender that is in both lists does not show which one it uses. So a change from one list to
// another passes through the hold, under which every walsender shows nothing and no commit is
// acknowledged.
#include "postgres/server/control/commit_rule.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <csignal>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/list_note.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/session/reload.hpp"
#include "postgres/server/session/repair_session.hpp"
#include "process/pidfd.hpp"

namespace repld::postgres {

// Commits of repld's own, which show whether commits wait for a standby (R21).

// Commits again and again on a session of its own until stop(). Each commit writes one WAL record
// without effect. A wait is never cancelled, since PostgreSQL then reports success. The destructor
// ends a waiting session by SIGTERM.
class commit_probe {
public:
    // Errors: those of connection::open.
    [[nodiscard]] static task<result<std::unique_ptr<commit_probe>>> start(conninfo where,
                                                                           duration limit);
    ~commit_probe();
    commit_probe(const commit_probe&) = delete;
    commit_probe& operator=(const commit_probe&) = delete;

    [[nodiscard]] int backend_pid() const noexcept;
    [[nodiscard]] unsigned commits() const noexcept;  // acknowledged so far
    // The current commit is the last one.
    void stop() noexcept;
    [[nodiscard]] bool ended() const noexcept;  // no commit is in progress any more

private:
    struct shared;
    explicit commit_probe(std::shared_ptr<shared> s);
    static task<void> run(std::shared_ptr<shared> s);
    std::shared_ptr<shared> shared_;
};

// One change of synchronous_standby_names, from the first look to the last.

inline constexpr const char* rule_setting_name = "synchronous_standby_names";

// The facts that show that a rule is in effect.
struct wanted_view {
    std::string setting{};
    std::vector<std::string> names{};
    bool checkpointer = true;  // must have read the file
    bool probe = false;        // must be seen waiting
    bool owners = false;       // any value that the owner's files have
    // With `owners`: the earlier value of repld's, and when sessions had read it. Empty: none.
    std::string taken_back{};
    std::string loaded{};

    [[nodiscard]] bool fits(const rule_view& seen) const {
        if (!owners) return seen.setting == setting;
        return taken_back.empty() || seen.setting != taken_back || seen.loaded != loaded;
    }
};

struct rule_keeper::rule_change {
    rule_keeper& of;
    boot_time deadline;
    std::optional<reload_watch> checkpointer{};
    bool checkpointer_done = false;
    pid_t checkpointer_pid = 0;             // at the last look
    std::vector<pid_t> ended{};             // walsenders that were told to end
    std::unique_ptr<commit_probe> probe{};  // released by the rule after the hold

    task<result<rule_view>> look(boot_time until_when);
    task<result<void>> reload_with(std::string setting, boot_time until_when);
    task<result<void>> apply(std::string setting, boot_time until_when);
    result<void> nudge();
    task<result<void>> kick(boot_time until_when);
    task<result<void>> release_waiting(boot_time until_when);
    task<result<void>> await_effect(wanted_view wanted, boot_time until_when);
    task<result<void>> end_stragglers(std::vector<sender_facts> late, boot_time until_when);
    task<error> not_in_effect(wanted_view wanted, std::optional<rule_view> last);
    task<result<void>> pass_hold(rule_view before);
    task<result<void>> put_back(std::string setting);
    task<result<void>> hold_and_see(rule_view before, boot_time limit);
    task<result<rule_effect>> hold();
    task<result<rule_effect>> run(std::string setting, std::vector<std::string> names);
    task<result<rule_effect>> finish(bool primary, boot_time ended_at);
    [[nodiscard]] bool is_known(const rule_view& seen) const;

    task<result<std::string>> hold_that_keeps(boot_time until_when);
    task<result<rule_effect>> give_back();
};

namespace {

using namespace std::chrono_literals;

// The message needs a transaction number, so its commit waits. It is WAL at any wal_level and
// changes no table.
constexpr const char* commit_sql =
    "SET synchronous_commit = on; SELECT pg_logical_emit_message(true, 'repld', 'probe')";
constexpr duration probe_pause_min = 1ms;
constexpr duration probe_pause_max = 20ms;
// The session is ended, never timed out: a time-out would cancel the wait.
constexpr duration longest_wait = 24h;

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

constexpr duration note_limit = std::chrono::seconds(2);

// A look lists every session, so a long wait must not repeat it at full speed.
duration look_interval(boot_time begun) {
    return std::clamp<duration>((platform::boot_now() - begun) / 50, rule_look_again, 20ms);
}

}  // namespace

struct commit_probe::shared {
    shared(std::unique_ptr<connection> l, asio::any_io_executor executor)
        : link(std::move(l)), pause(executor) {
        auto opened = process::process_watch::open(executor, link->backend_pid());
        if (opened) session.emplace(std::move(*opened));
    }
    std::unique_ptr<connection> link;
    asio::steady_timer pause;
    std::optional<process::process_watch> session{};
    unsigned commits = 0;
    bool stopped = false;
    bool ended = false;
};

commit_probe::commit_probe(std::shared_ptr<shared> s) : shared_(std::move(s)) {}

commit_probe::~commit_probe() {
    stop();
    // Without the signal a waiting backend does not notice that its client has gone.
    if (!shared_->ended) static_cast<void>(shared_->session->send(SIGTERM).has_value());
}

int commit_probe::backend_pid() const noexcept {
    return shared_->link->backend_pid();
}

unsigned commit_probe::commits() const noexcept {
    return shared_->commits;
}

void commit_probe::stop() noexcept {
    shared_->stopped = true;
    shared_->pause.cancel();
}

bool commit_probe::ended() const noexcept {
    return shared_->ended;
}

task<void> commit_probe::run(std::shared_ptr<shared> s) {
    duration pause = probe_pause_min;
    while (!s->stopped) {
        auto done = co_await s->link->query_simple(commit_sql, longest_wait);
        if (!done) break;
        ++s->commits;
        if (s->stopped) break;
        s->pause.expires_after(pause);
        co_await s->pause.async_wait(as_result);
        pause = std::min(pause * 2, probe_pause_max);
    }
    s->ended = true;
}

task<result<std::unique_ptr<commit_probe>>> commit_probe::start(conninfo where, duration limit) {
    auto opened = co_await open_for_repair(where.to_string(), limit);
    if (!opened) co_return std::move(opened).error();
    auto executor = co_await asio::this_coro::executor;
    auto made = std::make_shared<shared>(std::move(*opened), executor);
    if (!made->session) {
        co_return error{errc::unreachable,
                        "the session that tests synchronous commit was terminated"};
    }
    asio::co_spawn(executor, run(made), asio::detached);
    co_return std::unique_ptr<commit_probe>(new commit_probe(std::move(made)));
}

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
    auto done = co_await of.link_.disk_statement_until(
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
        of.server_.note(note_level::warning,
                        fmt::format("terminating {}, which has not reloaded the configuration",
                                    describe({sender})));
        std::string end = fmt::format("SELECT pg_terminate_backend({})", sender.pid);
        auto done = co_await of.link_.statement_until(std::move(end), until_when);
        if (!done) co_return std::move(done).error();
    }
    co_return result<void>{};
}

task<error> rule_keeper::rule_change::not_in_effect(wanted_view wanted,
                                                    std::optional<rule_view> last) {
    error e = time_is_up("confirm that the new synchronous_standby_names is in effect");
    if (!last) {
        e.detail = "PostgreSQL did not respond.";
        co_return e;
    }
    if (!wanted.fits(*last)) {
        e.detail = fmt::format("Sessions still see {}.", quote_literal(last->setting));
        std::string why = "SELECT error FROM pg_file_settings WHERE error IS NOT NULL LIMIT 1";
        const auto rows =
            co_await of.link_.statement_until(std::move(why), platform::boot_now() + reason_limit);
        if (rows && rows->size() == 1)
            e.detail += fmt::format(" A configuration file has an error: {}.",
                                    rows->at(0, std::size_t{0}).value_or(""));
        co_return e;
    }
    const auto late = wanted.owners ? std::vector<sender_facts>() : behind(*last, wanted.names);
    if (!late.empty()) {
        e.detail = fmt::format("The change has not been applied by {}.", describe(late));
    } else {
        e.detail = fmt::format(
            "The change has not been applied by the checkpointer (process {}, wait event \"{}\").",
            last->checkpointer, last->checkpointer_wait);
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
        co_await pause_for(look_interval(begun));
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
    const boot_time limit =
        platform::boot_now() + rule_put_back_limit + of.server_.settings.disk_allowance();
    auto back = co_await apply(std::move(setting), limit);
    if (back && lists) back = co_await release_waiting(limit);
    // A server that ignores reloads has not read the hold either.
    if (back || back.error().code == errc::configuration) co_return back;
    error e = back.error();
    e.detail += (e.detail.empty() ? "" : " ") +
                std::string("Commits may block until synchronous_standby_names is set again.");
    of.server_.note(note_level::warning, fmt::format("{}: {}", e.message, e.detail));
    co_return e;
}

task<result<void>> rule_keeper::rule_change::pass_hold(rule_view before) {
    // A checkpointer that has just read an empty setting, and is delayed before it acts on it,
    // would later release every commit. One that is busy would not take up the hold in time. No
    // commit waits while this is checked.
    if (before.setting.empty() || of.defined_in_ != of.link_.life()) {
        const boot_time begun = platform::boot_now();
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
            co_await pause_for(look_interval(begun));
        }
    }
    const boot_time limit = std::min(
        deadline, platform::boot_now() + hold_at_most + of.server_.settings.disk_allowance());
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
            co_return error{errc::refused, "repld has only just regained access to PostgreSQL"};
        if (passed(deadline))
            co_return error{
                errc::timed_out,
                "cannot verify that the walsenders use the new synchronous_standby_names",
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
    const auto now = begin_change(deadline);
    if (rule.hold) co_return co_await now->hold();
    if (rule.owners) co_return co_await now->give_back();
    auto listed = names_in(rule, names);
    co_return co_await now->run(std::move(setting), std::move(listed));
}

task<result<rule_effect>> rule_keeper::give_back(boot_time deadline) {
    const auto now = begin_change(deadline);
    co_return co_await now->give_back();
}

std::shared_ptr<rule_keeper::rule_change> rule_keeper::begin_change(boot_time deadline) {
    auto change = std::make_shared<rule_change>(*this, deadline);
    change_ = change;
    return change;
}

task<void> rule_keeper::await_change(boot_time deadline) {
    const boot_time begun = platform::boot_now();
    while (!change_.expired() && !passed(deadline)) co_await pause_for(look_interval(begun));
}

// In asynchronous mode synchronous_standby_names belongs to the owner. A hold replaces it for a
// while. Afterwards repld's entry in postgresql.auto.conf is removed.

task<bool> rule_keeper::is_own_list(std::string in_effect, duration limit) {
    if (is_own_rule(in_effect)) co_return in_effect != owners_list_;
    if (!is_unmarked_list(in_effect)) co_return false;
    std::function<result<bool>()> look = [directory = server_.settings.data_directory, in_effect] {
        const auto stored = read_auto_setting(directory, rule_setting_name);
        return result<bool>(stored && *stored == in_effect && is_own_entry(directory, in_effect));
    };
    const auto own = co_await server_.looking.run(std::move(look), limit);
    co_return own&&* own;
}

// After the upgrade of a member. Runs in the background.
void rule_keeper::note_lists_soon(std::string_view in_effect) {
    if (lists_noted_ || is_unmarked_list(in_effect)) return;
    lists_noted_ = true;
    const auto work = [](std::shared_ptr<server_base> held) -> task<void> {
        const auto done = co_await held->disk.run(
            async::job(note_lists_of_member, held->settings.data_directory), note_limit);
        if (!done)
            held->note(note_level::warning,
                       fmt::format("{} {}", done.error().message, done.error().detail));
    };
    asio::co_spawn(server_.executor, work(server_.shared_from_this()), asio::detached);
}

task<result<std::optional<std::string>>> rule_keeper::entry_for(commit_rule rule,
                                                                std::string setting,
                                                                boot_time deadline) {
    if (!rule.hold && !rule.owners) co_return std::optional<std::string>(std::move(setting));
    std::function<result<std::optional<std::string>>()> owners_part =
        [directory = server_.settings.data_directory] {
            auto stored = read_auto_setting(directory, rule_setting_name);
            if (stored && *stored && is_own_entry(directory, **stored))
                *stored = kept_by_hold(**stored);
            return stored;
        };
    auto entry = co_await server_.looking.run(std::move(owners_part), until(deadline));
    if (!entry) co_return std::move(entry).error();
    if (rule.hold) *entry = hold_setting(*entry);
    co_return std::move(*entry);
}

task<result<std::string>> rule_keeper::rule_change::hold_that_keeps(boot_time until_when) {
    commit_rule hold;
    hold.hold = true;
    auto entry = co_await of.entry_for(std::move(hold), std::string(), until_when);
    if (!entry) co_return std::move(entry).error();
    co_return std::move(**entry);
}

task<result<rule_effect>> rule_keeper::rule_change::give_back() {
    if (auto ended_all = co_await of.link_.end_abandoned(rule_setting_name, deadline); !ended_all)
        co_return std::move(ended_all).error();
    auto before = co_await look(deadline);
    if (!before) co_return std::move(before).error();
    const bool primary = !before->in_recovery;
    const bool ours = co_await of.is_own_list(before->setting, until(deadline));
    if (!ours && is_known(*before)) co_return co_await finish(primary, {});
    commit_rule owners;
    owners.owners = true;
    auto entry = co_await of.entry_for(std::move(owners), std::string(), deadline);
    if (!entry) co_return std::move(entry).error();
    of.proven_ = {};
    of.defined_in_ = {};
    setting_changes change{{rule_setting_name, std::move(*entry)}};
    auto changed = co_await of.running_.change(std::move(change), deadline);
    if (!changed) co_return std::move(changed).error();
    if (auto told = nudge(); !told) co_return std::move(told).error();
    wanted_view wanted;
    wanted.owners = true;
    if (ours) wanted.taken_back = before->setting;
    wanted.loaded = before->loaded;
    auto seen = co_await await_effect(std::move(wanted), deadline);
    if (!seen) co_return std::move(seen).error();
    if (primary && ours)
        if (auto gone = co_await release_waiting(deadline); !gone)
            co_return std::move(gone).error();
    auto effect = co_await finish(primary, platform::boot_now());
    // The owner may have copied a list of repld's into a file of their own. It is then not repld's
    // to change.
    if (effect && is_own_rule(of.proven_.setting)) of.owners_list_ = of.proven_.setting;
    co_return effect;
}

}  // namespace repld::postgres
