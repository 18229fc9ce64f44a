#include "archive/archive_keeper.hpp"

#include <spdlog/fmt/fmt.h>
#include <nlohmann/json.hpp>

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

#include "archive/archive_ledger.hpp"
#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

using postgres::archive_state;
using postgres::archive_step;

// Looks at the server use the same connection. If they wait for too long, the lease is lost.
constexpr duration shared_link_limit = 1s;

constexpr const char* archiver_question = R"(
SELECT json_build_object('mode', current_setting('archive_mode'),
  'command', current_setting('archive_command'),
  'slot_bytes', pg_size_bytes(current_setting('max_slot_wal_keep_size')),
  'cleanup', current_setting('archive_cleanup_command'),
  'failed_on', CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity')
    THEN last_failed_wal ELSE '' END,
  'archived', coalesce(last_archived_wal, ''), 'failures', failed_count,
  'counted_since', coalesce(extract(epoch FROM stats_reset)::text, ''),
  'works', last_archived_time >= coalesce(last_failed_time, '-infinity'))::text
FROM pg_catalog.pg_stat_archiver)";

std::string other_copy_text(const std::string& name) {
    return fmt::format(
        "the archive rejects \"{}\" but accepts other files, so it already has a file of that name",
        name);
}

// A server that was promoted by hand has archived a number that the register left out. A restore
// asks only whether that number has a file.
bool is_as_good(archived_copy there, const std::string& name, timeline_id living) {
    const auto timeline = postgres::parse_history_name(name);
    return there == archived_copy::same ||
           (there == archived_copy::other && timeline && *timeline < living);
}

// The archiver itself knows no limit. A command that is killed may leave half a file.
constexpr duration archive_command_limit = 30s;
constexpr unsigned leftover_refusals = 3;
constexpr int leftover_renewals = 3;
constexpr duration fork_probe_limit = 1s;
constexpr duration archive_retry_pause = 1s;  // as the archiver's

// A shell's exit code for a command that a signal has ended: 128 plus the signal.
bool ended_by_itself(const process::command_outcome& outcome) {
    return !outcome.timed_out && outcome.signal == 0 && outcome.exit_code <= 128;
}

// Not every tool hands out the other kinds of files. A backup label is named after a segment.
std::string fetchable_name(const std::string& archived) {
    constexpr std::size_t segment_name_length = 24;
    return archived.ends_with(".partial") ? "" : archived.substr(0, segment_name_length);
}

std::string in_list(const std::vector<std::string>& names) {
    if (names.size() == 1) return fmt::format("{} (1 file)", names.front());
    return fmt::format("{} to {} ({} files)", names.front(), names.back(), names.size());
}

}  // namespace

archive_keeper::archive_keeper(const node_services& node)
    : cluster_(node.cluster),
      local_(*node.server),
      events_(node.events),
      host_(node.host),
      server_(local_.instance()),
      executor_(host_.loop.get_executor()),
      wake_(executor_),
      attempts_(host_.config.paths.state),
      marks_(server_.settings().data_directory, host_.config.paths.state),
      store_(node) {}

bool archive_keeper::serves_writes() const {
    const cluster_state* const state = cluster_.state();
    return cluster_.leads() && cluster_.view().writable && state != nullptr && !state->switchover &&
           local_.last().core.state == server_state::primary &&
           local_.last().timeline == state->last_timeline();
}

bool archive_keeper::is_idle() const {
    return !local_.busy() && !host_.joining() && !host_.upgrading();
}

timeline_maker archive_keeper::origin_of(timeline_id timeline) const {
    const cluster_state* const state = cluster_.state();
    if (state == nullptr) return timeline_maker::cluster;
    if (cluster_.core().server().strayed == timeline &&
        is_of_another(*state, cluster_.id(), timeline))
        return timeline_maker::stranger;
    const node_view view = cluster_.view();
    const bool of_leader =
        view.has_quorum && view.leader == state->leader && !cluster_.durable().went_back;
    return maker_of(*state, timeline, of_leader);
}

void archive_keeper::start() {
    async::spawn(executor_, loop());
}

void archive_keeper::stop() {
    stopped_ = true;
    wake_.cancel();
}

void archive_keeper::note_change() {
    if (serves_writes() != led_) wake_.cancel();
}

