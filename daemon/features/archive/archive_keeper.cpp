#include "features/archive/archive_keeper.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>
#include <vector>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

using postgres::archive_state;
using postgres::archive_step;

// A server that was promoted by hand has archived a number that the register left out. A restore
// asks only whether that number has a file.
bool is_as_good(archived_copy there, const std::string& name, timeline_id living) {
    const auto timeline = postgres::parse_history_name(name);
    return there == archived_copy::same ||
           (there == archived_copy::other && timeline && *timeline < living);
}

// Only another file can show whether the archive is down, or has this one from an earlier primary.
bool only_inherited_segment_fails(const postgres::archiver_view& seen) {
    return seen.waiting == std::vector{seen.failed_on} &&
           !postgres::parse_history_name(seen.failed_on) &&
           postgres::timeline_of_file(seen.failed_on) < seen.timeline;
}

}  // namespace

archive_keeper::archive_keeper(const node_services& node)
    : cluster_(node.cluster),
      local_(*node.server),
      host_(node.host),
      server_(local_.instance()),
      archiver_(node),
      store_(node),
      leftovers_(node, archiver_, store_, known_),
      proof_(node, archiver_, store_) {}

void archive_keeper::add_jobs(scheduler& jobs) {
    jobs.add(
        {.name = "archive history and leftovers",
         .runs_in = situation::any,
         .interval = [this] { return pause_; },
         // A new primary has its files archived at once, and a standby withholds its own.
         .trigger = [this] { return archiver_.serves_writes() != led_ || followed() != followed_; },
         .prepare = [this] { return recall(); },
         .run = [this] { return serve(); }});
}

timeline_id archive_keeper::followed() const {
    return local_.last().has_archiving() ? leftovers_.current_timeline() : 0;
}

task<bool> archive_keeper::complete(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    const auto lacks_some = [this] {
        return archiver_.facts().mode != "off" && known_ < local_.last().timeline;
    };
    while (!host_.stopped() && archiver_.serves_writes() && lacks_some() &&
           platform::boot_now() < deadline)
        co_await async::delay(shortest_wait);
    co_return !lacks_some();
}

archive_observation archive_keeper::observation() const {
    archive_observation seen{.foreign = foreign_.highest()};
    if (local_.last().archive_mode_is("off")) return seen;
    if (reign_ == local_.last().timeline && is_readable())
        seen.newest = fetchable_name(archiver_.facts().archived);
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
    const auto archived = co_await server_.read_disk(std::move(read), archive_look_limit);
    learn(archived.value_or(0));
}

task<void> archive_keeper::serve() {
    pause_ = archive_pause::soon;
    forget_other_data();
    led_ = archiver_.serves_writes();
    followed_ = followed();
    if (busy_) co_return;
    const turn mine(*this);
    const timeline_id timeline = local_.last().timeline;
    if (local_.last().core.state != server_state::primary) {
        released_ = 0;
    } else if (released_ != timeline &&
               (led_ || cluster_.state() == nullptr || cluster_.state()->paused)) {
        const bool done = co_await leftovers_.release();
        if (done) released_ = timeline;
    }
    if (led_)
        pause_ = co_await serve_primary();
    else
        pause_ = co_await leftovers_.run_round();
}

