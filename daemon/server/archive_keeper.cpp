#include "server/archive_keeper.hpp"

#include <algorithm>
#include <filesystem>
#include <utility>

#include <nlohmann/json.hpp>

#include "async/spawn.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"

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
  'failed_on', CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity')
    THEN last_failed_wal ELSE '' END,
  'archived', coalesce(last_archived_wal, ''), 'failures', failed_count,
  'counted_since', coalesce(extract(epoch FROM stats_reset)::text, ''),
  'works', last_archived_time >= coalesce(last_failed_time, '-infinity'))::text
FROM pg_catalog.pg_stat_archiver)";

std::string other_copy_text(const std::string& name) {
    return "the archive refuses \"" + name + "\" and takes others: it has a file of that name";
}

// A server that was promoted by hand has archived a number that the register left out. A restore
// asks only whether that number has a file.
bool is_as_good(archived_copy there, const std::string& name, timeline_id living) {
    const auto timeline = postgres::parse_history_name(name);
    return there == archived_copy::same ||
           (there == archived_copy::other && timeline && *timeline < living);
}

constexpr const char* restore_command_question = R"(
SELECT coalesce((SELECT setting FROM pg_catalog.pg_file_settings
    WHERE name = 'restore_command' ORDER BY seqno DESC LIMIT 1),
  current_setting('restore_command')))";

}  // namespace

archive_keeper::archive_keeper(asio::any_io_executor executor, postgres::local_server& server,
                               surroundings around)
    : server_(server),
      executor_(executor),
      wake_(executor),
      around_(std::move(around)),
      attempts_(around_.state_directory),
      marks_(server.settings().data_directory, around_.state_directory) {}

void archive_keeper::start() {
    async::spawn(executor_, loop());
}

void archive_keeper::stop() {
    stopped_ = true;
    wake_.cancel();
}

void archive_keeper::note_change() {
    if (around_.leads() != led_) wake_.cancel();
}

task<bool> archive_keeper::complete(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    asio::steady_timer pause(executor_);
    const auto lacks_some = [this] {
        return facts_.mode != "off" && known_ < around_.last().timeline;
    };
    while (!stopped_ && around_.leads() && lacks_some() && platform::boot_now() < deadline) {
        pause.expires_after(at_once);
        co_await pause.async_wait(as_result);
    }
    co_return !lacks_some();
}

void archive_keeper::learn(timeline_id known) {
    forget_other_data();
    known_ = std::max(known_, known);
}

void archive_keeper::forget_other_data() {
    if (std::exchange(known_of_, around_.data()) != known_of_) known_ = 0;
}

void archive_keeper::say(severity level, const char* name, std::string text) const {
    note n{level, name, "", {}};
    n.text = std::move(text);
    around_.tell(n);
}

task<void> archive_keeper::loop() {
    while (!stopped_) {
        duration pause = soon;
        forget_other_data();
        const auto state = around_.last().core.state;
        led_ = around_.leads();
        if (!busy_ && led_) {
            const turn mine(*this);
            pause = co_await serve_primary();
        } else if (!busy_ && around_.idle() && state == server_state::standby) {
            const turn mine(*this);
            pause = co_await archive_leftovers(boot_time::max());
        }
        // A node that gains or loses the lead does not wait for the end of the pause.
        if (!stopped_ && around_.leads() == led_) co_await around_.rest(wake_, pause);
    }
}

// False: the server does not answer. Its last answer still counts.
task<bool> archive_keeper::ask() {
    const auto answered = co_await server_.query_value(archiver_question, shared_link_limit);
    if (!answered) co_return false;
    const auto told = nlohmann::json::parse(*answered, nullptr, false);
    if (!told.is_object()) co_return false;
    const auto text = [&](const char* key) {
        const auto at = told.find(key);
        return at != told.end() && at->is_string() ? at->get<std::string>() : std::string();
    };
    const auto works = told.find("works");
    const auto failures = told.find("failures");
    const bool counted = failures != told.end() && failures->is_number_unsigned();
    facts_ = {
        text("mode"),         text("command"),
        text("failed_on"),    works != told.end() && works->is_boolean() && works->get<bool>(),
        text("archived"),     counted ? failures->get<std::uint64_t>() : 0,
        text("counted_since")};
    co_return true;
}

