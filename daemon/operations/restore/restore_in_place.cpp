#include "operations/restore/restore_in_place.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/spawn.hpp"
#include "commands/table.hpp"
#include "operations/paused_server.hpp"
#include "operations/restore/data_exchange.hpp"
#include "operations/restore/new_cluster.hpp"
#include "operations/restore/restore_back.hpp"
#include "operations/restore/restore_host.hpp"
#include "operations/restore/restore_timeline.hpp"
#include "operations/restore/restored_standbys.hpp"
#include "operations/restore/step_teller.hpp"
#include "platform/host.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_file.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

command_handler api_close_wal;

namespace {

constexpr duration own_checkpoint_limit = std::chrono::minutes(10);

task<finish_right> ask_right_to_finish(node_parts& here, restore_step at) {
    finish_view v;
    v.at = at;
    if (at == restore_step::following) co_return right_to_finish(v);
    const auto leads = [&here] {
        return here.leads() || (here.state()->paused && here.state()->leader == here.id());
    };
    v.leads = co_await here.changes.until(leads, platform::boot_now() + lead_again_limit);
    if (v.leads) {
        const auto may = co_await may_start_own(here);
        v.confirmed = may.has_value();
    }
    v.another_leads = here.leader() != 0 && here.leader() != here.id();
    co_return right_to_finish(v);
}

// Another node was elected before the cluster was paused, or by force.
task<result<std::string>> end_where_another_leads(node_parts& here, restore_note note) {
    const data_exchange x = exchange_of(here, note);
    const auto exchanged = co_await files_say(here, x, is_exchanged);
    if (!exchanged) co_return exchanged.error();
    if (*exchanged)
        co_return error{errc::refused, "this node does not lead any more",
                        "Another one was elected in the middle of a restore. The data of before "
                        "are in \"" +
                            note.old_data.string() + "\".",
                        "\"replctl cluster restore --inspect --end\" forgets the restore."};
    const auto dropped = co_await give_up_restored(here, note);
    if (!dropped) co_return dropped.error();
    co_return "the restore to " + describe(note.target) + " was given up: another node leads now";
}

// This node leads again, with newer data. Neither the old data nor the restored ones may serve.
task<result<std::string>> end_overtaken(node_parts& here, restore_note note) {
    const data_exchange x = exchange_of(here, note);
    const auto exchanged = co_await files_say(here, x, is_exchanged);
    if (!exchanged) co_return exchanged.error();
    const auto dropped = co_await give_up_restored(here, note);
    if (!dropped) co_return dropped.error();
    std::string text =
        "the restore to " + describe(note.target) + " was given up: a node was elected since";
    if (*exchanged) text += "; older data are in \"" + note.old_data.string() + "\"";
    co_return text;
}

// --- forward ----------------------------------------------------------------------------------

// `stopped`: the control data of the restored server.
task<result<void>> exchange_data(node_parts& here, data_exchange x,
                                 postgres::control_data stopped) {
    const takeover now{here.state()->last_timeline(),
                       platform::realtime_since_epoch() / std::chrono::microseconds(1)};
    std::function<result<void>()> work = [x, stopped, now]() -> result<void> {
        if (auto recorded = record_takeover(x.restored, stopped.timeline, now); !recorded)
            return recorded;
        if (auto made = make_own(x, stopped); !made) return made;
        return bring_in(x);
    };
    co_return co_await here.restores->on_disk(std::move(work));
}

// --- from the start of the restored data on there is no way back ------------------------------

task<result<void>> go_forward(node_parts& here, restore_note note) {
    auto done = co_await serve_own(here);
    if (done) done = co_await resume_after_restore(here, note);
    if (!done) co_return done;
    note.at = restore_step::following;
    done = co_await here.restores->write(note);
    if (!done) co_return done;
    async::spawn(here.loop.get_executor(), lead_standbys_back(here, note));
    co_return result<void>();
}

// The restored data has to start with the primary's settings, and to let the standbys in.
task<result<void>> check_fit_to_serve(node_parts& here, restore_note note) {
    const auto setting = co_await here.server->server().query_value(
        "SELECT pg_catalog.current_setting('max_prepared_transactions')", look_limit);
    if (!setting) co_return setting.error();
    const auto own = postgres::conninfo::parse(here.config.postgres->conninfo);
    const std::string role = own ? own->get("user").value_or("repld") : "repld";
    const std::string address = here.restores->server_of(note).conninfo();
    const auto link = co_await postgres::connection::open(address, look_limit);
    if (!link) co_return link.error();
    const std::string query =
        "SELECT (SELECT count(*) FROM pg_catalog.pg_prepared_xacts) AS prepared, (SELECT count(*)"
        " FROM pg_catalog.pg_roles WHERE rolname = " +
        postgres::quote_literal(role) + ") AS roles";
    const auto found = co_await (*link)->query_simple(query, look_limit);
    if (!found) co_return found.error();
    const std::string prepared = found->text(0, "prepared");
    if (std::stol(prepared) > std::stol(*setting))
        co_return error{
            errc::refused, "PostgreSQL would not start with the restored data",
            fmt::format("It has {} prepared transactions, and max_prepared_transactions is {}.",
                        prepared, *setting),
            "Commit or roll them back on the restored server (replctl cluster restore --inspect), "
            "then repeat this command."};
    if (found->text(0, "roles") == "0")
        co_return error{errc::refused,
                        fmt::format("role \"{}\" does not exist in the restored data", role),
                        "No standby could connect to it.",
                        "Create the role with LOGIN REPLICATION and its present password on the "
                        "restored server "
                        "(replctl cluster restore --inspect), then repeat this command."};
    co_return result<void>();
}

// Everything that may be refused before the restored data are stopped.
task<result<data_exchange>> plan_replacement(node_parts& here, restore_note note) {
    const auto may = co_await may_restore_in_place(here);
    if (!may) co_return may.error();
    const auto fit = co_await check_fit_to_serve(here, note);
    if (!fit) co_return fit.error();
    // Before anything is stopped: an archive that takes nothing would lose the old history.
    command_call nothing;
    const json closed = co_await api_close_wal(here, std::move(nothing));
    if (const auto archived = outcome_of(closed); !archived) co_return archived.error();
    const auto highest = co_await here.restores->highest_timeline();
    if (!highest) co_return highest.error();
    if (*highest >= note.timeline)
        co_return error{errc::refused, "another node was promoted since these data were restored",
                        "They are on timeline " + std::to_string(note.timeline) +
                            ", and the cluster has had " + std::to_string(*highest) + ".",
                        "Type \"replctl cluster restore --inspect --end\" and restore again."};
    std::function<result<data_exchange>()> choose =
        [own = here.config.postgres->data_directory,
         restored = here.restores->server_of(note).place.data(),
         spaces = note.linked] { return plan_exchange(own, restored, spaces); };
    co_return co_await here.server->server().read_disk(std::move(choose), look_limit);
}

// Stops the server beside the cluster. Returns its control data if it can serve the cluster.
task<result<postgres::control_data>> stop_restored(node_parts& here, restore_note note,
                                                   data_exchange x) {
    auto done = co_await here.restores->stop_server(note);
    if (!done) co_return done.error();
    const std::filesystem::path programs = here.server->server().settings().bin_directory;
    const auto stopped = co_await postgres::read_control_data(programs, x.restored, look_limit);
    if (!stopped) co_return stopped.error();
    // PostgreSQL takes the first number without a history file, and the cluster would refuse it.
    if (stopped->timeline < note.timeline)
        co_return error{errc::refused,
                        fmt::format("the restored data is on timeline {}, not on {}",
                                    stopped->timeline, note.timeline),
                        fmt::format("The archive lacks {}, so PostgreSQL reused that number.",
                                    postgres::history_name(stopped->timeline)),
                        "Archive that file from the primary's pg_wal, run \"replctl cluster "
                        "restore --inspect --end\", and restore again."};
    std::function<result<void>()> check = [x, control = *stopped] { return check_wal(x, control); };
    done = co_await here.restores->on_disk(std::move(check));
    if (!done) co_return done.error();
    co_return *stopped;
}

// The cluster was not touched. A note of the next step may come late, and this one after it.
task<error> stay_beside(node_parts& here, restore_note before, error why) {
    const auto kept = co_await here.restores->keep(before);
    if (!kept) co_return why;  // nobody is sent to data that may be removed
    static_cast<void>(co_await here.restores->show_again(before));
    if (why.hint.empty())
        why.hint =
            "The restored data stay beside the cluster: \"replctl cluster restore --inspect\".";
    co_return why;
}

task<result<void>> replace_data(node_parts& here, restore_note note, postgres::control_data stopped,
                                step_teller& tell) {
    const data_exchange x = exchange_of(here, note);
    std::function<result<void>()> carry = [x, stopped] { return carry_wal(x, stopped); };
    auto done = co_await here.restores->on_disk(std::move(carry));
    if (!done) co_return done;
    tell.at("stop", "writes a checkpoint and stops the primary");
    done = co_await here.server->server().checkpoint(own_checkpoint_limit);
    if (!done) co_return done;
    // Archives the newest WAL too, so that a later restore can follow the old timeline to its end.
    command_call nothing;
    const json closed = co_await api_close_wal(here, std::move(nothing));
    if (const auto archived = outcome_of(closed); !archived) co_return archived;
    done = co_await stop_own(here);
    if (!done) co_return done;
    tell.at("replace", "puts the restored data in the place of the present ones");
    co_return co_await exchange_data(here, x, stopped);
}

}  // namespace