task<bool> archive_keeper::complete(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    asio::steady_timer pause(executor_);
    const auto lacks_some = [this] {
        return facts_.mode != "off" && known_ < local_.last().timeline;
    };
    while (!stopped_ && serves_writes() && lacks_some() && platform::boot_now() < deadline) {
        pause.expires_after(at_once);
        co_await pause.async_wait(as_result);
    }
    co_return !lacks_some();
}

archive_observation archive_keeper::observation() const {
    archive_observation seen{.foreign = foreign_.highest()};
    if (local_.last().archive_mode_is("off")) return seen;
    if (reign_ == local_.last().timeline && is_readable())
        seen.newest = fetchable_name(facts_.archived);
    if (const auto& written = cluster_.durable().written; seen.newest.empty() && written)
        seen.newest = written->archived;
    return seen;
}

void archive_keeper::learn(timeline_id known) {
    forget_other_data();
    known_ = std::max(known_, known);
}

void archive_keeper::forget_other_data() {
    if (std::exchange(known_of_, cluster_.durable().system_identifier) == known_of_) return;
    known_ = 0;
    foreign_ = {};
}

// After all daemons were down, only the last primary's status files tell what is archived. Those of
// other nodes do not: a standby marks each history file that it receives.
task<void> archive_keeper::recall() {
    const cluster_state* const state = cluster_.state();
    if (state == nullptr || state->timelines.empty() ||
        state->timelines.back().by.node != cluster_.id())
        co_return;
    std::function<result<timeline_id>()> read = [data = server_.settings().data_directory,
                                                 last = state->last_timeline()] {
        return result<timeline_id>(postgres::history_archived_up_to(data, last));
    };
    const auto archived = co_await server_.read_disk(std::move(read), look_limit);
    learn(archived.value_or(0));
}

void archive_keeper::say(severity level, const char* name, std::string text) const {
    note n{level, name, "", {}};
    n.text = std::move(text);
    events_.record(n);
}

task<void> archive_keeper::loop() {
    co_await recall();
    while (!stopped_) {
        duration pause = soon;
        forget_other_data();
        const auto state = local_.last().core.state;
        led_ = serves_writes();
        if (!busy_ && led_) {
            const turn mine(*this);
            pause = co_await serve_primary();
        } else if (!busy_ && is_idle() && state == server_state::standby) {
            const turn mine(*this);
            pause = co_await archive_leftovers(boot_time::max(), {});
        }
        // A node that gains or loses the lead does not wait for the end of the pause.
        if (!stopped_ && serves_writes() == led_) co_await host_.beat.next(wake_, pause);
    }
}

// False: the server does not answer. Its last answer still counts.
task<bool> archive_keeper::ask() {
    const auto answered = co_await server_.query_value(archiver_question, shared_link_limit);
    if (!answered) co_return false;
    if (local_.last().wal_segment_size != 0) segment_size_ = local_.last().wal_segment_size;
    const auto told = nlohmann::json::parse(*answered, nullptr, false);
    if (!told.is_object()) co_return false;
    const auto text = [&](const char* key) {
        const auto at = told.find(key);
        return at != told.end() && at->is_string() ? at->get<std::string>() : std::string();
    };
    const auto works = told.find("works");
    const auto failures = told.find("failures");
    const bool counted = failures != told.end() && failures->is_number_unsigned();
    facts_ = {text("mode"),
              text("command"),
              text("failed_on"),
              works != told.end() && works->is_boolean() && works->get<bool>(),
              text("archived"),
              counted ? failures->get<std::uint64_t>() : 0,
              text("counted_since"),
              !text("cleanup").empty(),
              told.value("slot_bytes", UINT64_MAX)};
    co_return true;
}