task<duration> archive_keeper::serve_primary() {
    const timeline_id living = local_.last().timeline;
    if (living == 0) co_return archive_pause::soon;
    const bool answered = co_await archiver_.ask();
    if (!answered) co_return archive_pause::soon;
    if (archiver_.facts().mode == "off") co_return archive_pause::seldom;
    if (reign_ != living) {
        const bool complete = co_await archiver_.give_marks_back();
        if (!complete) co_return archive_pause::soon;
        reign_ = living;
        patience_ = shortest_wait;
        offered_.clear();
    }
    if (archiver_.facts().works) inquiry_ = {};
    const fs::path data = server_.settings().data_directory;
    std::function<result<postgres::archiver_view>()> read = [data, living,
                                                             facts = archiver_.facts()] {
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
    auto seen = co_await server_.read_disk(std::move(read), archive_look_limit);
    // The archiver's first success may lie between the two readings.
    if (seen && !seen->works && seen->failed_on.empty()) {
        const bool again = co_await archiver_.ask();
        seen->works = again && archiver_.facts().works;
    }
    if (!seen || !archiver_.serves_writes()) co_return archive_pause::soon;
    seen->file_edits = server_.settings().file_edits();
    archive_step step = archiver_.order.next(*seen);
    if (step.what == archive_step::act::nothing) {
        known_ = living;
        const auto is_proven = [this] { return is_readable() && !proof_.verdict(); };
        const bool was_proven = is_proven();
        co_await proof_.run();
        // It may have found a history file missing.
        if (!was_proven && is_proven()) co_return archive_pause::soon;
        if (!foreign_.is_due(living)) co_return archive_pause::seldom;
        std::string command = co_await archiver_.restore_command();
        co_await foreign_.look(server_, std::move(command), living);
        co_return archive_pause::seldom;
    }
    // The new segment then waits too, so this is not repeated during an outage.
    if (step.what == archive_step::act::wait && only_inherited_segment_fails(*seen))
        static_cast<void>(co_await server_.query_value("SELECT pg_catalog.pg_switch_wal()",
                                                       archive_look_limit,
                                                       postgres::disk_wait::possible));
    // Settling the history files of many earlier timelines can take minutes.
    if (step.what == archive_step::act::wait &&
        postgres::is_own_segment(archiver_.facts().archived, living))
        co_await proof_.run();
    if (step.what == archive_step::act::compare) {
        const auto same = co_await inquire(step.name);
        if (same || !step.rest) archiver_.order.compared(step.name, same.value_or(false));
        co_return same || !step.rest ? archive_pause::soon : archive_pause::down;
    }
    const duration pause = step.rest ? archive_pause::down : patience_for(step);
    if (step.what == archive_step::act::offer && step.name == archiver_.order.asks_for()) {
        const auto there = co_await archiver_.compare(step.name);
        archiver_.order.compared(step.name, is_as_good(there, step.name, living));
        if (!archiver_.serves_writes()) co_return archive_pause::soon;
    }
    if (step.what != archive_step::act::wait) co_await carry_out(std::move(step), living);
    co_return pause;
}

// An archive that works takes a history file within milliseconds. A refusal shows later.
duration archive_keeper::patience_for(const archive_step& step) {
    const bool offers = step.what == archive_step::act::offer &&
                        postgres::parse_history_name(step.name) && step.name != offered_;
    if (offers) offered_ = step.name;
    if (offers) return patience_ = shortest_wait;
    if (step.what != archive_step::act::wait) return patience_ = archive_pause::soon;
    return std::exchange(patience_, std::min(2 * patience_, archive_pause::soon));
}

task<void> archive_keeper::carry_out(archive_step step, timeline_id living) {
    if (step.what == archive_step::act::wake) {
        std::function<result<void>()> wake = [postmaster = local_.last().postmaster] {
            postgres::wake_archiver(postmaster);
            return result<void>{};
        };
        static_cast<void>(co_await server_.read_disk(std::move(wake), archive_look_limit));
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
        const auto there = co_await archiver_.compare(step.name);
        const auto kept = co_await archiver_.keep_if_half(step.name, there);
        if (!kept) co_return;
        told = *kept;
        // Nobody else can have archived this one, as with segments.
        if (there == archived_copy::same && step.name == postgres::history_name(living))
            archiver_.say(severity::notice, "archive_refused", same_copy_text(step.name));
    }
    const archive_state wanted = step.what == archive_step::act::offer      ? archive_state::ready
                                 : step.what == archive_step::act::withdraw ? archive_state::open
                                                                            : archive_state::done;
    const bool done = co_await archiver_.mark(step.name, wanted);
    if (!done || told || step.what != archive_step::act::settle) co_return;
    archiver_.say(severity::notice, "archive_refused", other_copy_text(step.name));
}

// Whether the archive has this very segment of the current timeline; nothing: it is too early to
// ask again. If it has half of one, the archiver waits for a person, as without repld: an archive
// that is full leaves half of each file.
task<std::optional<bool>> archive_keeper::inquire(std::string name) {
    if (!inquiry_.due(name, platform::boot_now())) co_return std::nullopt;
    const auto there = co_await archiver_.compare(name);
    const auto verdict = inquiry_.found(name, there, platform::boot_now());
    if (verdict.news)
        archiver_.say(there == archived_copy::unknown ? severity::warning : severity::error,
                      "archive_refused",
                      refusal_text(name, there, !local_.last().lacks_restore_command()));
    co_return there == archived_copy::same;
}

// The archive has refused this file several times, and taken others. It may have lost its copy
// since the first comparison. The history files of earlier timelines get no event, because all
// nodes have the same ones.
task<void> archive_keeper::settle_same(std::string name, bool tell) {
    const auto there = co_await archiver_.compare(name);
    const bool good = is_as_good(there, name, reign_);
    archiver_.order.compared(name, good);
    const archive_state wanted = good ? archive_state::done : archive_state::ready;
    const bool marked = co_await archiver_.mark(name, wanted);
    if (!good || !marked) co_return;
    if (there == archived_copy::same)
        static_cast<void>(co_await archiver_.keep_if_half(name, there));
    if (there != archived_copy::same)
        archiver_.say(severity::notice, "archive_refused", other_copy_text(name));
    else if (tell)
        archiver_.say(severity::notice, "archive_refused", same_copy_text(name));
}

task<std::string> archive_keeper::finish(duration limit) {
    const boot_time begun = platform::boot_now();
    while (busy_ && !host_.stopped()) co_await async::delay(20ms);
    const turn mine(*this);
    // The command that was running does not use up the time, unless the archive hangs.
    const boot_time now = platform::boot_now();
    std::string left = co_await leftovers_.finish(now < begun + limit ? now + limit : now, limit);
    co_await await_fetches();
    co_return left;
}

}  // namespace repld
