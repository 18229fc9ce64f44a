// Archives the WAL that a former primary had not archived. As a standby its server has no archiver,
// and removes WAL whether it was archived or not.
#include <filesystem>
#include <optional>
#include <utility>

#include "platform/boottime.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"
#include "server/archive_keeper.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using postgres::archive_state;

// The archiver itself knows no limit. A command that is killed may leave half a file.
constexpr duration archive_command_limit = 30s;
constexpr unsigned leftover_refusals = 3;
constexpr duration archive_retry_pause = 1s;  // as the archiver's

// A shell's exit code for a command that a signal has ended: 128 plus the signal.
bool ended_by_itself(const process::command_outcome& outcome) {
    return !outcome.timed_out && outcome.signal == 0 && outcome.exit_code <= 128;
}

std::string in_list(const std::vector<std::string>& names) {
    std::string text = names.front();
    if (names.size() > 1) text += " to " + names.back();
    return text + " (" + std::to_string(names.size()) + (names.size() == 1 ? " file)" : " files)");
}

}  // namespace

task<void> archive_keeper::finish(duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    while (busy_ && !stopped_) {
        asio::steady_timer pause(executor_, 20ms);
        co_await pause.async_wait(as_result);
    }
    const turn mine(*this);
    co_await archive_leftovers(deadline);
    std::function<result<std::vector<std::string>>()> look =
        [data = server_.settings().data_directory] { return postgres::waiting_for_archiver(data); };
    const auto left = co_await server_.read_disk(std::move(look), look_limit);
    if (left && !left->empty() && !facts_.mode.empty() && facts_.mode != "off")
        say(severity::warning, "not_archived",
            "could not archive " + in_list(*left) +
                " before the data directory is changed; tried again after a rewind");
}

// Without a deadline the server's tasks go first.
bool archive_keeper::is_over(boot_time deadline) const {
    if (stopped_ || platform::boot_now() >= deadline) return true;
    return deadline == boot_time::max() && !around_.idle();
}

// A standby with archive_mode = on has no archiver, and removes WAL whether it was archived or not.
task<duration> archive_keeper::archive_leftovers(boot_time deadline) {
    co_await give_marks_back();
    std::function<result<std::vector<std::string>>()> look =
        [data = server_.settings().data_directory] { return postgres::waiting_for_archiver(data); };
    auto waiting = co_await server_.read_disk(std::move(look), look_limit);
    if (!waiting || waiting->empty()) co_return seldom;
    co_await ask();
    if (facts_.mode != "on" || facts_.command.empty()) co_return seldom;
    co_await leave_out_foreign(*waiting);
    if (waiting->empty()) co_return seldom;
    // With a deadline this is the last chance.
    std::optional<archive_trials> trials;
    if (deadline != boot_time::max() || trials_.due(platform::boot_now())) trials = trials_;
    archive_round round(std::move(*waiting), std::move(trials));
    while (!is_over(deadline)) {
        const auto name = round.next();
        if (!name) break;
        const archive_answer answer = co_await archive_one(*name);
        round.answered(*name, answer);
    }
    if (round.taken().empty()) {
        if (!round.trial().empty()) trials_.refused(round.trial(), platform::boot_now());
        const duration pause = round.unclear().empty() ? seldom : down_pause;
        co_await settle_last(round.unclear(), round.is_undecided(), deadline);
        co_return pause;
    }
    trials_ = {};
    say(severity::notice, "archived",
        "archived " + in_list(round.taken()) + ", left from the time as primary");
    co_await settle_refused(round.passed_over(), deadline);
    co_return soon;
}

// A person has promoted this server without repld. A restore would follow that timeline if it were
// in the archive. The numbers that the register left out have a history file as well. Files
// of which it is not known yet whose they are wait.
task<void> archive_keeper::leave_out_foreign(std::vector<std::string>& waiting) {
    std::vector<std::string> theirs;
    std::erase_if(waiting, [&](const std::string& name) {
        const timeline_maker maker = around_.maker(postgres::timeline_of_file(name));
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
            "does not archive " + in_list(left_out) +
                ": this server was promoted to that timeline without repld");
}

task<archive_answer> archive_keeper::archive_one(std::string name) {
    const fs::path data = server_.settings().data_directory;
    std::function<result<bool>()> there = [data, name] {
        std::error_code failed;
        return result<bool>(fs::exists(data / "pg_wal" / name, failed) || failed);
    };
    const auto exists = co_await server_.read_disk(std::move(there), look_limit);
    if (!exists) co_return archive_answer::not_asked;
    if (*exists) {
        const fs::path file = data / "pg_wal" / name;
        std::function<result<bool>()> begin = [attempts = attempts_, file] {
            return attempts.begin(file);
        };
        const auto cut_off = co_await server_.read_disk(std::move(begin), look_limit);
        if (!cut_off) co_return archive_answer::not_asked;
        process::command what(
            {"/bin/sh", "-c", postgres::archive_command_for(facts_.command, name)});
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
            "could not archive \"" + name + "\", which is not in pg_wal any more");
    co_await mark(std::move(name), archive_state::done);
    co_return archive_answer::gone;
}

// Nothing else is left here that could show whether the archive takes anything. A later primary has
// shown it since, by its history file. The archive's copy tells the rest, unless the archive is
// down: it may be full, or archive_command stores files in several places.
task<void> archive_keeper::settle_last(std::vector<std::string> refused, bool undecided,
                                       boot_time deadline) {
    const timeline_id living = around_.last().timeline;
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
                "could not archive \"" + name +
                    "\", left from the time as primary. If the archive has a file of that name, "
                    "compare it with the one in pg_wal, and put that in its place if they differ");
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
    if (marked && !*kept)
        say(severity::notice, "archive_refused",
            "the archive refuses \"" + name + "\" and takes others: it has a file of that name");
    co_return marked;
}

}  // namespace repld