task<duration> archive_keeper::serve_primary() {
    const timeline_id living = local_.last().timeline;
    if (living == 0) co_return soon;
    const bool answered = co_await ask();
    if (!answered) co_return soon;
    if (facts_.mode == "off") co_return seldom;
    if (reign_ != living) {
        const bool complete = co_await give_marks_back();
        if (!complete) co_return soon;
        reign_ = living;
        patience_ = at_once;
        offered_.clear();
    }
    if (facts_.works) inquiry_ = {};
    const fs::path data = server_.settings().data_directory;
    std::function<result<postgres::archiver_view>()> read = [data, living, facts = facts_] {
        postgres::archiver_view seen;
        auto waiting = postgres::waiting_for_archiver(data);
        if (!waiting) return result<postgres::archiver_view>(waiting.error());
        seen.timeline = living;
        seen.history = postgres::history_to_archive(data, living);
        seen.waiting = std::move(*waiting);
        seen.failed_on = facts.failed_on;
        seen.works = facts.works;
        seen.archived = facts.archived;
        seen.failures = facts.failures;
        seen.counted_since = facts.counted_since;
        return result<postgres::archiver_view>(std::move(seen));
    };
    auto seen = co_await server_.read_disk(std::move(read), look_limit);
    // The archiver's first success may lie between the two readings.
    if (seen && !seen->works && seen->failed_on.empty()) {
        const bool again = co_await ask();
        seen->works = again && facts_.works;
    }
    if (!seen || !serves_writes()) co_return soon;
    seen->file_edits = server_.settings().file_edits();
    archive_step step = order_.next(*seen);
    if (step.what == archive_step::act::nothing) {
        known_ = living;
        co_await prove_fetchable();
        if (!foreign_.is_due(living)) co_return seldom;
        std::string command = co_await restore_command();
        co_await foreign_.look(server_, std::move(command), living, host_.config.paths.state);
        co_return seldom;
    }
    // Settling the history files of many earlier timelines can take minutes.
    if (step.what == archive_step::act::wait && postgres::is_own_segment(facts_.archived, living))
        co_await prove_fetchable();
    if (step.what == archive_step::act::compare) {
        const auto same = co_await inquire(step.name);
        if (same || !step.rest) order_.compared(step.name, same.value_or(false));
        co_return same || !step.rest ? soon : down_pause;
    }
    const duration pause = step.rest ? down_pause : patience_for(step);
    if (step.what == archive_step::act::offer && step.name == order_.asks_for()) {
        const auto there = co_await compare(step.name);
        order_.compared(step.name, is_as_good(there, step.name, living));
        if (!serves_writes()) co_return soon;
    }
    if (step.what != archive_step::act::wait) co_await carry_out(std::move(step), living);
    co_return pause;
}

// archive_command may discard its files, or store them where restore_command does not look.
task<void> archive_keeper::prove_fetchable() {
    std::string name = fetchable_name(facts_.archived);
    if (name.empty() && reign_ > 1) name = postgres::history_name(reign_);
    if (is_readable() || name.empty() || platform::boot_now() < fetch_again_) co_return;
    // A backup server may need a moment, so the newest file might never be there.
    if (std::string earlier = std::exchange(unfetched_, name); !earlier.empty())
        name = std::move(earlier);
    std::string command = co_await restore_command();
    const auto there = co_await archive_has(server_, std::move(command), std::move(name),
                                            host_.config.paths.state, look_limit);
    if (there.value_or(false)) {
        fetchable_with_ = facts_.command;
        unfetched_.clear();
    } else {
        fetch_pause_ = std::min<duration>(2 * fetch_pause_, 30s);
        fetch_again_ = platform::boot_now() + fetch_pause_;
    }
}

// An archive that works takes a history file within milliseconds. A refusal shows later.
duration archive_keeper::patience_for(const archive_step& step) {
    const bool offers = step.what == archive_step::act::offer &&
                        postgres::parse_history_name(step.name) && step.name != offered_;
    if (offers) offered_ = step.name;
    if (offers) return patience_ = at_once;
    if (step.what != archive_step::act::wait) return patience_ = soon;
    return std::exchange(patience_, std::min(2 * patience_, soon));
}

