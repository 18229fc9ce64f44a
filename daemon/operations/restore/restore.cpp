// `cluster restore`: data of a backup at a moment in the past, beside the cluster or in its place.
#include "commands/table.hpp"
#include "operations/restore/new_cluster.hpp"
#include "operations/restore/restore_in_place.hpp"
#include "operations/restore/restore_words.hpp"
#include "operations/restore/step_teller.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration wal_statement_limit = std::chrono::seconds(5);
constexpr duration history_limit = std::chrono::seconds(5);
constexpr duration wal_archived_limit = std::chrono::seconds(60);
constexpr duration in_place_limit = std::chrono::hours(60);
constexpr int port_max = 65535;

task<json> show_restored(node_parts& here) {
    const auto there = co_await here.restores->note();
    if (!there) co_return refuse(there.error());
    if (!here.restores->doing().empty())
        co_return answer({{"node", here.config.node.name},
                          {"ready", false},
                          {"text", "this node restores: " + here.restores->doing()}});
    if (!there->has_value())
        co_return refuse({errc::refused, "there are no restored data on this node", "",
                          "Say which moment: --to \"2026-03-01 14:05\"."});
    const restore_note note = **there;
    const auto seen = co_await here.restores->look(note);
    co_return answer(describe_restored(here, note, seen));
}

task<json> end_restored(node_parts& here, bool dry_run) {
    const auto there = co_await here.restores->note();
    if (!there) co_return refuse(there.error());
    const bool another = here.leader() != 0 && here.leader() != here.id();
    auto at = there->has_value() ? (*there)->at : restore_note::step::beside;
    // They serve, and their cluster is not made yet.
    const bool unfinished = here.state() == nullptr && at == restore_note::step::following;
    if (unfinished) at = restore_note::step::replacing;
    const auto may =
        may_end(at, here.operations.find(operation::kind::restore) != nullptr, another);
    if (!may) co_return refuse(may.error());
    const std::string place = there->has_value() ? (*there)->place.string() : std::string();
    json result = {{"node", here.config.node.name}, {"directory", place}, {"dry_run", dry_run}};
    result["text"] = std::string(dry_run ? "would end" : "ended") + " the restored server and " +
                     (dry_run ? "remove" : "removed") + " \"" + place + "\"";
    if (dry_run && place.empty())
        co_return refuse({errc::refused, "there are no restored data on this node"});
    if (!dry_run) {
        // No other command may take the data during its removal.
        const auto lock =
            here.operations.acquire(operation::kind::restore, operation::phase::finishing);
        if (!lock) co_return refuse(lock.error());
        const auto done = co_await here.restores->drop();
        if (!done) co_return refuse(done.error());
    }
    co_return answer(std::move(result));
}

result<restore_wish> restore_wish_of(const json& args) {
    restore_wish wish;
    auto target = decode_target(args.value("to", json()));
    if (!target) return target.error();
    wish.target = std::move(*target);
    const duration now = platform::realtime_since_epoch();
    if (wish.target.is == restore_target::kind::time &&
        std::chrono::microseconds(wish.target.time_us) > now)
        return error{errc::usage, "cannot restore \"" + wish.target.typed + "\"",
                     describe(wish.target) + " lies in the future; it is " +
                         utc_text(now / std::chrono::seconds(1) * 1'000'000) + " now."};
    wish.backup = args.value("backup", std::string());
    wish.by = args.value("by", std::string());
    wish.folder = args.value("directory", std::string());
    if (!wish.folder.empty() && !wish.folder.is_absolute())
        return error{errc::usage,
                     "--directory needs an absolute path, not \"" + wish.folder.string() + "\""};
    const auto port = args.value("port", std::int64_t{0});
    if (port < 0 || port > port_max)
        return error{errc::usage, "there is no port " + std::to_string(port)};
    wish.port = static_cast<int>(port);
    return wish;
}

// True: the restored data that are on this host serve queries, and are at the target.
task<bool> are_at(node_parts& here, std::optional<restore_note> there, restore_target wanted) {
    if (!there) co_return false;
    wanted.typed = there->target.typed;
    if (!there->ready || there->target != wanted) co_return false;
    const auto seen = co_await here.restores->look(*there);
    co_return seen && seen->ready;
}