task<result<void>> may_restore_in_place(node_parts& here) {
    if (here.state()->paused)
        co_return error{errc::refused, "the cluster is paused", "",
                        "\"replctl cluster resume\" first."};
    if (here.operations.find(operation::kind::upgrade) != nullptr)
        co_return error{errc::refused, "an upgrade of PostgreSQL is under way", "",
                        "See \"replctl cluster show\"."};
    if (here.state()->switchover)
        co_return error{errc::refused, "a switchover is under way", "", "Try again after it."};
    std::function<result<void>()> look = [own = here.config.postgres->data_directory] {
        const auto planned = plan_exchange(own);
        return planned ? result<void>() : result<void>(planned.error());
    };
    co_return co_await here.restores->on_disk(std::move(look));
}

task<result<restore_note>> put_in_place(node_parts& here, bool inspected,
                                        net::progress_sink progress) {
    step_teller tell(here.loop.get_executor(), std::move(progress));
    const auto there = co_await here.restores->note();
    if (!there) co_return there.error();
    if (!there->has_value() || !(*there)->ready)
        co_return error{errc::refused, "there are no restored data on this node"};
    const auto lock = here.operations.acquire(operation::kind::restore);
    if (!lock) co_return lock.error();
    restore_note before = **there;
    before.at = restore_step::beside;
    const auto planned = co_await plan_replacement(here, before);
    if (!planned) co_return planned.error();
    restore_note note = before;
    before.inspected = true;  // where they stay people get to them
    tell.at("stop", "stops the server beside the cluster");
    const auto stopped = co_await stop_restored(here, note, *planned);
    if (!stopped) co_return co_await stay_beside(here, before, stopped.error());
    note.old_data = planned->old_data;
    note.linked = planned->linked;
    note.newest = here.state()->last_timeline();
    note.pause = pause_reason(here, note);
    note.work = platform::random_nonce();
    note.inspected = inspected;
    note.at = restore_step::replacing;
    auto done = co_await here.restores->write(note);
    if (!done) co_return co_await stay_beside(here, before, done.error());
    done = co_await pause_for_restore(here, note);
    if (done) done = co_await replace_data(here, note, *stopped, tell);
    if (!done) co_return co_await undone(here, note, done.error());
    note.at = restore_step::serving;
    done = co_await here.restores->write(note);
    if (!done) co_return co_await undone(here, note, done.error());
    done = co_await go_forward(here, note);
    if (done) co_return note;
    error why = done.error();
    why.code = errc::needs_person;
    why.detail = why.message + ". " + why.detail;
    why.message = "the restored data are in place, and the cluster does not go on with them yet";
    why.hint = go_on_hint;
    co_return why;
}

