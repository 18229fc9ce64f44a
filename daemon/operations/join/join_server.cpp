#include "operations/join/join_server.hpp"

#include <filesystem>
#include <functional>

#include "checks/own_address.hpp"
#include "operations/join/join_checks.hpp"
#include "operations/join/join_history.hpp"
#include "operations/rejoin/clone.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/silence.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_rule.hpp"
#include "postgres/server/wal_salvage.hpp"
#include "runtime/local_node.hpp"
#include "schema/hba_lines.hpp"

namespace repld {

namespace {

constexpr duration disk_limit = std::chrono::seconds(10);
constexpr duration stream_limit = std::chrono::seconds(60);
// All that was written since the last restart point is read.
constexpr duration wal_search_limit = std::chrono::seconds(60);

task<result<bool>> empty_directory(postgres::local_server& server) {
    std::function<result<bool>()> look = [path = server.settings().data_directory] {
        return postgres::is_vacant(path);
    };
    co_return co_await server.read_disk(std::move(look), disk_limit);
}

// How far the data of this host go. A server that runs knows more than its control file, and after
// a loss of power so does its WAL.
task<wal_position> data_end(postgres::local_server& server, const postgres::control_data& control,
                            const server_observation& seen) {
    const wal_position stored =
        std::max(wal_position{control.timeline, control.checkpoint},
                 {control.min_recovery_end_timeline, control.min_recovery_end});
    if (seen.position) co_return std::max(stored, *seen.position);
    using state = postgres::cluster_state_on_disk;
    if (control.state == state::shut_down || control.state == state::shut_down_in_recovery)
        co_return stored;
    std::function<result<wal_position>()> search = [data = server.settings().data_directory, stored,
                                                    size = control.wal_segment_size] {
        const timeline_id newest = std::max(stored.timeline, postgres::newest_history(data));
        return postgres::find_end_of_history(data, stored, newest, size);
    };
    const auto found = co_await server.read_disk(std::move(search), wal_search_limit);
    co_return found ? std::max(stored, *found) : stored;
}

task<parting> find_parting(postgres::local_server& server, json history, wal_position last) {
    using switches = std::vector<postgres::timeline_switch>;
    switches earlier;
    if (last.timeline > 1) {
        std::function<result<switches>()> read = [data = server.settings().data_directory,
                                                  timeline = last.timeline] {
            return postgres::timeline_history(data, timeline);
        };
        auto lines = co_await server.read_disk(std::move(read), disk_limit);
        if (lines) earlier = std::move(*lines);
    }
    co_return where_left(history, last, earlier);
}

error primary_of_same_cluster() {
    return {errc::refused, "the PostgreSQL of this host is a primary of the same cluster",
            "It may hold data that the cluster does not have.",
            "Use --replace to set its data directory aside and clone."};
}

task<std::optional<error>> shut_out_by(std::string leader, std::string source_text,
                                       std::string own_host) {
    std::string as_copy = postgres::under_name(source_text, postgres::copy_name);
    auto reached = co_await postgres::connection::open(std::move(as_copy), std::chrono::seconds(5));
    if (reached) co_return std::nullopt;
    own_host = schema::refused_host(reached.error().message + " " + reached.error().detail,
                                    std::move(own_host));
    std::string lines;
    if (const auto theirs = postgres::conninfo::parse(source_text))
        for (const auto& line :
             schema::hba_lines(theirs->get("user").value_or("repld"),
                               theirs->get("dbname").value_or("repld"), {own_host}))
            lines += "\n  " + line;
    error refusal{errc::refused, "could not connect to the primary \"" + leader + "\"",
                  reached.error().message + " " + reached.error().detail,
                  "Its listen_addresses must include the address of its conninfo, and its "
                  "pg_hba.conf needs:" +
                      lines};
    refusal.sqlstate = reached.error().sqlstate;
    co_return refusal;
}

// Data that a failover left behind are rewound as soon as this node is a member. Those that a
// restore gave up are a person's to give up here, too.
task<std::optional<error>> judge_history(local_node& here, const json& begin,
                                         const postgres::control_data& control, join_steps& step) {
    const auto seen = co_await here.server->look();
    json history = begin.value("history", json::array());
    const wal_position last = co_await data_end(here.server->server(), control, seen.core);
    parting left;
    if (here.core.core().durable().other_era)
        left = where_reused(history, last, here.state()->timelines);
    if (left.where.empty())
        left = co_await find_parting(here.server->server(), std::move(history), last);
    if (left.where.empty()) co_return std::nullopt;
    if (left.needs_person)
        co_return error{errc::refused, left_history, left.where,
                        "Use --replace to set them aside and clone."};
    if (seen.core.state == server_state::primary) co_return primary_of_same_cluster();
    step.left = left.where;
    co_return std::nullopt;
}

// The server that runs here belongs to another cluster, or to none. It runs on until the copy is
// complete.
task<result<void>> clone_from(local_node& here, const json& begin, const json& args, bool running,
                              join_steps& step) {
    auto wish = clone_wish_of(here, args);
    if (!wish) co_return wish.error();
    const std::string leader = begin.at("leader").get<std::string>();
    const std::string source = begin.value("source", leader);
    step("cloning", wish->command.empty() ? "clones from " + source : "restores a backup");
    wish->source = here.conninfo.streaming(
        begin.value("source_conninfo", begin.at("conninfo").get<std::string>()));
    // The leader has kept the WAL since it was asked; a standby has no slot for a stranger.
    if (source == leader) wish->slot = postgres::slot_name(here.config.node.id);
    clone_wish ready = std::move(*wish);
    const auto copied = co_await copy_and_tell(here, std::move(ready), step.progress);
    if (!copied) co_return copied;
    if (!running) co_return co_await here.server->copies().place();
    step("stopping", "stops the PostgreSQL that runs here");
    co_return co_await here.server->copies().use();
}

}  // namespace

task<result<void>> prepare_server(local_node& here, const json& begin, const json& args,
                                  join_steps& step) {
    const bool replace = args.value("replace", false);
    const bool dry_run = args.value("dry_run", false);
    // After a major upgrade the system identifier of the data differs from that of the cluster.
    const char* const named =
        begin.contains("data_identifier") ? "data_identifier" : "system_identifier";
    const auto system_identifier = begin.at(named).get<std::uint64_t>();
    const std::string leader = begin.at("leader").get<std::string>();
    const std::string source_text =
        here.conninfo.streaming(begin.at("conninfo").get<std::string>());
    if (source_text.empty())
        co_return error{errc::protocol, "the primary's conninfo cannot be read"};
    const auto& directory = here.config.postgres->data_directory;
    auto& server = here.server->server();
    const auto empty = co_await empty_directory(server);
    if (!empty) co_return empty.error();
    bool clone = *empty;
    if (!clone) {
        const auto control = co_await postgres::read_control_data(
            here.config.postgres->bin_directory, directory, std::chrono::seconds(10));
        const bool same = control && control->system_identifier == system_identifier;
        if (!same && !replace)
            co_return error{
                errc::refused,
                control ? "the data directory holds another PostgreSQL cluster"
                        : "the data directory is not empty and holds no PostgreSQL cluster that "
                          "can be read",
                "\"" + directory.string() + "\"" +
                    (control
                         ? " has system identifier " + std::to_string(control->system_identifier) +
                               ", the cluster has " + std::to_string(system_identifier) + "."
                         : ": " + control.error().message),
                "Use --replace to set it aside and clone; nothing in it is deleted."};
        if (same && !replace) {
            const auto refused = co_await judge_history(here, begin, *control, step);
            if (refused) co_return *refused;
        }
        clone = !same || replace;
        step.uses_data = !clone;
    }
    // Checked before anything is copied: with such settings the new server would let nobody in.
    json copied = clone ? begin.value("copied_settings", json::object()) : json::object();
    const auto wrong = co_await wrong_standby_settings(here, std::move(copied), clone);
    if (wrong) co_return *wrong;
    json copied_from = clone && clone_wish_of(here, args)->command.empty() ? begin : json();
    std::function<void(std::string, std::string)> told = std::ref(step);
    const auto closed = co_await closed_folders(here, std::move(copied_from), std::move(told));
    if (closed) co_return *closed;
    // The source must accept this host before anything here is changed. In a dry run there is no
    // password.
    const auto shut = co_await shut_out_by(leader, source_text, here.config.peer.advertise.host);
    if (shut && !(dry_run && postgres::is_wrong_password(*shut))) co_return *shut;
    if (dry_run) {
        if (step.left.empty())
            step.told.push_back(clone ? "would clone from " + begin.value("source", leader)
                                      : "would follow " + leader + " with the data that is here");
        else
            step.told.push_back("would join, and then rejoin " + leader +
                                " by itself: " + left_history + ". " + step.left);
        co_return result<void>{};
    }
    const auto before = co_await here.server->look();
    if (const auto own = co_await try_own_address(here, before.postmaster != 0); own.wrong)
        co_return *own.wrong;
    if (clone) {
        const auto cloned = co_await clone_from(here, begin, args, before.postmaster != 0, step);
        if (!cloned) co_return cloned.error();
    }
    auto seen = co_await here.server->look();
    if (seen.core.state == server_state::primary) co_return primary_of_same_cluster();
    if (seen.core.state == server_state::stopped) {
        step("starting", "starts PostgreSQL as a standby");
        const auto started = co_await server.start_as_standby(std::chrono::seconds(120));
        if (!started) co_return started.error();
    }
    // The server could not stream. As a member it is rewound or cloned, as the setting "rejoin"
    // allows.
    if (!step.left.empty()) co_return result<void>{};
    step("following", "follows " + leader);
    std::string streamed = postgres::with_bounded_silence(source_text);
    const auto followed =
        co_await server.follow(std::move(streamed), postgres::slot_name(here.config.node.id));
    if (!followed) co_return followed.error();
    asio::steady_timer poll(here.loop);
    const boot_time until = platform::boot_now() + stream_limit;
    while (platform::boot_now() < until) {
        seen = co_await here.server->look();
        if (seen.core.streaming) {
            const auto own = co_await try_own_address(here, true);
            if (own.wrong) co_return *own.wrong;
            co_return result<void>{};
        }
        poll.expires_after(std::chrono::milliseconds(50));
        co_await poll.async_wait(as_result);
    }
    co_return error{errc::failed_undone, "this node does not stream from \"" + leader + "\"",
                    seen.core.reason, "The log of its PostgreSQL tells why."};
}

}  // namespace repld