task<void> archive_keeper::carry_out(archive_step step, timeline_id living) {
    if (step.what == archive_step::act::wake) {
        std::function<result<void>()> wake = [postmaster = local_.last().postmaster] {
            postgres::wake_archiver(postmaster);
            return result<void>{};
        };
        static_cast<void>(co_await server_.read_disk(std::move(wake), look_limit));
        co_return;
    }
    bool told = false;
    const bool own_segment = postgres::is_own_segment(step.name, living);
    if (step.what == archive_step::act::confirm ||
        (step.what == archive_step::act::settle && own_segment)) {
        const bool tell = postgres::parse_history_name(step.name).value_or(living) == living;
        co_await settle_same(std::move(step.name), tell);
        co_return;
    }
    if (step.what == archive_step::act::settle) {
        const auto there = co_await compare(step.name);
        const auto kept = co_await keep_if_half(step.name, there);
        if (!kept) co_return;
        told = *kept;
        // Nobody else can have archived this one, as with segments.
        if (there == archived_copy::same && step.name == postgres::history_name(living))
            say(severity::notice, "archive_refused", same_copy_text(step.name));
    }
    const archive_state wanted = step.what == archive_step::act::offer      ? archive_state::ready
                                 : step.what == archive_step::act::withdraw ? archive_state::open
                                                                            : archive_state::done;
    const bool done = co_await mark(step.name, wanted);
    if (!done || told || step.what != archive_step::act::settle) co_return;
    say(severity::notice, "archive_refused", other_copy_text(step.name));
}

task<bool> archive_keeper::mark(std::string name, archive_state wanted) {
    std::function<result<void>()> work = [marks = marks_, wanted, name,
                                          postmaster = local_.last().postmaster] {
        auto set = marks.set(name, wanted);
        postgres::wake_archiver(postmaster);
        return set;
    };
    const auto done = co_await server_.on_disk(std::move(work), look_limit);
    co_return done.has_value();
}

// The order starts anew, since it remembers the files that it has withdrawn.
task<bool> archive_keeper::give_marks_back() {
    const auto given =
        co_await server_.on_disk(async::job(&archive_marks::give_back, marks_), look_limit);
    if (given) order_ = {};
    co_return given.has_value();
}

task<archived_copy> archive_keeper::compare(std::string name) {
    const fs::path file = server_.settings().data_directory / "pg_wal" / name;
    std::string command = co_await restore_command();
    co_return co_await compare_with_archive(server_, std::move(command), file,
                                            host_.config.paths.state);
}

// Up to version 13 the server keeps the value of its last start.
task<std::string> archive_keeper::restore_command() {
    const auto& running = local_.last().parameters;
    const std::string command = running ? running->restore_command : "";  // empty: nothing is run
    if (local_.last().server_version >= 140000) co_return command;
    const auto configured = co_await server_.read_disk(
        async::job(postgres::configured_restore_command, server_.settings().data_directory),
        look_limit);
    co_return configured.value_or(command);
}

// Whether the archive has this very segment of the current timeline; nothing: it is too early to
// ask again. If it has half of one, the archiver waits for a person, as without repld: an archive
// that is full leaves half of each file.
task<std::optional<bool>> archive_keeper::inquire(std::string name) {
    if (!inquiry_.due(name, platform::boot_now())) co_return std::nullopt;
    const auto there = co_await compare(name);
    const auto verdict = inquiry_.found(name, there, platform::boot_now());
    if (verdict.news)
        say(there == archived_copy::unknown ? severity::warning : severity::error,
            "archive_refused", refusal_text(name, there, !local_.last().lacks_restore_command()));
    co_return there == archived_copy::same;
}

// The archive has refused this file several times, and taken others. It may have lost its copy
// since the first comparison. The history files of earlier timelines get no event, because all
// nodes have the same ones.
task<void> archive_keeper::settle_same(std::string name, bool tell) {
    const auto there = co_await compare(name);
    const bool good = is_as_good(there, name, reign_);
    order_.compared(name, good);
    const archive_state wanted = good ? archive_state::done : archive_state::ready;
    const bool marked = co_await mark(name, wanted);
    if (!good || !marked) co_return;
    if (there == archived_copy::same) static_cast<void>(co_await keep_if_half(name, there));
    if (there != archived_copy::same)
        say(severity::notice, "archive_refused", other_copy_text(name));
    else if (tell)
        say(severity::notice, "archive_refused", same_copy_text(name));
}