task<result<std::string>> finish_restore(node_parts& here, net::progress_sink progress) {
    const auto there = co_await here.restores->note();
    if (!there) co_return there.error();
    if (!there->has_value() || (*there)->at == restore_step::beside) co_return std::string();
    const auto lock = here.operations.acquire(operation::kind::restore,
                                              static_cast<operation::phase>((*there)->at));
    if (!lock) co_return lock.error();
    const restore_note note = **there;
    step_teller tell(here.loop.get_executor(), std::move(progress));
    tell.at("finish", "brings an interrupted restore to its end");
    const finish_right right = co_await ask_right_to_finish(here, note.at);
    if (right == finish_right::another_leads)
        co_return co_await end_where_another_leads(here, note);
    if (right == finish_right::nobody_leads)
        co_return error{errc::refused, "this node does not lead any more",
                        "No other one is known to lead.", "See \"replctl cluster show\"."};
    const bool follows = note.at == restore_step::following;
    if (!follows && is_overtaken(note, *here.state())) co_return co_await end_overtaken(here, note);
    const data_exchange x = exchange_of(here, note);
    const std::string moment = describe(note.target);
    const auto beside = co_await files_say(here, x, lies_beside);
    if (!beside) co_return beside.error();
    switch (end_of(note.at, *beside)) {
        case restore_end::nothing: break;
        case restore_end::back: {
            const auto back = co_await go_back(here, note);
            if (!back) co_return back.error();
            co_return "the restore to " + moment + " was taken back: the old data serve again";
        }
        case restore_end::forward: {
            const auto done = co_await go_forward(here, note);
            if (!done) co_return done.error();
            co_return "the cluster goes on from " + moment;
        }
        case restore_end::follow:
            async::spawn(here.loop.get_executor(), lead_standbys_back(here, note));
            if (!note.cluster.empty())
                co_return "the files are removed that the restore for cluster \"" + note.cluster +
                    "\" has left";
            co_return std::string("standbys are led back to the restored history");
    }
    co_return std::string();
}

