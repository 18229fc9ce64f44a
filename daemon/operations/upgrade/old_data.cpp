#include "operations/upgrade/old_data.hpp"

#include <spdlog/fmt/fmt.h>

#include "config/upgraded_values.hpp"
#include "node/gather.hpp"
#include "postgres/upgrade/old_data.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"
#include "protocol/base64.hpp"

namespace repld {

namespace {

using old_data_reply = api::reply<api::old_data_response>;

constexpr duration seed_read_limit = std::chrono::seconds(10);

duration limit_of(const api::old_data_request& request) {
    return request.remove ? duration(std::chrono::hours(1)) : std::chrono::seconds(10);
}

postgres::mark_owner own_mark(const cluster_service& cluster) {
    const durable_state& d = cluster.durable();
    return {d.cluster, d.data_identifier(), cluster.id(), d.identity};
}

task<old_data_reply> ask_for_old_data(const upgrade_context& node, node_id id,
                                      api::old_data_request request) {
    if (id == node.cluster.id()) co_return co_await handle_old_data(node, request);
    co_return co_await node.peers.call(id, request, limit_of(request));
}

struct seed_part {
    postgres::seed_head head{};
    std::string bytes{};
};

// Blocks on the disk.
result<seed_part> read_seed_part(const config::host_config& c, const postgres::mark_owner& owner,
                                 const upgraded_data& wanted, std::uint64_t offset) {
    const auto all = postgres::find_old_data(config::data_directories(c), wanted.version, owner);
    if (!all) return all.error();
    for (const postgres::old_data& each : *all) {
        const auto head = postgres::read_seed_head(each.folder);
        if (!head || head->system_identifier != wanted.system_identifier) continue;
        auto bytes = postgres::read_seed(each.folder, offset);
        if (!bytes) return bytes.error();
        return seed_part{*head, std::move(*bytes)};
    }
    return error{errc::refused, "the primary has no copy of the files created by pg_upgrade"};
}

bool retains_wal_for(const server_service& server, node_id standby, lsn from) {
    for (const postgres::slot_facts& slot : server.last().slots)
        if (slot.name == postgres::slot_name(standby))
            return slot.restart.valid() && slot.restart <= from && slot.wal_status != "lost";
    return false;
}

}  // namespace

task<result<api::old_data_response>> handle_old_data(const upgrade_context& node,
                                                     api::old_data_request request) {
    if (node.server == nullptr) co_return api::old_data_response();
    const int version = node.server->last().server_version / 10000;
    if (version == 0 || node.operations.find(operation::kind::upgrade) != nullptr)
        co_return error{errc::refused, "PostgreSQL is not running there, or is being upgraded", "",
                        "Try again when it is running."};
    std::function<result<api::old_data_response>()> job =
        [c = node.host.config, version, owner = own_mark(node.cluster),
         request]() -> result<api::old_data_response> {
        const auto all = postgres::find_old_data(config::data_directories(c), version, owner);
        if (!all) return all.error();
        api::old_data_response response;
        for (const postgres::old_data& each : *all) {
            if (request.remove)
                if (auto gone = postgres::remove_old_data(each); !gone) return gone.error();
            response.directories.push_back(each.folder.string());
        }
        return response;
    };
    // A worker of its own, because this may take minutes.
    async::disk_worker worker(duration::zero());
    co_return co_await worker.run(std::move(job), limit_of(request));
}

task<api::reply<api::upgrade_response>> drop_old_data(const upgrade_context& node, bool dry_run) {
    if (node.operations.find(operation::kind::upgrade) != nullptr)
        co_return error{errc::refused, "a PostgreSQL upgrade is in progress",
                        "The old data may be needed to undo it.", "Wait for it to finish."};
    const cluster_state state = *node.cluster.state();
    if (!state.upgraded)
        co_return error{errc::refused, "PostgreSQL was not upgraded by repld",
                        "repld knows of no data from an earlier version."};
    std::vector<task<old_data_reply>> calls;
    std::vector<std::string> names;
    for (const member& m : state.members) {
        if (m.role != node_role::data) continue;
        names.push_back(m.name);
        calls.push_back(ask_for_old_data(node, m.id, {.remove = !dry_run}));
    }
    const auto replies = co_await all_of(std::move(calls));
    std::vector<std::string> steps;
    std::vector<std::string> failures;
    for (std::size_t i = 0; i < replies.size(); ++i) {
        if (!replies[i])
            failures.push_back(fmt::format(R"(could not remove all old data on "{}": {})", names[i],
                                           replies[i].error().message));
        else if (!replies[i]->directories.empty())
            steps.push_back(fmt::format(R"("{}": "{}")", names[i],
                                        fmt::join(replies[i]->directories, R"(", ")")));
    }
    const char* verb = steps.empty() ? "there is no" : dry_run ? "would remove the" : "removed the";
    api::upgrade_response response{
        fmt::format("{} data from before PostgreSQL {}", verb, state.upgraded->version), dry_run,
        std::move(steps), node.host.config.node.name};
    const int code = failures.empty() ? 0 : api::exit_code_of(errc::unreachable);
    co_return api::reply<api::upgrade_response>(std::move(response), std::move(failures), code);
}

task<result<api::upgrade_seed_response>> serve_seed(const upgrade_context& node,
                                                    api::upgrade_seed_request request,
                                                    request_context context) {
    const auto upgraded = node.cluster.state()->upgraded;
    if (node.server == nullptr || !node.cluster.leads() || !upgraded)
        co_return error{errc::refused, "this node is not the upgraded primary"};
    const postgres::mark_owner owner = own_mark(node.cluster);
    const auto part = co_await node.host.disk.run(
        async::job(read_seed_part, node.host.config, owner, *upgraded, request.offset),
        seed_read_limit);
    if (!part) co_return part.error();
    if (request.offset == 0) co_await node.server->observe();
    if (part->head.timeline != node.cluster.state()->last_timeline())
        co_return error{errc::refused, "the primary has changed since the upgrade"};
    if (request.offset == 0 && !retains_wal_for(*node.server, context.from, part->head.redo))
        co_return error{errc::refused, "the primary no longer has all WAL since the upgrade"};
    co_return api::upgrade_seed_response{protocol::to_base64(part->bytes)};
}

}  // namespace repld