// Call this before a file that the archive refuses counts as archived. True: there is nothing more
// to tell, because the archive has the same file, or because its file may be wrong. In the second
// case the own file is kept, and the audit reports it until the archive has it.
task<result<bool>> archive_keeper::keep_if_half(std::string name, archived_copy there) {
    const fs::path file = server_.settings().data_directory / "pg_wal" / name;
    const bool own_history =
        name == postgres::history_name(local_.last().timeline) && serves_writes();
    std::function<result<fs::path>()> keep = [attempts = attempts_, file, name, there,
                                              own_history]() -> result<fs::path> {
        if (there == archived_copy::same) {
            if (auto forgotten = attempts.forget(name); !forgotten) return forgotten.error();
            return fs::path();
        }
        // Two servers may each have such a file of one name, and no restore depends on it.
        const bool of_many = (name.ends_with(".history") && !own_history) ||
                             name.ends_with(".partial") || name.ends_with(".backup");
        std::error_code failed;
        const bool suspect = there == archived_copy::half || (!of_many && fs::exists(file, failed));
        return suspect || attempts.was_cut_off(name) ? attempts.keep(file) : fs::path();
    };
    const auto kept = co_await server_.read_disk(std::move(keep), look_limit);
    if (!kept && there == archived_copy::same) co_return kept.error();
    if (kept && kept->empty()) co_return there == archived_copy::same;
    const char* const problem =
        there == archived_copy::half    ? "is truncated because archive_command was interrupted"
        : there == archived_copy::other ? "differs from this server's"
                                        : "could not be verified with restore_command";
    if (!kept) {
        say(severity::error, "archive_refused",
            fmt::format("the archived copy of \"{}\" {}. Compare it with \"{}\", which could not "
                        "be saved: {}",
                        name, problem, file.string(), to_string(kept.error())));
        co_return kept.error();
    }
    say(severity::error, "archive_refused",
        fmt::format("the archived copy of \"{}\" {}. This server's copy is saved as \"{}\"", name,
                    problem, kept->string()));
    co_return true;
}

// Archives the WAL that a former primary had not archived. As a standby its server has no archiver,
// and removes WAL whether it was archived or not.

task<std::string> archive_keeper::finish(duration limit) {
    const boot_time begun = platform::boot_now();
    while (busy_ && !stopped_) {
        asio::steady_timer pause(executor_, 20ms);
        co_await pause.async_wait(as_result);
    }
    const turn mine(*this);
    // The command that was running does not use up the time, unless the archive hangs.
    const boot_time now = platform::boot_now();
    co_await archive_leftovers(now < begun + limit ? now + limit : now, limit);
    co_await store_.advance_own();
    auto left = co_await server_.read_disk(
        async::job(postgres::waiting_for_archiver, server_.settings().data_directory), look_limit);
    if (left) std::erase_if(*left, [this](const auto& name) { return withheld_.contains(name); });
    if (!left || left->empty() || facts_.mode.empty() || facts_.mode == "off") co_return "";
    say(severity::warning, "not_archived",
        fmt::format("could not archive {} before changing the data directory; after a rewind, "
                    "archiving is retried for all but the diverged WAL",
                    in_list(*left)));
    co_return fmt::format("could not archive {}; the archive may be left with a gap",
                          in_list(*left));
}

// Without a deadline the server's tasks go first.
bool archive_keeper::is_over(boot_time deadline) const {
    if (stopped_ || platform::boot_now() >= deadline) return true;
    return deadline == boot_time::max() && !is_idle();
}

// A standby with archive_mode = on has no archiver, and removes WAL whether it was archived or not.
task<duration> archive_keeper::archive_leftovers(boot_time deadline, duration renewal) {
    const boot_time latest = deadline + leftover_renewals * renewal;
    co_await give_marks_back();
    auto waiting = co_await server_.read_disk(
        async::job(postgres::waiting_for_archiver, server_.settings().data_directory), look_limit);
    if (!waiting || waiting->empty()) co_return seldom;
    co_await ask();
    if (facts_.mode != "on") co_return seldom;
    if (facts_.command.empty()) {  // an archive_library
        for (const std::string& name : *waiting)
            if (!is_over(deadline)) co_await skip_if_filled(name);
        co_return seldom;
    }
    co_await leave_out_foreign(*waiting);
    const bool last_chance = deadline != boot_time::max();
    co_await withhold_discarded(*waiting, last_chance);
    if (waiting->empty()) co_return seldom;
    std::optional<archive_trials> trials;
    if (last_chance || trials_.due(platform::boot_now())) trials = trials_;
    archive_round round(std::move(*waiting), std::move(trials));
    while (!is_over(deadline)) {
        const auto name = round.next();
        if (!name) break;
        const bool skipped = co_await skip_if_filled(*name);
        if (skipped) continue;
        const archive_answer answer = co_await archive_one(*name);
        round.answered(*name, answer);
        if (answer == archive_answer::taken)
            deadline = std::clamp(platform::boot_now() + renewal, deadline, latest);
    }
    if (round.taken().empty()) {
        if (!round.trial().empty()) trials_.refused(round.trial(), platform::boot_now());
        const duration pause = round.unclear().empty() ? seldom : down_pause;
        co_await settle_last(round.unclear(), round.is_undecided(), deadline);
        co_return pause;
    }
    trials_ = {};
    say(severity::notice, "archived",
        fmt::format("archived {} left over from this node's time as primary",
                    in_list(round.taken())));
    co_await settle_refused(round.passed_over(), deadline);
    co_return soon;
}