task<void> finish_restore_at_start(node_parts& here) {
    if (!here.server) co_return;
    const auto known = [&here] { return here.state() != nullptr || here.stopped; };
    co_await here.changes.until(known, platform::boot_now() + lead_again_limit);
    if (here.stopped) co_return;
    if (here.state() == nullptr) {
        co_await tell_of_unfinished_cluster(here);
        co_return;
    }
    if (here.operations.find(operation::kind::restore) != nullptr)
        co_return;  // a person was faster
    const auto there = co_await here.restores->note();
    if (!there) {
        here.log.warning("could not see whether a restore was interrupted: " +
                         there.error().message);
        co_return;
    }
    const bool begun = there->has_value() && ((*there)->at == restore_step::replacing ||
                                              (*there)->at == restore_step::serving);
    if (begun && here.state()->paused && !is_paused_for(**there, *here.state())) {
        here.tell({severity::notice,
                   "",
                   "an interrupted restore waits, since the cluster is paused for another reason: "
                   "\"replctl cluster restore --finish\" ends it",
                   {}});
        co_return;
    }
    const auto done = co_await finish_restore(here, {});
    if (done && done->empty()) co_return;
    const std::string text =
        done ? *done
             : "an interrupted restore is not at its end: " + done.error().message + ". " +
                   done.error().detail + " \"replctl cluster restore --finish\" goes on.";
    here.tell({done ? severity::notice : severity::error, "", text, {}});
}

}  // namespace repld
