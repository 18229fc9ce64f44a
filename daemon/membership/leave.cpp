#include "membership/leave.hpp"

#include <algorithm>
#include <set>

#include "commands/table.hpp"
#include "operations/join/joining.hpp"
#include "operations/paused_server.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/server/server_files.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration last_freeze_limit = std::chrono::seconds(15);
constexpr duration hear_of_removal = std::chrono::seconds(5);
constexpr duration files_limit = std::chrono::seconds(5);

void tell_what_stays(const node_parts& here, json& notices) {
    const config::peer_section& peer = here.config.peer;
    const std::string proof = here.proofs.secrets().key()
                                  ? "the cluster key (" + peer.key_file.string()
                                  : "the private key (" + peer.private_key_file.string();
    notices.push_back(proof + ") and the state directory (" + here.config.paths.state.string() +
                      ")" + (here.server ? ", and the database and role of repld," : "") +
                      " stay on this host; docs/footprint.md says how to remove them");
}

// Removes everything that would fence the server later, or keep WAL in it for no consumer.
task<result<void>> free_server(node_parts& here) {
    std::vector<std::string> none;
    const auto dropped = co_await here.server->server().ensure_slots(std::move(none));
    if (!dropped) co_return dropped.error();
    std::function<result<void>()> files = [data = here.config.postgres->data_directory] {
        auto done = postgres::drop_spare_signal(data);
        if (auto gone = postgres::drop_reservations(data); done && !gone) done = gone;
        auto unmarked = postgres::remove_mark(data);
        return unmarked ? done : unmarked;
    };
    co_return co_await here.server->server().on_disk(std::move(files), files_limit);
}

// Precondition: the cluster is paused. Slots and mark come back by themselves where this fails.
task<result<void>> let_last_member_go(node_parts& here) {
    const join_state::attempt held(here.joining);  // nobody makes them anew meanwhile
    auto ended = co_await free_server(here);
    co_await here.server->look();
    remove_member last{here.config.node.id, false};
    if (ended) ended = co_await here.core.request(last, commit_limit);
    co_return ended;
}

}  // namespace

task<json> end_cluster_here(node_parts& here, std::string by, bool dry_run) {
    const std::string cluster = here.state()->cluster;
    if (here.state()->settings.synchronous > 0)
        co_return refuse({errc::refused, "cannot end cluster \"" + cluster + "\"",
                          "\"synchronous\" is " +
                              std::to_string(here.state()->settings.synchronous) +
                              ": commits could wait for standbys that nobody names any more.",
                          "Set it to 0 first: \"replctl cluster settings synchronous 0\"."});
    json result = {
        {"node", here.config.node.name}, {"id", here.config.node.id}, {"dry_run", dry_run}};
    result["steps"] = json::array({"the cluster is paused: no lease is enforced any more",
                                   "its replication slots and its mark are removed",
                                   "PostgreSQL goes on as a primary of its own"});
    result["text"] = (dry_run ? "would end cluster \"" : "ended cluster \"") + cluster +
                     "\", whose last member this is";
    if (dry_run) co_return answer(std::move(result));
    const bool was_paused = here.state()->paused.has_value();
    if (!was_paused) {
        pause_note why{std::move(by), "its last member leaves", {}};
        const auto paused = co_await pause_for_work(here, std::move(why));
        if (!paused && !here.state()->paused) co_return refuse(paused.error());
    }
    const auto ended = co_await let_last_member_go(here);
    if (!ended) {
        error why = ended.error();
        resume_cluster resume;
        if (!was_paused)
            if (const auto undone = co_await here.core.request(resume, commit_limit); !undone)
                why.hint = "The cluster is still paused: \"replctl cluster resume\".";
        co_return refuse(why);
    }
    json reply = answer(std::move(result));
    tell_what_stays(here, reply["notices"]);
    co_return reply;
}

task<void> leave_here(node_parts& here, json& reply) {
    json& notices = reply["notices"];
    tell_what_stays(here, notices);
    if (!here.server) co_return;
    const auto heard = [&here] { return here.core.core().durable().has_left(); };
    co_await here.changes.until(heard, platform::boot_now() + hear_of_removal);
    const auto seen = co_await here.server->look();
    if (!here.core.core().durable().has_left() || seen.core.state != server_state::standby) {
        const auto frozen = co_await here.server->server().freeze(last_freeze_limit);
        notices.push_back(
            "replication to this host has ended" +
            (frozen ? std::string() : ", but not its streaming: " + frozen.error().message) +
            "; its PostgreSQL is let go as soon as this node has heard that it is no member any "
            "more and has seen it run as a standby");
        co_return;
    }
    if (!seen.core.marked.empty())
        if (const std::string wrong = co_await here.slots.let_server_go(); !wrong.empty())
            notices.push_back("not everything was taken back in its PostgreSQL: " + wrong);
    notices.push_back(
        "replication to this host has ended: its PostgreSQL is a read-only standby without a "
        "primary until "
        "you promote it (pg_ctl promote); \"replctl node join\" brings it back into a cluster");
}

}  // namespace repld