task<void> archive_keeper::withhold_discarded(std::vector<std::string>& waiting, bool last_chance) {
    withheld_.clear();
    const cluster_state* const state = cluster_.state();
    const std::uint64_t size = segment_size_;
    if (state == nullptr || size == 0) co_return;
    std::string awaited;
    for (const std::string& name : waiting) {
        const auto own = postgres::parse_segment_name(name, size);
        const auto fork =
            own ? awaited_segment(*state, store_.now().ledger, known_, *own, size) : std::nullopt;
        if (!fork) continue;
        withheld_.insert(name);
        awaited = postgres::segment_name(*fork, size);
    }
    // The ledger may be some seconds old.
    if (last_chance && !awaited.empty()) {
        std::string command = co_await restore_command();
        const auto there = co_await archive_has(server_, std::move(command), std::move(awaited),
                                                host_.config.paths.state, fork_probe_limit);
        if (there.value_or(false)) withheld_.clear();
    }
    std::erase_if(waiting, [this](const std::string& name) { return withheld_.contains(name); });
}

// A person has promoted this server without repld. A restore would follow that timeline if it were
// in the archive. The numbers that the register left out have a history file as well. Files
// of which it is not known yet whose they are wait.
task<void> archive_keeper::leave_out_foreign(std::vector<std::string>& waiting) {
    std::vector<std::string> theirs;
    std::erase_if(waiting, [&](const std::string& name) {
        const timeline_maker maker = origin_of(postgres::timeline_of_file(name));
        if (maker == timeline_maker::stranger) theirs.push_back(name);
        return maker == timeline_maker::unknown;
    });
    std::vector<std::string> left_out;
    for (const std::string& name : theirs) {
        const auto history = postgres::parse_history_name(name);
        std::function<result<bool>()> look = [data = server_.settings().data_directory, history] {
            return result<bool>(history && postgres::is_reserved(data, *history));
        };
        const auto ours = co_await server_.read_disk(std::move(look), look_limit);
        if (ours && *ours) continue;
        std::erase(waiting, name);
        if (!ours) continue;
        const bool marked = co_await mark(name, archive_state::done);
        if (marked) left_out.push_back(name);
    }
    if (!left_out.empty())
        say(severity::warning, "not_archived",
            fmt::format("not archiving {}: this server was promoted to that timeline outside repld",
                        in_list(left_out)));
}

// A later primary has archived its copy, which archive_command would overwrite or reject.
task<bool> archive_keeper::skip_if_filled(std::string name) {
    const std::uint64_t size = local_.last().wal_segment_size;
    const auto segment = size != 0 ? postgres::parse_segment_name(name, size) : std::nullopt;
    const api::archive_ledger& ledger = store_.now().ledger;
    if (!segment || !has_segment(ledger.filled, *segment)) co_return false;
    if (has_segment(ledger.unverified, *segment)) {
        const auto there = co_await compare(name);
        if (there != archived_copy::same) co_return false;
    }
    static_cast<void>(co_await keep_if_half(name, archived_copy::same));
    co_return co_await mark(std::move(name), archive_state::done);
}

