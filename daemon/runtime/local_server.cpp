// The PostgreSQL of this node: what its parts may ask the node, and which programs and files it
// has.
#include "local_node.hpp"
#include "operations/upgrade/new_home.hpp"
#include "postgres/format/programs.hpp"
#include "server/foreign_timeline.hpp"
#include "server/look_pace.hpp"
#include "server/own_server.hpp"
#include "status/guarantees.hpp"

namespace repld {

server_host_context local_node::server_context(const node_hooks& hooks) {
    server_host_context context;
    context.feed = [this](event e) {
        task_outcomes.see(e, platform::boot_now());
        if (auto* observed = std::get_if<server_seen>(&e)) {
            observed->seen.shutting_down = board.shutting_down(platform::boot_now());
            check_synchronous(health, leads() ? state() : nullptr, observed->seen);
        }
        core.feed(std::move(e));
    };
    context.tell = [this](const note& n) { tell(n); };
    context.upstream_conninfo = [this](node_id of) { return conninfo.upstream(of); };
    context.member_names = [this] {
        postgres::member_names names;
        if (const cluster_state* s = state())
            for (const member& m : s->members)
                if (m.role == node_role::data) names[m.id] = m.name;
        return names;
    };
    context.whose_server = [this](const std::string& text) {
        return conninfo.owner_of(text, joining.from());
    };
    context.policy = [this] { return state() ? state()->settings.rejoin : rejoin_policy::follow; };
    context.unsent_wal = [this](node_id source, wal_position from, duration limit) {
        return ask_for_wal(source, from, limit);
    };
    context.upgrade_seed = [this](std::uint64_t from) { return ask_for_seed(from); };
    context.hold_clients = hooks.hold_clients;
    context.is_member = [this] { return is_member(); };
    context.leader = [this] { return leader(); };
    context.interval = [this, pace = look_pace()]() mutable {
        const postgres::observation& seen = server->last();
        look_surroundings now;
        now.leads = leads();
        now.follows = seen.core.streaming && core.core().view().follows && state() != nullptr &&
                      !state()->switchover;
        now.sees_files = server->server().sees_files();
        now.received = seen.wal_end;
        return pace.next(now, interval());
    };
    context.rest = [this](asio::steady_timer& timer, duration at_most) {
        return beat.within(timer, at_most);
    };
    context.last_timeline = [this] { return state() ? state()->last_timeline() : timeline_id{0}; };
    context.in_hand = [this] { return joining.under_way() || operations.owns_server(); };
    context.cannot_follow = hooks.cannot_follow;
    context.why_not_history = [this](const wal_position& last) -> std::string {
        if (state() == nullptr || locate(*state(), last).is == lineage::relation::on_branch)
            return {};
        return "It ends at " + to_string(last) + ", which the cluster's history has left.";
    };
    context.enter_version = [this]() -> task<result<void>> {
        const bool upgraded = state() != nullptr && state()->upgraded;
        if (!upgraded) co_return result<void>();
        co_return co_await move_standby(*this, state()->upgraded->version);
    };
    context.archive_the_rest = [this](duration limit) { return archive->finish(limit); };
    context.clone_command = config.postgres->clone_command;
    context.state_directory = config.paths.state;
    context.self = config.node.id;
    context.log = &log;
    return context;
}

void local_node::make_server(const node_hooks& hooks) {
    postgres::server_settings settings = server_settings_of(config, log);
    settings.membership = [this] { return mark_wish(); };
    settings.other_programs = [this](int version) { return program_places(version); };
    settings.archived_history = [this] { return archive->known(); };
    settings.dead_end = [this](std::string command, timeline_id own) -> task<timeline_id> {
        if (state() == nullptr) co_return 0;
        co_return co_await dead_end_in_archive(server->server(), std::move(command), own, *state(),
                                               config.paths.state);
    };
    server.emplace(loop.get_executor(), std::move(settings), config.postgres->conninfo,
                   server_context(hooks));
    archive_keeper::surroundings around;
    around.leads = [this] {
        return leads() && core.core().view().writable && state() != nullptr &&
               !state()->switchover && server->last().core.state == server_state::primary &&
               server->last().timeline == state()->last_timeline();
    };
    around.idle = [this] {
        return server->doing().empty() && !joining.under_way() && !operations.owns_server();
    };
    around.data = [this] { return core.core().durable().system_identifier; };
    around.maker = [this](timeline_id timeline) {
        if (state() == nullptr) return timeline_maker::cluster;
        const node_view v = core.core().view();
        const bool of_leader =
            v.has_quorum && v.leader == state()->leader && !core.core().durable().went_back;
        return maker_of(*state(), timeline, of_leader);
    };
    around.last = [this] { return server->last(); };
    around.rest = [this](asio::steady_timer& timer, duration time) {
        return beat.next(timer, time);
    };
    around.tell = [this](const note& n) { tell(n); };
    around.state_directory = config.paths.state;
    archive.emplace(loop.get_executor(), server->server(), std::move(around));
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
    server->server().move_to(now.data_directory, now.service);
    if (guard) guard->look_after(now.data_directory);
}

}  // namespace repld
