// The files of restore_host: its note, and the folders of the restored data.
#include <algorithm>
#include <limits>
#include <system_error>

#include "operations/restore/note_file.hpp"
#include "operations/restore/restore_host.hpp"
#include "operations/restore/tablespaces.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "process/runner.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr duration note_limit = std::chrono::seconds(10);
constexpr duration exchange_limit = std::chrono::minutes(5);
constexpr duration remove_limit = std::chrono::hours(1);
constexpr duration drop_look_interval = std::chrono::milliseconds(500);
constexpr duration abandon_limit = std::chrono::seconds(60);
// A server needs room for a few segments of WAL to start.
constexpr std::uintmax_t full_below = 64 * 1024 * 1024;

fs::path note_file(const local_node& here) {
    return here.config.paths.state / "restored.json";
}

// The least free space on the disks that a server writes to at its start.
result<std::uintmax_t> room_to_start(const fs::path& own) {
    std::uintmax_t least = std::numeric_limits<std::uintmax_t>::max();
    for (const fs::path& folder : {own, own / "pg_wal"}) {
        std::error_code failed;
        const auto room = fs::space(folder, failed);
        if (failed) return platform::path_error("use directory", folder, failed);
        least = std::min(least, room.available);
    }
    return least;
}

}  // namespace

fs::path restore_host::log_file() const {
    return here_.config.paths.state / "restore.log";
}

task<result<std::optional<restore_note>>> restore_host::note() {
    std::function<result<std::optional<restore_note>>()> read = [file = note_file(here_)] {
        return read_restore_note(file);
    };
    co_return co_await disk_.run(std::move(read), note_limit);
}

task<result<void>> restore_host::write(restore_note note) {
    std::function<result<void>()> work = [file = note_file(here_), note] {
        return write_restore_note(file, note);
    };
    co_return co_await disk_.run(std::move(work), note_limit);
}

task<result<void>> restore_host::keep(restore_note note) {
    std::function<result<void>()> work = [file = note_file(here_), note] {
        return keep_restore_note(file, note);
    };
    auto kept = co_await disk_.run(std::move(work), exchange_limit);
    if (kept || note.inspected) co_return kept;
    // A running server keeps removed files open, and their room is not free before it ends.
    const side_server s = server_of(note);
    const auto ended = co_await end_side(disk_, s, "immediate");
    if (!ended) co_return kept;
    std::function<result<void>()> last = [file = note_file(here_), note, place = s.place] {
        return keep_last_note(file, note, place);
    };
    co_return co_await disk_.run(std::move(last), remove_limit);
}

task<result<void>> restore_host::free_room(restore_note note) {
    if (note.inspected)
        co_return error{errc::refused, "a person may have written into the restored data"};
    const side_server s = server_of(note);
    auto done = co_await end_side(disk_, s, "immediate");
    if (!done) co_return done;
    std::function<result<void>()> work = [s]() -> result<void> {
        const auto room = room_to_start(s.own_data);
        if (!room) return room.error();
        if (*room >= full_below)
            return error{errc::refused, "no disk of \"" + s.own_data.string() + "\" is full"};
        return make_room(s.place, s.linked);
    };
    co_return co_await disk_.run(std::move(work), remove_limit);
}

task<result<void>> restore_host::on_disk(std::function<result<void>()> work) {
    co_return co_await disk_.run(std::move(work), exchange_limit);
}

task<result<void>> restore_host::stop_server(restore_note note) {
    co_return co_await end_side(disk_, server_of(note), "fast");
}

task<result<void>> restore_host::show_again(restore_note note) {
    const side_server s = server_of(note);
    const auto seen = co_await look_at_side(disk_, s);
    if (seen) co_return result<void>();
    if (seen.error().code != errc::refused) co_return seen.error();
    std::function<result<void>()> prepare = [s] { return prepare_again(s); };
    const auto prepared = co_await disk_.run(std::move(prepare), note_limit);
    if (!prepared) co_return prepared;
    co_return co_await start_side(disk_, s);
}

task<result<side_view>> restore_host::look(restore_note note) {
    co_return co_await look_at_side(disk_, server_of(note));
}

task<result<void>> restore_host::forget() {
    std::function<result<void>()> work = [file = note_file(here_)] {
        return platform::remove_file_durably(file);
    };
    co_return co_await disk_.run(std::move(work), note_limit);
}

task<result<void>> restore_host::remove_files(restore_note note) {
    auto done = co_await end_side(disk_, server_of(note), "immediate");
    if (!done) co_return done;
    std::function<result<void>()> judge_folder = [root = note.place] { return may_remove(root); };
    done = co_await disk_.run(std::move(judge_folder), note_limit);
    if (!done) co_return done;
    std::function<result<void>()> save = [place = server_of(note).place, kept = log_file()] {
        return keep_side_log(place, kept);
    };
    const auto saved = co_await disk_.run(std::move(save), note_limit);
    if (!saved)
        here_.log.warning("could not keep the log of the restore: " + saved.error().message);
    std::vector<std::string> words = folders_of(server_of(note).place, note.linked);
    words.insert(words.begin(), {"rm", "-rf", "--"});
    process::command what(std::move(words));
    auto outcome = co_await process::run_command(std::move(what), remove_limit);
    const auto removed =
        process::require_success(std::move(outcome), "remove \"" + note.place.string() + "\"");
    if (!removed) co_return removed.error();
    co_return co_await forget();
}

task<result<void>> restore_host::drop() {
    auto there = co_await note();
    if (!there) co_return there.error();
    if (!there->has_value() && doing_.empty())
        co_return error{errc::refused, "there are no restored data on this node"};
    const boot_time patience = platform::boot_now() + abandon_limit;
    asio::steady_timer pause(here_.loop);
    given_up_ = !doing_.empty();
    while (!doing_.empty() && platform::boot_now() < patience) {
        const fs::path root = there->has_value() ? (*there)->place : fs::path("/nowhere");
        std::function<result<void>()> end_tool = [root] { return end_programs_in(root); };
        static_cast<void>(co_await disk_.run(std::move(end_tool), note_limit));
        pause.expires_after(drop_look_interval);
        co_await pause.async_wait(as_result);
        there = co_await note();
        if (!there) co_return there.error();
    }
    if (!doing_.empty()) co_return error{errc::timed_out, "the restore does not end", doing_ + "."};
    if (!there->has_value()) co_return result<void>();
    const restore_note left = **there;
    co_return co_await remove_files(left);
}

}  // namespace repld
