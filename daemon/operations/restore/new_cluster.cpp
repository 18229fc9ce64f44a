#include "operations/restore/new_cluster.hpp"

#include <system_error>

#include "commands/table.hpp"
#include "membership/create.hpp"
#include "operations/paused_server.hpp"
#include "operations/restore/backup_tool.hpp"
#include "operations/restore/first_data.hpp"
#include "operations/restore/restore_back.hpp"
#include "operations/restore/restore_host.hpp"
#include "operations/restore/restored_standbys.hpp"
#include "operations/restore/step_teller.hpp"
#include "operations/restore/subscriptions.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/format/controldata.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

command_handler api_create;
command_handler api_password;

namespace {

constexpr duration writable_limit = std::chrono::seconds(15);

error works_already() {
    return {errc::refused, "this host works with the restored data already"};
}

// The other cluster goes on archiving there, with the same system identifier.
result<void> check_archives(const node_parts& here, const std::string& archive_command) {
    const config::postgres_section& own = *here.config.postgres;
    if (names_archive(archive_command, own.backup))
        return error{errc::refused, "the new cluster needs an archive of its own",
                     "\"" + archive_command + "\" names the one that postgres.backup reads.",
                     "Give it another folder, stanza or server. Without --archive-command it "
                     "begins without an archive."};
    for (const auto& [key, command] :
         {std::pair("restore_command", own.standby.restore_command),
          std::pair("archive_cleanup_command", own.standby.archive_cleanup_command)})
        if (names_archive(command, own.backup))
            return error{errc::refused, "the new cluster must not use the archive of the other one",
                         std::string("postgres.standby.") + key + " in repld.yaml names it.",
                         "Take that line out and restart repld."};
    return {};
}

task<result<void>> check_own_key(node_parts& here) {
    std::function<result<void>(host_secrets&)> load = [](host_secrets& s) { return s.load_key(); };
    const auto loaded = co_await here.secret_changes.make(std::move(load));
    if (!loaded) co_return loaded;
    if (!here.proofs.secrets().key()) co_return result<void>();
    co_return error{
        errc::refused, "this host has a cluster key already", "A new cluster gets one of its own.",
        "Move \"" + here.config.peer.key_file.string() + "\" away if no cluster needs it here."};
}

task<result<void>> check_present_data(node_parts& here, bool replace) {
    const auto seen = co_await here.server->look();
    const std::filesystem::path own = here.config.postgres->data_directory;
    if (!seen.core.marked.empty())
        co_return error{errc::refused, "the data directory bears the mark of " + seen.core.marked,
                        "Its server may be a member that other hosts count on.",
                        "Restore on another host. If nobody needs these data, move \"" +
                            own.string() + "\" away first."};
    std::function<result<bool>()> look = [own]() -> result<bool> {
        if (const auto planned = plan_exchange(own); !planned) return planned.error();
        return postgres::is_vacant(own);
    };
    const auto vacant = co_await here.server->server().read_disk(std::move(look), look_limit);
    if (!vacant) co_return vacant.error();
    if (*vacant || replace) co_return result<void>();
    co_return error{errc::refused, "there are data in \"" + own.string() + "\"", "",
                    "Use --replace to set them aside; nothing in them is deleted."};
}

// The restored role has a password that only the other cluster knows.
task<std::string> renew_password(node_parts& here, std::string by) {
    const auto own = postgres::conninfo::parse(here.config.postgres->conninfo);
    const bool of_owner = !own || own->has("password") || own->has("passfile");
    if (of_owner || here.proofs.secrets().password()) co_return std::string();
    const auto writable = [&here] { return here.core.core().view().writable || here.stopped; };
    co_await here.changes.until(writable, platform::boot_now() + writable_limit);
    command_call call;
    call.args = {{"by", by}};
    const json reply = co_await api_password(here, std::move(call));
    const auto done = outcome_of(reply);
    if (done) co_return std::string();
    co_return "type \"replctl cluster password --generate\" before other hosts join: " +
        done.error().message;
}

task<result<void>> create_first(node_parts& here, std::string name) {
    command_call call;
    call.args = {{"name", name}, {"settings", json::object()}, {"restored", true}};
    const json reply = co_await api_create(here, std::move(call));
    const auto created = outcome_of(reply);
    if (created) co_return created;
    const error& why = created.error();
    co_return error{errc::needs_person,
                    "the restored data serve here, and there is no cluster \"" + name + "\" yet",
                    why.message + ". " + why.detail + (why.hint.empty() ? "" : " " + why.hint),
                    "Then type: replctl cluster restore --finish"};
}

// The restored data serve as a primary that no cluster knows yet. True: there are old data.
task<result<bool>> serve_first(node_parts& here, restore_note note, step_teller& tell) {
    const data_exchange x = exchange_of(here, note);
    const auto beside = co_await files_say(here, x, lies_beside);
    if (!beside) co_return beside.error();
    const auto seen = co_await here.server->look();
    const bool serves = !*beside && seen.core.state == server_state::primary;
    // A host that has booted meanwhile may run either of them.
    result<void> done;
    if (!serves) done = co_await stop_own(here);
    if (!done) co_return done.error();
    if (*beside) {
        tell.at("replace", "puts the restored data into the data directory");
        std::function<result<void>()> exchange = [x] { return bring_in(x); };
        done = co_await here.restores->on_disk(std::move(exchange));
        if (!done) co_return done.error();
    }
    std::function<result<bool>()> settle =
        [x, place = here.restores->server_of(note).place]() -> result<bool> {
        if (auto settled = settle_tablespaces(x.own, place); !settled) return settled.error();
        std::error_code kept;
        std::filesystem::remove(x.old_data, kept);  // only an empty one
        return postgres::lies_there(x.old_data);
    };
    const auto old = co_await here.server->server().read_disk(std::move(settle), look_limit);
    if (!old || serves) co_return old;
    tell.at("start", "starts the server with the restored data");
    done = co_await here.server->server().start_as_primary(start_limit);
    if (!done) co_return done.error();
    co_await here.server->look();
    co_return old;
}

// From here on it only goes forward: the note says `replacing`, or `following` when they serve.
task<result<begun_cluster>> go_on_with(node_parts& here, restore_note note, step_teller& tell) {
    const auto old = co_await serve_first(here, note, tell);
    if (!old)
        co_return error{errc::needs_person, "the restored data do not serve yet",
                        old.error().message + ". " + old.error().detail,
                        "Type \"replctl cluster restore --finish\" here when that is mended."};
    begun_cluster begun;
    begun.name = note.cluster;
    if (*old) begun.old_data = note.old_data.string();
    // In a cluster, a daemon that is started later takes back what is `replacing`.
    note.at = restore_step::following;
    const auto written = co_await here.restores->write(note);
    if (!written)
        co_return error{errc::needs_person, "the restored data serve here, and that is not noted",
                        written.error().message + ". " + written.error().detail,
                        "Type \"replctl cluster restore --finish\" here when that is mended."};
    tell.at("create", "creates cluster \"" + note.cluster + "\"");
    const auto created = co_await create_first(here, note.cluster);
    if (!created) co_return created.error();
    std::string left = co_await renew_password(here, note.by);
    if (!left.empty()) begun.steps.push_back(std::move(left));
    const auto dropped = co_await here.restores->drop();
    if (!dropped) here.log.warning("files of the restore are left: " + dropped.error().message);
    co_return begun;
}

// What may be refused before anything of this host is touched.
task<result<restore_note>> prepare_first(node_parts& here, restore_note note,
                                         std::string archive_command) {
    const side_server s = here.restores->server_of(note);
    std::function<result<data_exchange>()> choose = [s] {
        return plan_first(s.own_data, s.place.data());
    };
    const auto planned = co_await here.server->server().read_disk(std::move(choose), look_limit);
    if (!planned) co_return planned.error();
    const data_exchange& x = *planned;
    auto done = co_await here.restores->stop_server(note);
    if (!done) co_return done.error();
    const auto stopped =
        co_await postgres::read_control_data(s.bin_directory, x.restored, look_limit);
    if (!stopped) co_return stopped.error();
    note.old_data = x.old_data;
    note.linked = x.linked;
    // The note comes first: whoever removes the restored data finds their WAL on another disk.
    done = co_await here.restores->write(note);
    if (!done) co_return done.error();
    std::function<result<void>()> prepare = [x, control = *stopped,
                                             archive_command]() -> result<void> {
        if (auto carried = carry_wal(x, control); !carried) return carried;
        return make_first(x, archive_command);
    };
    done = co_await here.restores->on_disk(std::move(prepare));
    if (!done) co_return done.error();
    co_return note;
}

// Nothing of this host was touched.
task<error> show_them_again(node_parts& here, restore_note before, error why) {
    const auto there = co_await here.restores->note();
    if (there && there->has_value()) {
        const data_exchange x = exchange_of(here, **there);
        std::function<result<void>()> fetch = [x] { return return_wal(x); };
        const auto fetched = co_await here.restores->on_disk(std::move(fetch));
        if (!fetched) before.linked = x.linked;  // to be removed with the rest
    }
    const auto kept = co_await here.restores->keep(before);
    if (!kept) co_return why;
    static_cast<void>(co_await here.restores->show_again(before));
    if (why.hint.empty())
        why.hint = "The restored data stay beside: \"replctl cluster restore --inspect\".";
    co_return why;
}

}  // namespace

