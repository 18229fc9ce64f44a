// The PostgreSQL of this node: what its parts may ask the node, and which programs and files it
// has.
#include <algorithm>

#include "api/failover.hpp"
#include "api/upgrade.hpp"
#include "local_node.hpp"
#include "operations/upgrade/new_home.hpp"
#include "postgres/format/programs.hpp"
#include "protocol/base64.hpp"
#include "report/status/guarantees.hpp"
#include "server/own_server.hpp"

namespace repld {

namespace {

constexpr duration seed_answer_limit = std::chrono::seconds(20);

// A peer's refusal is errc::protocol here, whatever its own code.
template <class Response>
task<result<std::string>> decode_bytes(task<api::reply<Response>> call,
                                       std::string Response::*base64) {
    const auto reply = co_await std::move(call);
    if (!reply.answered) co_return reply.error();
    if (!reply) co_return error{errc::protocol, reply.error().message};
    if (auto bytes = protocol::from_base64((*reply).*base64)) co_return std::move(*bytes);
    co_return error{errc::protocol, "invalid response"};
}

}  // namespace

server_host_context local_node::server_context(const node_hooks& hooks) {
    server_host_context context{services.cluster, services.events, services.host, operations};
    context.add_feature_facts = [this, add = hooks.add_feature_facts](server_observation& seen) {
        seen.shutting_down = board.shutting_down(platform::boot_now());
        seen.archive = archiving->observation();
        add(seen);
    };
    context.feed = [this](event e) {
        task_outcomes.see(e, platform::boot_now());
        const auto* const observed = std::get_if<server_seen>(&e);
        if (observed != nullptr && state() != nullptr)
            check_history(health, *state(), config.node.id, observed->seen, server->last().senders);
        core.feed(std::move(e));
    };
    context.whose_server = [this](const std::string& text) {
        return conninfo.owner_of(text, joining.from());
    };
    context.unsent_wal = [this](node_id source, wal_position from, duration limit) {
        const api::unsent_wal_request request{from};
        return decode_bytes(peers_->call(source, request, limit), &api::unsent_wal_response::wal);
    };
    context.upgrade_seed = [this](std::uint64_t from) {
        const api::upgrade_seed_request request{from};
        return decode_bytes(peers_->call(cluster_->leader(), request, seed_answer_limit),
                            &api::upgrade_seed_response::base64);
    };
    context.is_linked = [this](node_id id) { return peers_->is_linked(id); };
    context.reached_by_others = [this](timeline_id timeline) {
        lsn furthest;
        for (const member& m : state()->members) {
            const node_status* const status = board.find(m.id);
            if (status != nullptr && m.id != config.node.id && status->timeline == timeline)
                furthest = std::max({furthest, status->receive, status->replay});
        }
        return furthest;
    };
    context.hold_clients = hooks.hold_clients;
    context.prepare_promotion = hooks.prepare_promotion;
    context.enter_version = [this]() -> task<result<void>> {
        const bool upgraded = state() != nullptr && state()->upgraded;
        if (!upgraded) co_return result<void>();
        co_return co_await move_standby(services, state()->upgraded->version);
    };
    context.archive_the_rest = [this](duration limit) { return archive->finish(limit); };
    context.save_lost_rows = [this](rejoin_server rejoin, bool strayed) {
        return extractor->run(rejoin, strayed);
    };
    context.clean_up_lost_rows = [this] { return extractor->clean_up(); };
    return context;
}

void local_node::make_server(const node_hooks& hooks) {
    postgres::server_settings settings = server_settings_of(config, log);
    settings.slots = hooks.slots_to_load;
    settings.file_edits = [this] { return state() == nullptr || state()->settings.file_edits; };
    settings.primary_origin_limit = [this] {
        const node_status* const primary =
            state() != nullptr ? peers_->status(state()->leader) : nullptr;
        return primary != nullptr ? primary->origin_limit : 0;
    };
    settings.membership = [this] { return mark_wish(); };
    settings.other_programs = [this](int version) { return program_places(version); };
    settings.archived_history = [this] { return archive->known(); };
    settings.keep_wal_from = [this] { return archiving->keep_wal_from(); };
    settings.leaves_backlog = [this] { return archiving->leaves_backlog(); };
    settings.disk_allowance = [this] { return core.core().speeds().for_own_disk(); };
    server.emplace(std::move(settings), server_context(hooks));
    archive.emplace(services);
    archiving.emplace(services, *archive);
    extractor.emplace(services, server->lend_for_lost_rows());
}

postgres::mark_wish local_node::mark_wish() const {
    using kind = postgres::mark_wish::kind;
    const durable_state& d = core.core().durable();
    postgres::mark_wish wish;
    if (!d.in_cluster() || state() == nullptr || joining.under_way() || operations.owns_server())
        return wish;
    wish.owner = {d.cluster, d.data_identifier(), config.node.id, d.identity};
    wish.mark = is_member() ? kind::keep : kind::remove;
    wish.leads = leads();
    wish.may_write = wish.leads && core.core().view().writable;
    if (d.written && d.written->under.node == config.node.id) wish.flushed = d.written->end;
    if (!server || !server->paused().applies()) return wish;
    if (const auto& own = server->paused().record()) wish.written.push_back(*own);
    // The standbys know what it wrote after this daemon had last looked.
    for (const member& m : state()->members)
        if (const node_status* const status = board.find(m.id))
            if (const auto record = postgres::parse_fingerprint(status->last_record))
                wish.written.push_back(*record);
    return wish;
}

std::vector<std::filesystem::path> local_node::program_places(int version) const {
    // Without an upgrade they are a mistake that only a person can settle (fault O6).
    const bool upgraded = operations.owns_server() || (state() != nullptr && state()->upgraded);
    if (!upgraded) return {};
    std::filesystem::path named = upgrade_programs;
    const bool agreed =
        state() != nullptr && state()->upgraded && state()->upgraded->version == version;
    if (agreed) named = state()->upgraded->programs;
    // A service of the system starts the programs that it names. With an upgrade it becomes that of
    // the new version; otherwise the data must not differ.
    if (!config.postgres->service.start.empty() && !agreed && !operations.owns_server()) return {};
    return postgres::program_places(named, config.postgres->bin_directory, version);
}

void local_node::use_upgraded(const config::upgraded_values& values) {
    config::put_upgraded(*config.postgres, values);
    const postgres::server_settings now = server_settings_of(config, log);
    server->move_to(now.data_directory, now.service);
    if (guard) guard->look_after(now.data_directory);
}

}  // namespace repld
