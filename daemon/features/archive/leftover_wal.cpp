#include "features/archive/leftover_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <filesystem>
#include <optional>

#include "async/delay.hpp"
#include "postgres/archive/archive_fetch.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

using postgres::archive_state;

// The archiver itself knows no limit. A command that is killed may leave half a file.
constexpr duration archive_command_limit = 30s;
constexpr unsigned leftover_refusals = 3;
constexpr int leftover_renewals = 3;
constexpr duration archive_retry_pause = 1s;  // as the archiver's

// A shell's exit code for a command that a signal has ended: 128 plus the signal.
bool ended_by_itself(const process::command_outcome& outcome) {
    return !outcome.timed_out && outcome.signal == 0 && outcome.exit_code <= 128;
}

struct unarchived_files {
    std::vector<std::string> names{};
    std::vector<std::string> withheld{};  // among them
    std::uint64_t segment_size = 0;
};

result<unarchived_files> read_unarchived(const fs::path& data) {
    auto names = postgres::waiting_for_archiver(data);
    if (!names) return names.error();
    const auto withheld = postgres::withheld_from_archiver(data);
    if (!withheld) return withheld.error();
    names->insert(names->end(), withheld->begin(), withheld->end());
    const std::uint64_t size = names->empty() ? 0 : postgres::stored_segment_size(data);
    return unarchived_files{std::move(*names), *withheld, size};
}

// Returns the files that wait afterwards. `postmaster` 0: its archiver has no news.
result<std::vector<std::string>> change_withheld(const fs::path& data,
                                                 const std::set<std::string>& withheld,
                                                 bool has_grown, pid_t postmaster) {
    if (auto done = postgres::withhold_only(data, withheld); !done) return done.error();
    if (has_grown) postgres::end_background_push(data);
    if (postmaster != 0) postgres::wake_archiver(postmaster);
    return postgres::waiting_for_archiver(data);
}

std::string in_list(const std::vector<std::string>& names) {
    if (names.size() == 1) return fmt::format("{} (1 file)", names.front());
    return fmt::format("{} to {} ({} files)", names.front(), names.back(), names.size());
}

}  // namespace

leftover_wal::leftover_wal(const node_services& node, local_archiver& archiver,
                           archive_store& store, const timeline_id& known)
    : cluster_(node.cluster),
      peers_(node.peers),
      local_(*node.server),
      host_(node.host),
      server_(local_.instance()),
      archiver_(archiver),
      store_(store),
      known_(known) {}

task<duration> leftover_wal::run_round() {
    if (!is_idle() || local_.last().core.state != server_state::standby)
        co_return archive_pause::soon;
    co_return co_await archive_leftovers(boot_time::max(), {});
}

task<bool> leftover_wal::release() {
    in_doubt_since_.reset();
    const auto found = co_await server_.read_disk(
        async::job(read_unarchived, server_.settings().data_directory), archive_look_limit);
    if (!found || found->withheld.empty()) co_return found.has_value();
    std::set<std::string> withheld;
    // In a pause an operator may have promoted it with that WAL.
    for (const std::string& name : found->withheld)
        if (archiver_.serves_writes() && is_discarded_file(name, found->segment_size))
            withheld.insert(name);
    const auto changed =
        co_await server_.read_disk(async::job(change_withheld, server_.settings().data_directory,
                                              withheld, false, local_.last().postmaster),
                                   archive_look_limit);
    co_return changed.has_value();
}

bool leftover_wal::is_discarded_file(const std::string& name, std::uint64_t size) const {
    const auto segment = size != 0 ? postgres::parse_segment_name(name, size) : std::nullopt;
    return segment && cluster_.state() != nullptr &&
           is_discarded(*cluster_.state(), *segment, size);
}

// The state on disk is from before a boot, and may lack any number of failovers.
timeline_id leftover_wal::current_timeline() const {
    const cluster_state* const state = cluster_.state();
    if (state == nullptr || state->timelines.empty() ||
        state->timelines.back().by.node == cluster_.id())
        return 0;
    const node_id leader = cluster_.leader();
    return leader != 0 && leader != cluster_.id() && leader == state->leader
               ? state->last_timeline()
               : 0;
}

bool leftover_wal::has_heard_of_failover() const {
    const cluster_state* const state = cluster_.state();
    return state != nullptr && std::ranges::any_of(state->members, [&](const member& each) {
               const node_status* const status = peers_.status(each.id);
               return status != nullptr && each.id != cluster_.id() &&
                      (status->timeline > state->last_timeline() ||
                       (status->leader != 0 && status->leader != state->leader));
           });
}

// Its WAL may then be all that is left of the cluster.
task<bool> leftover_wal::has_nobody_to_ask() {
    const cluster_state* const state = cluster_.state();
    if (state == nullptr || !cluster_.is_member()) co_return true;
    if (platform::boot_now() < *in_doubt_since_ + state->settings.primary_wait ||
        has_heard_of_failover())
        co_return false;
    std::string next = postgres::history_name(state->last_timeline() + 1);
    std::string command = co_await archiver_.restore_command();
    const auto there =
        co_await archive_has(server_, std::move(command), std::move(next), archive_look_limit);
    co_return there == false;
}