task<result<void>> may_begin_cluster(node_parts& here, new_cluster_wish wish) {
    auto may = co_await may_create_cluster(here.services, wish.name);
    if (!may) co_return may;
    const durable_state& d = here.core.core().durable();
    if (d.in_cluster())
        co_return error{errc::refused, "this host has left cluster \"" + d.cluster + "\"",
                        "It still knows that cluster's history.",
                        "Let it forget that first, as docs/restore.md tells."};
    may = check_archives(here, wish.archive_command);
    if (!may) co_return may;
    may = co_await check_own_key(here);
    if (!may) co_return may;
    co_return co_await check_present_data(here, wish.replace);
}

task<result<begun_cluster>> begin_cluster(node_parts& here, new_cluster_wish wish,
                                          net::progress_sink progress) {
    const auto lock = here.operations.acquire(operation::kind::restore);
    if (!lock) co_return works_already();
    step_teller tell(here.loop.get_executor(), std::move(progress));
    const auto there = co_await here.restores->note();
    if (!there) co_return there.error();
    if (!there->has_value() || !(*there)->ready)
        co_return error{errc::refused, "there are no restored data on this host"};
    restore_note before = **there;
    before.inspected = true;  // people get to them from now on
    // Hours may have passed since the first look.
    const auto may = co_await may_begin_cluster(here, wish);
    if (!may) co_return may.error();
    tell.at("subscriptions", "disables the subscriptions of the restored data");
    const auto disabled = co_await disable_subscriptions(here.restores->server_of(before));
    if (!disabled) co_return disabled.error();
    tell.at("stop", "stops the server beside the data directory");
    auto prepared = co_await prepare_first(here, before, wish.archive_command);
    if (!prepared) co_return co_await show_them_again(here, before, prepared.error());
    restore_note note = std::move(*prepared);
    note.cluster = wish.name;
    note.at = restore_step::replacing;
    // Before the server that is here is stopped: the next daemon tells why it does not run.
    const auto written = co_await here.restores->write(note);
    if (!written) co_return co_await show_them_again(here, before, written.error());
    const auto stopped = co_await stop_own(here);
    if (!stopped) {
        error why = stopped.error();
        why.detail += " It may stop later, and has its data.";
        co_return co_await show_them_again(here, before, std::move(why));
    }
    auto begun = co_await go_on_with(here, note, tell);
    if (!begun) co_return begun;
    for (const std::string& name : *disabled)
        begun->steps.push_back("subscription \"" + name +
                               "\" is disabled: its slot belongs to the other cluster");
    co_return begun;
}

task<result<begun_cluster>> finish_new_cluster(node_parts& here, net::progress_sink progress) {
    const auto lock = here.operations.acquire(operation::kind::restore);
    if (!lock) co_return works_already();
    const auto there = co_await here.restores->note();
    if (!there) co_return there.error();
    if (!there->has_value() || (*there)->cluster.empty()) co_return begun_cluster();
    const restore_note note = **there;
    step_teller tell(here.loop.get_executor(), std::move(progress));
    co_return co_await go_on_with(here, note, tell);
}

task<void> tell_of_unfinished_cluster(node_parts& here) {
    const auto there = co_await here.restores->note();
    if (!there || !there->has_value() || (*there)->cluster.empty()) co_return;
    here.tell({severity::warning,
               "",
               "new cluster \"" + (*there)->cluster +
                   "\" was interrupted: \"replctl cluster restore --finish\" goes on",
               {}});
}

}  // namespace repld
