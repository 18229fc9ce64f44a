#include "operations/restore/restore_back.hpp"

#include "commands/table.hpp"
#include "operations/paused_server.hpp"
#include "operations/restore/restore_host.hpp"
#include "operations/restore/restored_standbys.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

command_handler api_resume;

namespace {

// The WAL of the restored data may have filled the disk of the cluster's pg_wal.
task<void> fetch_wal(node_parts& here, data_exchange x) {
    std::function<result<void>()> work = [x] { return return_wal(x); };
    const auto done = co_await here.restores->on_disk(std::move(work));
    if (!done) here.log.warning("restored WAL is left: " + done.error().message);
}

// No server starts on a disk that the restored data have filled.
task<result<void>> serve_old(node_parts& here, restore_note note) {
    auto done = co_await serve_own(here);
    if (done || done.error().code == errc::needs_person) co_return done;
    const auto freed = co_await here.restores->free_room(note);
    if (freed) done = co_await serve_own(here);
    if (done || !note.inspected) co_return done;
    error why = done.error();
    why.detail += " Where a disk is full make room on it. The restored data in \"" +
                  note.place.string() + "\" stay, since a person may have written into them.";
    co_return why;
}

}  // namespace

data_exchange exchange_of(const node_parts& here, const restore_note& note) {
    return {here.config.postgres->data_directory, note.old_data,
            here.restores->server_of(note).place.data(), note.linked};
}

task<result<bool>> files_say(node_parts& here, data_exchange x, exchange_question what) {
    std::function<result<bool>()> look = [x, what] { return result<bool>(what(x)); };
    co_return co_await here.server->server().read_disk(std::move(look), look_limit);
}

std::string pause_reason(const node_parts& here, const restore_note& note) {
    return "restore to " + describe(note.target) +
           "; if it stands still: replctl cluster restore --finish on " + here.config.node.name;
}

task<result<void>> pause_for_restore(node_parts& here, restore_note note) {
    if (here.state()->paused)
        co_return error{errc::refused, "the cluster was paused meanwhile", "",
                        "\"replctl cluster resume\" first."};
    pause_note why{note.by, note.pause, {}, note.work};
    co_return co_await pause_for_work(here, std::move(why));
}

task<result<void>> resume_after_restore(node_parts& here, restore_note note) {
    if (!is_paused_for(note, *here.state())) co_return result<void>();
    // A daemon that was started in the pause leads again when it has seen its primary.
    const auto leads = [&here] { return here.leads() || here.stopped; };
    const bool led = co_await here.changes.until(leads, platform::boot_now() + lead_again_limit);
    if (!led)
        co_return error{errc::timed_out, "this node does not lead again", "",
                        "See \"replctl cluster show\"."};
    command_call call;
    call.args = {{"by", note.by}};
    const json reply = co_await api_resume(here, std::move(call));
    co_return outcome_of(reply);
}

// If a crash cut the exchange short, the server has started as a standby when the host booted.
task<result<void>> serve_own(node_parts& here) {
    co_await here.server->look();
    const auto settled = [&here] {
        const server_state seen = here.server->last().core.state;
        return here.stopped || (seen != server_state::starting && seen != server_state::unknown);
    };
    static_cast<void>(co_await here.changes.until(settled, platform::boot_now() + start_limit));
    if (here.server->last().core.state == server_state::standby) {
        // A standby of another primary serves its readers, and perhaps that one's commits.
        const auto may = co_await may_start_own(here);
        if (!may) co_return may;
        const auto stopped = co_await stop_own(here);
        if (!stopped) co_return stopped;
    }
    co_return co_await start_own(here);
}

task<result<void>> give_up_restored(node_parts& here, restore_note note) {
    const data_exchange x = exchange_of(here, note);
    const auto exchanged = co_await files_say(here, x, is_exchanged);
    if (!exchanged) co_return exchanged.error();
    const auto shown = co_await here.restores->look(note);
    if (!shown && shown.error().code != errc::refused) co_return shown.error();
    if (shown) note.inspected = true;
    note.at = restore_step::beside;
    const auto kept = co_await here.restores->keep(note);
    if (!kept) co_return kept;
    if (!note.inspected) co_return co_await here.restores->drop();
    if (shown || *exchanged) co_return result<void>();
    co_await fetch_wal(here, x);
    const auto again = co_await here.restores->show_again(note);
    if (!again)
        here.log.warning("no server shows the restored data in \"" + note.place.string() +
                         "\": " + again.error().message + " " + again.error().detail);
    co_return result<void>();
}

task<result<void>> go_back(node_parts& here, restore_note note) {
    // A note of the next step may be on its way to a slow disk. After a crash it would say that the
    // restored data serve.
    note.at = restore_step::replacing;
    const auto kept = co_await here.restores->keep(note);
    if (!kept) co_return kept;
    const data_exchange x = exchange_of(here, note);
    const auto exchanged = co_await files_say(here, x, is_exchanged);
    if (!exchanged) co_return exchanged.error();
    if (!*exchanged && !is_paused_for(note, *here.state()))
        co_return co_await give_up_restored(here, note);
    result<void> done;
    if (*exchanged) {
        done = co_await stop_own(here);
        if (!done) co_return done;
        std::function<result<void>()> exchange = [x] { return take_back(x); };
        done = co_await here.restores->on_disk(std::move(exchange));
    }
    if (!done) co_return done;
    co_await fetch_wal(here, x);
    done = co_await serve_old(here, note);
    if (done) done = co_await resume_after_restore(here, note);
    if (!done) co_return done;
    co_return co_await give_up_restored(here, note);
}

task<error> undone(node_parts& here, restore_note note, error why) {
    const auto back = co_await go_back(here, note);
    why.detail = why.message + (why.detail.empty() ? "" : ": " + why.detail);
    why.message = "could not restore the cluster";
    why.code = back ? errc::failed_undone : errc::needs_person;
    if (back) {
        why.hint = "It goes on with the data that it had.";
        if (note.inspected)
            why.hint += " The restored data stay beside it: \"replctl cluster restore --inspect\".";
        co_return why;
    }
    why.detail +=
        " The old data could not be put back: " + back.error().message + ". " + back.error().detail;
    why.hint = go_on_hint;
    co_return why;
}

}  // namespace repld