bool leftover_wal::is_idle() const {
    return !local_.busy() && !host_.joining() && !host_.upgrading();
}

task<std::string> leftover_wal::finish(boot_time deadline, duration renewal) {
    co_await archive_leftovers(deadline, renewal);
    co_await store_.advance_own();
    auto left = co_await server_.read_disk(
        async::job(postgres::waiting_for_archiver, server_.settings().data_directory),
        archive_look_limit);
    if (!left || left->empty() || archiver_.facts().mode.empty() || archiver_.facts().mode == "off")
        co_return "";
    archiver_.say(
        severity::warning, "not_archived",
        fmt::format("could not archive {} before changing the data directory; after a rewind, "
                    "archiving is retried for all but the diverged WAL",
                    in_list(*left)));
    co_return fmt::format("could not archive {}; the archive may be left with a gap",
                          in_list(*left));
}

timeline_maker leftover_wal::origin_of(timeline_id timeline) const {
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

// Without a deadline the server's tasks go first.
bool leftover_wal::is_over(boot_time deadline) const {
    if (host_.stopped() || platform::boot_now() >= deadline) return true;
    return deadline == boot_time::max() && (!is_idle() || current_timeline() != sorted_for_);
}

// A standby with archive_mode = on has no archiver, and removes WAL whether it was archived or not.
task<duration> leftover_wal::archive_leftovers(boot_time deadline, duration renewal) {
    const boot_time latest = deadline + leftover_renewals * renewal;
    co_await archiver_.give_marks_back();
    const bool last_chance = deadline != boot_time::max();
    auto waiting = co_await sort_out(last_chance);
    if (!waiting || waiting->empty()) co_return archive_pause::seldom;
    co_await archiver_.ask();
    if (archiver_.facts().mode != "on") co_return archive_pause::seldom;
    if (archiver_.facts().command.empty()) {  // an archive_library
        for (const std::string& name : *waiting)
            if (!is_over(deadline)) co_await skip_if_filled(name);
        co_return archive_pause::seldom;
    }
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
        const duration pause =
            round.unclear().empty() ? archive_pause::seldom : archive_pause::down;
        co_await settle_last(round.unclear(), round.is_undecided(), deadline);
        co_return pause;
    }
    trials_ = {};
    archiver_.say(severity::notice, "archived",
                  fmt::format("archived {} left over from this node's time as primary",
                              in_list(round.taken())));
    co_await settle_refused(round.passed_over(), deadline);
    co_return archive_pause::soon;
}

// Withholds the files that are discarded or may be, and returns those that are left to archive.
task<result<std::vector<std::string>>> leftover_wal::sort_out(bool is_decided) {
    const fs::path data = server_.settings().data_directory;
    sorted_for_ = current_timeline();
    is_decided = is_decided || sorted_for_ != 0;
    if (is_decided) in_doubt_since_.reset();
    if (!is_decided && !in_doubt_since_) in_doubt_since_ = platform::boot_now();
    const auto found =
        co_await server_.read_disk(async::job(read_unarchived, data), archive_look_limit);
    if (!found) co_return found.error();
    if (found->names.empty()) co_return found->names;
    if (!is_decided) is_decided = co_await has_nobody_to_ask();
    std::vector<std::string> kept;
    if (is_decided) {
        kept = found->names;
        co_await leave_out_foreign(kept);
    }
    std::set<std::string> withheld(found->names.begin(), found->names.end());
    for (const std::string& name : kept)
        if (!is_discarded_file(name, found->segment_size)) withheld.erase(name);
    const bool has_grown = !std::ranges::includes(withheld_, withheld);
    const pid_t to_wake = found->withheld.size() > withheld.size() ? local_.last().postmaster : 0;
    auto waiting = co_await server_.read_disk(
        async::job(change_withheld, data, withheld, has_grown, to_wake), archive_look_limit);
    if (waiting) withheld_ = std::move(withheld);
    co_return waiting;
}

// A person has promoted this server without repld. A restore would follow that timeline if it were
// in the archive. The numbers that the register left out have a history file as well. Files
// of which it is not known yet whose they are wait.
task<void> leftover_wal::leave_out_foreign(std::vector<std::string>& waiting) {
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
        const auto ours = co_await server_.read_disk(std::move(look), archive_look_limit);
        if (ours && *ours) continue;
        std::erase(waiting, name);
        if (!ours) continue;
        const bool marked = co_await archiver_.mark(name, archive_state::done);
        if (marked) left_out.push_back(name);
    }
    if (!left_out.empty())
        archiver_.say(
            severity::warning, "not_archived",
            fmt::format("not archiving {}: this server was promoted to that timeline outside repld",
                        in_list(left_out)));
}