// For a dry run. `serve`: the data are to serve, so those that are shown here may be taken.
task<result<restore_plan>> plan_here(node_parts& here, restore_wish wish, bool serve) {
    auto plan = co_await here.restores->plan(wish);
    if (!plan) co_return plan.error();
    const auto there = co_await here.restores->note();
    if (!there) co_return there.error();
    if (serve) plan->taken = co_await are_at(here, *there, wish.target);
    if (there->has_value() && !plan->taken) plan->in_the_way = describe((*there)->target);
    co_return plan;
}

task<json> restore_beside(node_parts& here, command_call call, bool dry_run) {
    if (call.args.value("end", false)) co_return co_await end_restored(here, dry_run);
    if (!call.args.contains("to")) co_return co_await show_restored(here);
    auto wish = restore_wish_of(call.args);
    if (!wish) co_return refuse(wish.error());
    if (dry_run) {
        step_teller tell(here.loop.get_executor(), std::move(call.progress));
        tell.at("plan", "looks for a backup");
        const auto plan = co_await plan_here(here, *wish, false);
        if (!plan) co_return refuse(plan.error());
        co_return answer(describe_plan(here, *wish, *plan));
    }
    here.tell({severity::notice,
               "",
               wish->by + " restores " + describe(wish->target) + " beside the cluster",
               {}});
    const auto made = co_await here.restores->make(std::move(*wish), std::move(call.progress));
    if (!made) co_return refuse(made.error());
    co_return co_await show_restored(here);
}

// Restores the data, unless those that are shown here are at the target already. True: they are.
task<result<bool>> restore_or_take(node_parts& here, restore_wish wish,
                                   net::progress_sink progress) {
    const auto there = co_await here.restores->note();
    if (!there) co_return there.error();
    const bool taken = co_await are_at(here, *there, wish.target);
    if (taken) co_return true;
    const auto made = co_await here.restores->make(std::move(wish), std::move(progress));
    if (!made) co_return made.error();
    co_return false;
}

task<json> restore_cluster(node_parts& here, command_call call, bool dry_run) {
    auto wish = restore_wish_of(call.args);
    if (!wish) co_return refuse(wish.error());
    if (!wish->folder.empty())
        co_return refuse({errc::usage, "--directory belongs to --inspect", "",
                          "A restore in place needs the disk of the data directory."});
    wish->in_place = true;
    const auto may = co_await may_restore_in_place(here);
    if (!may) co_return refuse(may.error());
    if (dry_run) {
        step_teller tell(here.loop.get_executor(), std::move(call.progress));
        tell.at("plan", "looks for a backup");
        const auto plan = co_await plan_here(here, *wish, true);
        if (!plan) co_return refuse(plan.error());
        co_return answer(describe_replacement(here, *wish, *plan));
    }
    here.tell({severity::warning,
               "",
               wish->by + " restores the cluster to " + describe(wish->target),
               {}});
    const std::string moment = describe(wish->target);
    const auto taken = co_await restore_or_take(here, std::move(*wish), call.progress);
    if (!taken) co_return refuse(taken.error());
    const auto done = co_await put_in_place(here, *taken, std::move(call.progress));
    if (!done) co_return refuse(done.error());
    std::string elsewhere;
    for (const linked_folder& f : done->linked)
        if (!f.old.empty()) elsewhere += ", and in \"" + f.old.string() + "\"";
    json result = {{"node", here.config.node.name},
                   {"target", moment},
                   {"timeline", here.state()->last_timeline()},
                   {"old_data", done->old_data.string()},
                   {"dry_run", false},
                   {"text", "the cluster goes on from " + moment}};
    result["steps"] = json::array({standbys_afterwards(here.state()->settings.rejoin),
                                   "the data of before are in \"" + done->old_data.string() + "\"" +
                                       elsewhere + "; remove them when nobody needs them",
                                   "make a base backup now"});
    add_reached(result, *done);
    co_return answer(std::move(result));
}

json describe_begun(const node_parts& here, const begun_cluster& begun) {
    json result = {{"node", here.config.node.name},
                   {"cluster", begun.name},
                   {"old_data", begun.old_data},
                   {"dry_run", false},
                   {"text", "cluster \"" + begun.name + "\" begins with the restored data"}};
    json steps = begun.steps;
    if (!begun.old_data.empty())
        steps.push_back("the data of before are in \"" + begun.old_data +
                        "\"; remove them when nobody needs them");
    steps.push_back(
        "postgres.backup in repld.yaml still names the backups of the other cluster: "
        "change it, and make a base backup");
    steps.push_back("to add a host, type here: replctl cluster token");
    result["steps"] = std::move(steps);
    return result;
}

