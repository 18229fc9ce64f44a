#include "operations/membership/after_patroni.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/dissolve.hpp"
#include "features/slots/slots.hpp"
#include "import/patroni_conf.hpp"
#include "import/patroni_host.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/datadir/layout.hpp"

namespace repld {

namespace {

using finish_reply = api::reply<api::steps_response>;
using name_list = std::vector<std::string>;

constexpr duration patroni_look_limit = std::chrono::seconds(10);
constexpr duration patroni_watch_interval = std::chrono::seconds(5);

// Patroni's permanent slots. Nothing: it has not managed this data directory, or is cleaned up.
task<std::optional<name_list>> permanent_slots(const node_services& ctx) {
    std::function<result<name_list>()> read =
        [file = ctx.host.config.postgres->data_directory /
                import::patroni_dynamic_file]() -> result<name_list> {
        const auto conf = import::patroni_conf::load(file);
        if (!conf) return conf.error();
        return conf->names_in("slots");
    };
    auto names = co_await ctx.host.disk.run(std::move(read), patroni_look_limit);
    co_return names ? std::optional(std::move(*names)) : std::nullopt;
}

// Unused slots of members. repld's own copies go when their originals do.
name_list obsolete_slots(const import_context& ctx) {
    const postgres::observation& seen = ctx.server->last();
    const std::vector<member>& members = ctx.cluster.state()->members;
    name_list names;
    for (const postgres::slot_facts& slot : seen.slots) {
        const bool of_member = slot.physical && std::ranges::any_of(members, [&](const member& m) {
                                   return import::patroni_slot_name(m.name) == slot.name;
                               });
        if (of_member && !slot.active && !is_repld_slot(slot.name) &&
            !(seen.in_recovery && ctx.slots.is_copy(slot.name)))
            names.push_back(slot.name);
    }
    return names;
}

task<finish_reply> finish_here(const import_context& ctx, bool dry_run) {
    api::steps_response response{ctx.host.config.node.name, dry_run};
    if (ctx.server == nullptr) co_return response;
    const auto permanent = co_await permanent_slots(ctx);
    const auto seen = co_await ctx.server->observe();
    if (seen.core.state != server_state::primary && !seen.core.streaming)
        co_return error{errc::refused, "PostgreSQL is neither the primary nor streaming"};
    const name_list slots = obsolete_slots(ctx);
    // A new copy would not be usable until its consumer advances.
    for (const postgres::slot_facts& slot : seen.slots) {
        if (dry_run || !permanent || !seen.in_recovery || slot.active ||
            std::ranges::count(*permanent, slot.name) == 0 ||
            std::ranges::count(slots, slot.name) != 0)
            continue;
        const bool adopted = co_await ctx.slots.adopt_copy(slot.name);
        if (!adopted) co_return error{errc::io, "could not record the copies of replication slots"};
    }
    for (const std::string& name : slots) {
        std::string drop = fmt::format("SELECT pg_catalog.pg_drop_replication_slot({})::text",
                                       postgres::quote_literal(name));
        result<std::string> dropped = std::string();
        if (!dry_run)
            dropped = co_await ctx.server->instance().query_value(
                std::move(drop), patroni_look_limit, postgres::disk_wait::possible);
        if (!dropped) co_return dropped.error();
        response.steps.push_back(fmt::format(R"(replication slot "{}")", name));
    }
    for (const postgres::slot_facts& slot : seen.slots)
        if (permanent && !seen.in_recovery && slot.physical && !is_repld_slot(slot.name) &&
            std::ranges::count(slots, slot.name) + std::ranges::count(*permanent, slot.name) == 0)
            response.left.push_back(fmt::format(
                R"(replication slot "{}"; drop it if it belongs to a former member)", slot.name));
    const auto& sync = ctx.cluster.state()->sync;
    const bool synchronous = sync && !sync->keeps_owners_list;
    const auto files = co_await ctx.server->instance().read_disk(
        async::job(import::remove_patroni_files, ctx.host.config.postgres->data_directory,
                   synchronous, dry_run),
        patroni_look_limit);
    if (!files) co_return files.error();
    response.steps.insert(response.steps.end(), files->begin(), files->end());
    if (!synchronous && !seen.in_recovery && !seen.synchronous_standby_names.empty())
        response.left.emplace_back(
            ctx.cluster.state()->settings.synchronous > 0
                ? "synchronous_standby_names; repeat this command when the standbys have caught up"
                : R"(synchronous_standby_names; set "synchronous", and repeat this command)");
    if (permanent && !seen.in_recovery)
        response.left.emplace_back("Patroni's replication role, and its lines in pg_hba.conf");
    if (!dry_run && !files->empty())
        if (const auto loaded = co_await ctx.server->instance().reload(patroni_look_limit); !loaded)
            co_return loaded.error();
    co_return response;
}

task<finish_reply> finish_import(const import_context& ctx, api::finish_import_request request,
                                 request_context call) {
    if (call.from != 0) co_return co_await finish_here(ctx, request.dry_run);
    api::steps_response all{ctx.host.config.node.name, request.dry_run};
    name_list failures;
    const std::vector<member> members = ctx.cluster.state()->members;
    for (const member& m : members) {
        if (m.role != node_role::data) continue;
        task<finish_reply> asked = m.id == ctx.cluster.id() ? finish_here(ctx, request.dry_run)
                                                            : ctx.peers.call(m.id, request);
        const finish_reply reply = co_await std::move(asked);
        if (!reply) {
            failures.push_back(fmt::format("{}: {}", m.name, reply.error().message));
            continue;
        }
        for (const std::string& line : reply->steps)
            all.steps.push_back(fmt::format("{}: {} {}", m.name,
                                            request.dry_run ? "would remove" : "removed", line));
        for (const std::string& line : reply->left)
            all.left.push_back(fmt::format("{}: {}", m.name, line));
    }
    if (!failures.empty())
        co_return error{errc::needs_person, "could not remove Patroni's leftovers on every node",
                        fmt::format("{}", fmt::join(failures, "\n")),
                        "Repeat the command when those nodes are healthy."};
    all.text = all.steps.empty() ? "Patroni has left nothing to remove"
               : request.dry_run ? "would remove Patroni's leftovers"
                                 : "removed Patroni's leftovers";
    for (const std::string& line : all.left) all.steps.push_back("left on " + line);
    co_return all;
}

task<void> report_patroni_slots(import_context ctx, std::shared_ptr<bool> has_found) {
    std::vector<diagnostic> found;
    const name_list slots = ctx.cluster.is_member() ? obsolete_slots(ctx) : name_list();
    std::optional<name_list> traces;
    if (!slots.empty()) traces = co_await permanent_slots(ctx);
    if (traces)
        found.push_back({.text = fmt::format("unused replication slots of Patroni retain WAL: {}",
                                             fmt::join(slots, ", ")),
                         .hint = R"(Run "replctl import patroni --finish".)",
                         .check = cause_id::slots});
    ctx.events.health.set("patroni", std::move(found));
    *has_found = traces.has_value();
}

}  // namespace

void add_import_command(command_table& table, const import_context& ctx) {
    table.add<api::finish_import_request>(finish_import, ctx);
}

task<result<void>> check_no_other_manager(const node_services& ctx) {
    if (ctx.server == nullptr) co_return result<void>();
    std::function<result<void>()> check = [data = ctx.host.config.postgres->data_directory] {
        return import::check_patroni_gone(data);
    };
    co_return co_await ctx.host.disk.run(std::move(check), patroni_look_limit);
}

void add_patroni_slots_job(scheduler& jobs, const import_context& ctx) {
    const auto found = std::make_shared<bool>();
    jobs.add({.name = "Patroni slots",
              .runs_in = all_but(situation::election),
              .interval = [found] { return patroni_watch_interval / (*found ? 10 : 1); },
              .run = std::bind_front(report_patroni_slots, ctx, found)});
}

}  // namespace repld