// A later primary has archived its copy, which archive_command would overwrite or reject.
task<bool> leftover_wal::skip_if_filled(std::string name) {
    const std::uint64_t size = local_.last().wal_segment_size;
    const auto segment = size != 0 ? postgres::parse_segment_name(name, size) : std::nullopt;
    const api::archive_ledger& ledger = store_.now().ledger;
    if (!segment || !has_segment(ledger.filled, *segment)) co_return false;
    if (has_segment(ledger.unverified, *segment)) {
        const auto there = co_await archiver_.compare(name);
        if (there != archived_copy::same) co_return false;
    }
    static_cast<void>(co_await archiver_.keep_if_half(name, archived_copy::same));
    co_return co_await archiver_.mark(std::move(name), archive_state::done);
}

task<archive_answer> leftover_wal::archive_one(std::string name) {
    const fs::path data = server_.settings().data_directory;
    std::function<result<bool>()> look = [data, name] {
        std::error_code failed;
        return result<bool>(fs::exists(data / "pg_wal" / name, failed) || failed);
    };
    const auto there = co_await server_.read_disk(std::move(look), archive_look_limit);
    if (!there) co_return archive_answer::not_asked;
    if (*there) {
        auto what = co_await postgres::server_command(
            server_, postgres::archive_command_for(archiver_.facts().command, name),
            archive_look_limit);
        if (!what) co_return archive_answer::not_asked;
        const fs::path file = data / "pg_wal" / name;
        const auto cut_off = co_await server_.read_disk(
            async::job(&archive_attempts::begin, archiver_.attempts, file), archive_look_limit);
        if (!cut_off) co_return archive_answer::not_asked;
        const auto outcome = co_await process::run_command(std::move(*what), archive_command_limit);
        const bool taken = outcome && outcome->succeeded();
        const bool ended = !outcome || ended_by_itself(*outcome);
        const bool clear = taken || (ended && !*cut_off);
        std::function<result<void>()> note = [attempts = archiver_.attempts, file, clear] {
            if (clear) return attempts.forget(file.filename().string());
            // A standby recycles it, archived or not.
            const auto kept = attempts.keep(file);
            return kept ? result<void>() : kept.error();
        };
        const auto noted = co_await server_.on_disk(std::move(note), archive_look_limit);
        if (!outcome || !noted) co_return archive_answer::not_asked;
        if (!taken) co_return archive_answer::refused;
        const bool marked = co_await archiver_.mark(std::move(name), archive_state::done);
        co_return marked ? archive_answer::taken : archive_answer::not_asked;
    }
    const auto copy = co_await archiver_.compare(name);
    if (const auto told = co_await archiver_.keep_if_half(name, copy); !told || !*told)
        archiver_.say(severity::warning, "not_archived",
                      fmt::format(R"(could not archive "{}", which is no longer in pg_wal)", name));
    co_await archiver_.mark(std::move(name), archive_state::done);
    co_return archive_answer::gone;
}

// Nothing else is left here that could show whether the archive takes anything. A later primary has
// shown it since, by its history file. The archive's copy tells the rest, unless the archive is
// down: it may be full, or archive_command stores files in several places.
task<void> leftover_wal::settle_last(std::vector<std::string> refused, bool undecided,
                                     boot_time deadline) {
    const timeline_id living = local_.last().timeline;
    if (living == 0 || known_ < living) co_return;
    const std::string later = postgres::history_name(living).substr(0, 8);
    for (const std::string& name : refused) {
        if (is_over(deadline)) co_return;
        if (name.substr(0, 8) >= later || !inquiry_.due(name, platform::boot_now())) continue;
        const auto there = co_await archiver_.compare(name);
        const auto verdict = inquiry_.found(name, there, platform::boot_now());
        const bool can_settle = !undecided && there != archived_copy::unknown;
        if (can_settle && verdict.certain) co_await settle(name, there);
        if (!can_settle && verdict.news)
            archiver_.say(
                severity::warning, "not_archived",
                fmt::format("could not archive \"{}\", left over from this node's time as primary. "
                            "If the archive has a file of that name, compare it with the one in "
                            "pg_wal, and keep both if they differ",
                            name));
    }
}

// As on the primary: if an archive takes other files and refuses one three times, it has that file
// already.
task<void> leftover_wal::settle_refused(std::vector<std::string> refused, boot_time deadline) {
    for (const std::string& name : refused) {
        bool taken = false;
        for (unsigned tries = 1; tries < leftover_refusals && !taken; ++tries) {
            co_await async::delay(archive_retry_pause);
            if (is_over(deadline)) co_return;
            const archive_answer answer = co_await archive_one(name);
            taken = answer != archive_answer::refused;  // or the next round has it again
        }
        if (taken) continue;
        const auto there = co_await archiver_.compare(name);
        co_await settle(name, there);
    }
}

task<bool> leftover_wal::settle(std::string name, archived_copy there) {
    const auto kept = co_await archiver_.keep_if_half(name, there);
    if (!kept) co_return false;
    const bool marked = co_await archiver_.mark(name, archive_state::done);
    // Every node has the same history files.
    if (marked && there == archived_copy::same && !postgres::parse_history_name(name))
        archiver_.say(severity::notice, "archive_refused", same_copy_text(name));
    if (marked && !*kept) archiver_.say(severity::notice, "archive_refused", other_copy_text(name));
    co_return marked;
}

}  // namespace repld