task<archive_answer> archive_keeper::archive_one(std::string name) {
    const fs::path data = server_.settings().data_directory;
    // The permissions that PostgreSQL's own archiver would allow; 0: the file is gone.
    std::function<result<mode_t>()> look = [data, name] {
        std::error_code failed;
        const bool there = fs::exists(data / "pg_wal" / name, failed) || failed;
        return result<mode_t>(there ? postgres::file_mode_in(data) : 0);
    };
    const auto mode = co_await server_.read_disk(std::move(look), look_limit);
    if (!mode) co_return archive_answer::not_asked;
    if (*mode != 0) {
        const fs::path file = data / "pg_wal" / name;
        const auto cut_off = co_await server_.read_disk(
            async::job(&archive_attempts::begin, attempts_, file), look_limit);
        if (!cut_off) co_return archive_answer::not_asked;
        process::command what =
            process::shell_command(((*mode & S_IRGRP) != 0 ? "umask 027; " : "") +
                                   postgres::archive_command_for(facts_.command, name));
        what.working_dir = data;
        const auto outcome = co_await process::run_command(std::move(what), archive_command_limit);
        const bool taken = outcome && outcome->succeeded();
        const bool ended = !outcome || ended_by_itself(*outcome);
        const bool clear = taken || (ended && !*cut_off);
        std::function<result<void>()> note = [attempts = attempts_, file, clear] {
            if (clear) return attempts.forget(file.filename().string());
            // A standby recycles it, archived or not.
            const auto kept = attempts.keep(file);
            return kept ? result<void>() : kept.error();
        };
        const auto noted = co_await server_.on_disk(std::move(note), look_limit);
        if (!outcome || !noted) co_return archive_answer::not_asked;
        if (!taken) co_return archive_answer::refused;
        const bool marked = co_await mark(std::move(name), archive_state::done);
        co_return marked ? archive_answer::taken : archive_answer::not_asked;
    }
    const auto copy = co_await compare(name);
    if (const auto told = co_await keep_if_half(name, copy); !told || !*told)
        say(severity::warning, "not_archived",
            fmt::format(R"(could not archive "{}", which is no longer in pg_wal)", name));
    co_await mark(std::move(name), archive_state::done);
    co_return archive_answer::gone;
}

// Nothing else is left here that could show whether the archive takes anything. A later primary has
// shown it since, by its history file. The archive's copy tells the rest, unless the archive is
// down: it may be full, or archive_command stores files in several places.
task<void> archive_keeper::settle_last(std::vector<std::string> refused, bool undecided,
                                       boot_time deadline) {
    const timeline_id living = local_.last().timeline;
    if (living == 0 || known_ < living) co_return;
    const std::string later = postgres::history_name(living).substr(0, 8);
    for (const std::string& name : refused) {
        if (is_over(deadline)) co_return;
        if (name.substr(0, 8) >= later || !inquiry_.due(name, platform::boot_now())) continue;
        const auto there = co_await compare(name);
        const auto verdict = inquiry_.found(name, there, platform::boot_now());
        const bool can_settle = !undecided && there != archived_copy::unknown;
        if (can_settle && verdict.certain) co_await settle(name, there);
        if (!can_settle && verdict.news)
            say(severity::warning, "not_archived",
                fmt::format("could not archive \"{}\", left over from this node's time as primary. "
                            "If the archive has a file of that name, compare it with the one in "
                            "pg_wal, and keep both if they differ",
                            name));
    }
}

// As on the primary: if an archive takes other files and refuses one three times, it has that file
// already.
task<void> archive_keeper::settle_refused(std::vector<std::string> refused, boot_time deadline) {
    for (const std::string& name : refused) {
        bool taken = false;
        for (unsigned tries = 1; tries < leftover_refusals && !taken; ++tries) {
            asio::steady_timer pause(executor_, archive_retry_pause);
            co_await pause.async_wait(as_result);
            if (is_over(deadline)) co_return;
            const archive_answer answer = co_await archive_one(name);
            taken = answer != archive_answer::refused;  // or the next round has it again
        }
        if (taken) continue;
        const auto there = co_await compare(name);
        co_await settle(name, there);
    }
}

task<bool> archive_keeper::settle(std::string name, archived_copy there) {
    const auto kept = co_await keep_if_half(name, there);
    if (!kept) co_return false;
    const bool marked = co_await mark(name, archive_state::done);
    // Every node has the same history files.
    if (marked && there == archived_copy::same && !postgres::parse_history_name(name))
        say(severity::notice, "archive_refused", same_copy_text(name));
    if (marked && !*kept) say(severity::notice, "archive_refused", other_copy_text(name));
    co_return marked;
}

}  // namespace repld