// On a host that is in no cluster there is nothing to take back.
task<json> finish_apart(node_parts& here, net::progress_sink progress) {
    const auto begun = co_await finish_new_cluster(here, std::move(progress));
    if (!begun) co_return refuse(begun.error());
    if (!begun->name.empty()) co_return answer(describe_begun(here, *begun));
    co_return answer(
        {{"node", here.config.node.name}, {"text", "no restore has to be finished here"}});
}

}  // namespace

// {"name", "archive_command", "replace"} and those of a restore.
task<json> api_restore_new(node_parts& here, command_call call) {
    new_cluster_wish first;
    first.name = call.args.value("name", std::string());
    first.archive_command = call.args.value("archive_command", std::string());
    first.replace = call.args.value("replace", false);
    auto wish = restore_wish_of(call.args);
    if (!wish) co_return refuse(wish.error());
    if (!wish->folder.empty())
        co_return refuse({errc::usage, "--directory belongs to --inspect", "",
                          "A new cluster needs the disk of the data directory."});
    const auto may = co_await may_begin_cluster(here, first);
    if (!may) co_return refuse(may.error());
    if (call.args.value("dry_run", false)) {
        step_teller tell(here.loop.get_executor(), std::move(call.progress));
        tell.at("plan", "looks for a backup");
        const auto plan = co_await plan_here(here, *wish, true);
        if (!plan) co_return refuse(plan.error());
        co_return answer(describe_beginning(here, *wish, *plan, first.name));
    }
    const auto taken = co_await restore_or_take(here, std::move(*wish), call.progress);
    if (!taken) co_return refuse(taken.error());
    const auto begun = co_await begin_cluster(here, std::move(first), std::move(call.progress));
    if (!begun) co_return refuse(begun.error());
    co_return answer(describe_begun(here, *begun));
}

task<json> api_restore(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    const bool beside = call.args.value("inspect", false);
    const bool finishes = call.args.value("finish", false);
    if (!here.server && (beside || finishes))
        co_return refuse({errc::refused, "this node is a witness", "",
                          "Type it on a data node, which has the programs of PostgreSQL."});
    if (beside) co_return co_await restore_beside(here, std::move(call), dry_run);
    if (here.state() == nullptr) {
        if (finishes) co_return co_await finish_apart(here, std::move(call.progress));
        co_return refuse({errc::refused, "this host is in no cluster that could be restored", "",
                          "Begin a new one with --new-cluster NAME, or only look: --inspect."});
    }
    if (finishes) {
        const auto done = co_await finish_restore(here, std::move(call.progress));
        if (!done) co_return refuse(done.error());
        co_return answer({{"node", here.config.node.name},
                          {"text", done->empty() ? "no restore has to be finished here" : *done}});
    }
    if (!here.leads())
        co_return co_await here.ask_leader("cluster restore", std::move(call.args),
                                           std::move(call.progress), in_place_limit);
    co_return co_await restore_cluster(here, std::move(call), dry_run);
}

// A recovery to a time needs a commit after it, and the archive has whole segments only.
task<json> api_close_wal(node_parts& here, command_call) {
    if (!here.server || here.server->last().core.state != server_state::primary)
        co_return refuse({errc::refused, "the PostgreSQL of this node is no primary"});
    postgres::local_server& server = here.server->server();
    const auto commit = co_await server.query_value("SELECT pg_catalog.pg_current_xact_id()::text",
                                                    wal_statement_limit);
    if (!commit) co_return refuse(commit.error());
    const auto segment = co_await server.query_value(
        "SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_switch_wal())", wal_statement_limit);
    if (!segment) co_return refuse(segment.error());
    const boot_time deadline = platform::boot_now() + wal_archived_limit;
    asio::steady_timer pause(here.loop);
    for (;;) {
        const auto waits = co_await server.query_value(
            "SELECT count(*)::text FROM pg_catalog.pg_ls_archive_statusdir() WHERE name = '" +
                *segment + ".ready'",
            wal_statement_limit);
        if (!waits) co_return refuse(waits.error());
        if (*waits == "0") break;
        if (platform::boot_now() >= deadline)
            co_return refuse({errc::timed_out, "segment " + *segment + " is not archived yet", "",
                              "See archive_command in the log of the primary's PostgreSQL."});
        pause.expires_after(std::chrono::milliseconds(100));
        co_await pause.async_wait(as_result);
    }
    const bool whole = co_await here.archive->complete(history_limit);
    if (!whole) here.log.warning("the archive lacks history files of timelines");
    co_return answer({{"segment", *segment}});
}

}  // namespace repld