task<duration> archive_keeper::serve_primary() {
    const timeline_id living = around_.last().timeline;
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
    const auto seen = co_await server_.read_disk(std::move(read), look_limit);
    if (!seen || !around_.leads()) co_return soon;
    archive_step step = order_.next(*seen);
    if (step.what == archive_step::act::nothing) {
        known_ = living;
        if (!foreign_.is_due(living)) co_return seldom;
        std::string command = co_await restore_command();
        co_await foreign_.look(server_, std::move(command), living, around_.state_directory);
        co_return seldom;
    }
    if (step.what == archive_step::act::compare) {
        const auto same = co_await inquire(step.name);
        if (same || !step.rest) order_.compared(step.name, same.value_or(false));
        co_return same || !step.rest ? soon : down_pause;
    }
    const duration pause = step.rest ? down_pause : patience_for(step);
    if (step.what == archive_step::act::offer && step.name == order_.asks_for()) {
        const auto there = co_await compare(step.name);
        order_.compared(step.name, is_as_good(there, step.name, living));
        if (!around_.leads()) co_return soon;
    }
    if (step.what != archive_step::act::wait) co_await carry_out(std::move(step), living);
    co_return pause;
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
    bool told = false;
    const bool own_segment = postgres::is_own_segment(step.name, living);
    if (step.what == archive_step::act::confirm ||
        (step.what == archive_step::act::settle && own_segment)) {
        const bool tell = own_segment || step.name == postgres::history_name(living);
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
    const bool own = step.name == postgres::history_name(living);
    say(own ? severity::error : severity::notice, "archive_refused",
        other_copy_text(step.name) +
            (own ? ", by another server. A restore may not find this timeline: make a base backup, "
                   "and restore with recovery_target_timeline = " +
                       std::to_string(living)
                 : ""));
}

task<bool> archive_keeper::mark(std::string name, archive_state wanted) {
    std::function<result<void>()> work = [marks = marks_, wanted, name,
                                          postmaster = around_.last().postmaster] {
        auto set = marks.set(name, wanted);
        postgres::wake_archiver(postmaster);
        return set;
    };
    const auto done = co_await server_.on_disk(std::move(work), look_limit);
    co_return done.has_value();
}

// The order starts anew, since it remembers the files that it has withdrawn.
task<bool> archive_keeper::give_marks_back() {
    std::function<result<void>()> work = [marks = marks_] { return marks.give_back(); };
    const auto given = co_await server_.on_disk(std::move(work), look_limit);
    if (given) order_ = {};
    co_return given.has_value();
}

task<archived_copy> archive_keeper::compare(std::string name) {
    const fs::path file = server_.settings().data_directory / "pg_wal" / name;
    std::string command = co_await restore_command();
    co_return co_await compare_with_archive(server_, std::move(command), file,
                                            around_.state_directory);
}

// Up to version 13 the server keeps the value of its last start. A former primary has none then.
task<std::string> archive_keeper::restore_command() {
    std::string command = around_.last().restore_command;
    if (around_.last().server_version >= 140000) co_return command;
    const auto set = co_await server_.query_value(restore_command_question, shared_link_limit);
    if (set) command = *set;
    co_return command;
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
            "archive_refused", refusal_text(name, there, !around_.last().restore_command.empty()));
    co_return there == archived_copy::same;
}

// The archive has refused this file several times, and taken others. It may have lost its copy
// since the first comparison. People are told only of a file that no other node can have archived:
// all nodes have the same history files.
task<void> archive_keeper::settle_same(std::string name, bool tell) {
    const auto there = co_await compare(name);
    const bool good = is_as_good(there, name, reign_);
    order_.compared(name, good);
    const archive_state wanted = good ? archive_state::done : archive_state::ready;
    const bool marked = co_await mark(name, wanted);
    if (!good || !marked) co_return;
    if (there != archived_copy::same)
        say(severity::notice, "archive_refused", other_copy_text(name));
    else if (tell)
        say(severity::notice, "archive_refused", same_copy_text(name));
}

// Call this before a file that the archive refuses counts as archived. True: there is nothing more
// to tell, because the archive has the same file, or because its file is not whole. In the second
// case the own file is kept, and people are told.
task<result<bool>> archive_keeper::keep_if_half(std::string name, archived_copy there) {
    const fs::path file = server_.settings().data_directory / "pg_wal" / name;
    std::function<result<fs::path>()> keep = [attempts = attempts_, file, name,
                                              there]() -> result<fs::path> {
        if (there == archived_copy::same) {
            if (auto forgotten = attempts.forget(name); !forgotten) return forgotten.error();
            return fs::path();
        }
        // Two servers may each have such a file of one name: see carry_out().
        const bool of_many = name.ends_with(".history") || name.ends_with(".partial");
        const bool differs =
            there == archived_copy::half || (there == archived_copy::other && !of_many);
        return differs || attempts.was_cut_off(name) ? attempts.keep(file) : fs::path();
    };
    const auto kept = co_await server_.read_disk(std::move(keep), look_limit);
    if (!kept && there == archived_copy::same) co_return kept.error();
    if (kept && kept->empty()) co_return there == archived_copy::same;
    const std::string begin =
        there == archived_copy::half    ? "the archive has only half of \"" + name + "\""
        : there == archived_copy::other ? "the archive has another file called \"" + name + "\""
                                        : "the archive may hold half of \"" + name + "\"";
    const std::string why =
        there == archived_copy::other ? ". " : ": an archive_command was cut off at this file. ";
    if (!kept) {
        say(severity::error, "archive_refused",
            begin + why + "Compare the archive's with \"" + file.string() +
                "\", which could not be kept: " + to_string(kept.error()));
        co_return kept.error();
    }
    say(severity::error, "archive_refused",
        begin + why + "Compare the archive's with \"" + kept->string() +
            "\", and put that in its place if they differ");
    co_return true;
}

}  // namespace repld
