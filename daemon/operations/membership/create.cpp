#include "operations/membership/create.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/plain_text.hpp"
#include "features/security/proofs.hpp"
#include "features/security/secret_changes.hpp"
#include "import/patroni_host.hpp"
#include "import/repmgr_schema.hpp"
#include "node/join_state.hpp"
#include "node/limits.hpp"
#include "operations/membership/after_patroni.hpp"
#include "operations/membership/binding.hpp"
#include "operations/membership/former_members.hpp"
#include "platform/files.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/passfile.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/networks.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_controller.hpp"
#include "schema/cluster_objects.hpp"
#include "schema/hba_lines.hpp"
#include "schema/password.hpp"
#include "server/inspect/reach.hpp"
#include "server/login_probe.hpp"

namespace repld {

namespace {

using create_reply = api::reply<api::create_response>;

// The limit for each server in repmgr's table.
constexpr duration ask_limit = std::chrono::seconds(3);
// The time for a guard that is being started, or waits for the end of the last daemon.
constexpr duration guard_patience = std::chrono::seconds(5);
constexpr duration strict_rule_patience = std::chrono::seconds(15);

// A cluster begins with a primary that can have standbys.
std::optional<error> why_no_cluster_on(const postgres::observation& seen,
                                       const std::filesystem::path& data) {
    if (seen.core.state != server_state::primary || !seen.core.position) {
        const bool standby = seen.core.state == server_state::standby;
        return error{errc::refused,
                     standby ? "PostgreSQL on this host is a standby"
                             : "PostgreSQL is not running as a primary on this host",
                     seen.core.reason.empty() ? seen.core.position_unknown : seen.core.reason,
                     standby
                         ? "Create the cluster on the primary's host."
                         : fmt::format("Start PostgreSQL (data directory \"{}\") and try again.",
                                       data.string())};
    }
    if (!seen.parameters) return why_unreadable(seen);
    if (seen.parameters->wal_level == "minimal" || seen.parameters->max_wal_senders < 2)
        return error{
            errc::refused, "this server is not configured for replication",
            fmt::format("wal_level is \"{}\" and max_wal_senders is {}.",
                        seen.parameters->wal_level, seen.parameters->max_wal_senders),
            "Set wal_level = replica and max_wal_senders = 10, restart PostgreSQL, and try again."};
    return std::nullopt;
}

// R57: a server's own list of synchronous standbys is taken over only on request.
result<cluster_settings> first_settings(const api::create_request& request, bool has_own_list) {
    cluster_settings settings = new_cluster_settings();
    if (has_own_list) settings.synchronous = 0;
    for (const auto& [key, value] : request.settings) {
        auto changed = with_setting(settings, key, value);
        if (!changed) return changed.error();
        settings = *changed;
    }
    if (auto relations = check_relations(settings); !relations) return relations.error();
    return settings;
}

// A server that has left a cluster still has its data and usually its key.
std::optional<error> why_not_named(const std::string& name, const durable_state& durable) {
    if (name.empty() || name.size() > 63 || !is_plain_text(name))
        return error{errc::usage, fmt::format("invalid cluster name \"{}\"", escaped(name)),
                     "A name must have 1 to 63 printable characters and must not start like a "
                     "spreadsheet formula."};
    if (!durable.must_rename(name)) return std::nullopt;
    return error{errc::refused, fmt::format("this node has left cluster \"{}\"", name),
                 "Two clusters with the same name and the same data would be indistinguishable.",
                 "Choose a different name with \"replctl cluster create --name NAME\"."};
}

std::string about_synchronous_names(const std::string& names, const cluster_settings& settings) {
    if (settings.synchronous > 0)
        return fmt::format(
            "synchronous_standby_names is '{}' and stays in force until standbys have joined and "
            "caught up; until then, no other node can be promoted. After that, {} of them must "
            "confirm each commit{}",
            names, settings.synchronous,
            settings.strict ? "" : ", unless none responds for degrade_delay (strict is off)");
    return fmt::format(
        "synchronous_standby_names is '{}' and is left to you, so \"synchronous\" is 0; "
        "those standbys confirm commits, and after a failover the new primary's own configuration "
        "applies. To let repld manage the list, run \"replctl cluster settings synchronous 1\"",
        names);
}

// Success must not be reported while commits are still acknowledged without a standby.
task<result<void>> await_strict_rule(const node_services& ctx, cluster_settings settings) {
    if (!settings.strict || settings.synchronous == 0) co_return result<void>();
    const auto in_effect = [&ctx] {
        const postgres::observation& seen = ctx.server->last();
        return seen.core.owners_needed > 0 ||
               (seen.core.commits_wait && !postgres::is_hold(seen.synchronous_standby_names));
    };
    const bool enforced =
        co_await ctx.cluster.changes.until(in_effect, platform::boot_now() + strict_rule_patience);
    if (enforced) co_return result<void>();
    co_return error{errc::timed_out,
                    "the cluster was created, but strict mode is not in effect yet",
                    "repld keeps trying to set synchronous_standby_names.",
                    "Run \"replctl cluster show\" to see the cause."};
}

std::string about_missing_standbys(const cluster_settings& settings) {
    if (settings.strict)
        return settings.synchronous == 1
                   ? "strict is on: commits will wait until a standby has joined and is streaming"
                   : fmt::format(
                         "strict is on: commits will wait until {} standbys have joined and are "
                         "streaming",
                         settings.synchronous);
    return "commits will be synchronous as soon as a standby has joined and caught up";
}

std::vector<std::string> replication_notices(const postgres::observation& seen,
                                             const cluster_settings& settings) {
    std::vector<std::string> notices;
    // A list that repld wrote for an earlier cluster is replaced in either mode.
    if (seen.core.owners_needed > 0)
        notices.push_back(about_synchronous_names(seen.synchronous_standby_names, settings));
    else if (settings.synchronous > 0)
        notices.push_back(about_missing_standbys(settings));
    if (seen.lacks_rewind_support())
        notices.emplace_back(
            "wal_log_hints is not in effect, so this server cannot be rewound after a failover; "
            "set it to on, which takes effect with a restart");
    return notices;
}

// Names those that decide what a failover may lose.
std::string about_reset_settings(const api::create_request& request,
                                 const cluster_settings& settings) {
    std::vector<std::string> reset;
    for (const setting_row& row : list_settings(settings))
        for (const char* key :
             {"synchronous", "strict", "failover", "max_lag", "survive", "rejoin"})
            if (row.key == key && !request.settings.contains(row.key))
                reset.push_back(fmt::format("{}={}", row.key, row.value));
    return fmt::format(
        "the former cluster's settings were reset to their defaults, unless given with --set{}{}; "
        "see \"replctl cluster settings\"",
        reset.empty() ? "" : ": ", fmt::join(reset, ", "));
}

// A server whose data bears the mark of a cluster, on a host that knows of none: its state
// directory was lost. It was fenced, so it is a standby. The operator states that nothing else
// of that cluster runs.
task<result<postgres::observation>> adopt_marked(const node_services& ctx,
                                                 postgres::observation seen,
                                                 const api::create_request& request,
                                                 std::vector<std::string>& notices) {
    const auto& directory = ctx.host.config.postgres->data_directory;
    if (!request.adopt_marked)
        co_return error{
            errc::refused,
            fmt::format("the data directory is marked as belonging to {}", seen.core.marked),
            "This host has a copy of that node's data, its state directory was lost, or "
            "paths.state points to a different one.",
            "To be part of that cluster, use \"replctl node join ADDRESS\". If none of its nodes "
            "will ever run again, use --adopt-marked. For a copy that is to run beside it, see "
            "\"From a snapshot\" in docs/design/restore.md."};
    const bool standby = seen.core.state == server_state::standby && seen.core.position;
    if (!standby && seen.core.state != server_state::primary)
        co_return error{errc::refused, "PostgreSQL is not running on this host", seen.core.reason,
                        "Start it as a standby; this command then promotes it."};
    const former_members others = co_await ask_former_members(ctx.host, seen, ask_limit);
    if (!others.ahead.empty() && !request.accept_data_loss)
        co_return error{errc::refused, "this server may lack commits of its former cluster",
                        fmt::format("{}.", fmt::join(others.ahead, "; ")),
                        "Run this command on that host instead. To give up those commits, add "
                        "--accept-data-loss."};
    notices = others.ahead;
    notices.insert(notices.end(), others.unknown.begin(), others.unknown.end());
    if (request.dry_run) {
        seen.core.state = server_state::primary;  // its future state
        co_return seen;
    }
    const timeline_id next = seen.timeline + 1;
    const auto forgotten = co_await ctx.server->instance().on_disk(
        async::job(postgres::remove_mark, directory), look_limit);
    if (!forgotten) co_return forgotten.error();
    if (standby) {
        borrowed_step promote = [next](postgres::server_controller& server) -> task<result<void>> {
            const auto done =
                co_await server.promote(next, platform::boot_now() + std::chrono::seconds(60));
            co_return done ? result<void>() : done.error();
        };
        const auto promoted = co_await ctx.server->borrow(std::move(promote));
        if (!promoted) co_return promoted.error();
    }
    ctx.events.record({severity::warning,
                       "",
                       fmt::format("an operator removed this server from {}", seen.core.marked),
                       {}});
    co_return co_await ctx.server->observe();
}

// Without a guard there is no lease, and a server that is writable without one is stopped: a
// healthy one would be taken from its users by the command that was to protect it.
task<std::optional<error>> why_no_guard(const node_services& ctx) {
    const auto in_order = [&ctx] { return ctx.host.guard_problem().empty(); };
    const bool guarded =
        co_await ctx.cluster.changes.until(in_order, platform::boot_now() + guard_patience);
    if (guarded) co_return std::nullopt;
    co_return error{
        errc::refused, "cannot create a cluster without a guard",
        fmt::format("{}. Nothing was changed.", ctx.host.guard_problem()),
        "Install repld-guard next to repld or set guard.program in repld.yaml, then restart repld. "
        "To run without a guard, set \"guard: {enabled: off}\"; the status then shows a warning."};
}

std::optional<error> why_no_creator(const node_services& ctx) {
    const durable_state& d = ctx.cluster.durable();
    if (d.in_cluster() && !d.has_left())
        return error{errc::refused,
                     fmt::format("this node is already a member of cluster \"{}\"", d.cluster), "",
                     "A new cluster needs a host that is in none. To free this one, see \"Taking "
                     "repld off\" in docs/uninstall.md."};
    if (ctx.server == nullptr)
        return error{errc::refused, "a witness cannot create a cluster", "",
                     "Run \"replctl cluster create\" on the host of the PostgreSQL primary."};
    if (ctx.host.joining()) return error{errc::refused, "this node is currently joining a cluster"};
    return std::nullopt;
}

task<result<void>> ensure_key(const create_context& ctx) {
    if (ctx.proofs.certificate()) co_return result<void>();
    std::function<result<void>(host_secrets&)> ensure = [](host_secrets& secrets) -> result<void> {
        // An earlier attempt may have written it, and not have heard of that in time.
        if (auto found = secrets.load_key(); !found) return found;
        return secrets.ensure_key();
    };
    co_return co_await ctx.secrets.make(std::move(ensure));
}

task<result<void>> store_password(secrets_writer& writer, std::string role, std::string password) {
    std::function<result<void>(host_secrets&)> keep = [role, password](host_secrets& secrets) {
        return secrets.take_password(role, password);
    };
    co_return co_await writer.make(std::move(keep));
}

// After `cluster dissolve` the standbys still use that password.
task<result<void>> adopt_kept_password(const create_context& ctx, postgres::conninfo own) {
    constexpr std::size_t passfile_max = std::size_t{64} * 1024;
    const auto kept = co_await ctx.server->instance().read_disk(
        async::job(platform::read_file,
                   ctx.host.config.postgres->data_directory / postgres::standby_passfile,
                   passfile_max),
        look_limit);
    const auto password = postgres::find_password(kept.value_or(""), own);
    if (!password) co_return result<void>();
    co_return co_await store_password(ctx.secrets, ctx.host.conninfo.remote_role(), *password);
}

// For --if-needed. Any member counts, since the primary may have moved since the creation.
std::optional<create_reply> created_before(const node_services& ctx,
                                           const api::create_request& request,
                                           const cluster_settings& requested) {
    if (!request.if_needed || ctx.server == nullptr || !ctx.cluster.is_member())
        return std::nullopt;
    const cluster_state& state = *ctx.cluster.state();
    if (request.name.value_or(state.cluster) != state.cluster) return std::nullopt;
    create_reply reply = api::create_response{
        .cluster = state.cluster,
        .system_identifier = fmt::to_string(state.data_identifier()),
        .already_done = true,
        .text = fmt::format("cluster \"{}\" already exists; nothing to do", state.cluster)};
    const auto wanted = list_settings(requested);
    const auto current = list_settings(state.settings);
    for (std::size_t i = 0; i < wanted.size(); ++i)
        if (request.settings.contains(wanted[i].key) && wanted[i].value != current[i].value)
            reply.notices.push_back(fmt::format(
                "{0} is {1}, not {2}; to change it, run \"replctl cluster settings {0} {2}\"",
                wanted[i].key, current[i].value, wanted[i].value));
    return reply;
}

// The hosts that will join are not known yet, so these are the lines of `replctl setup`. As there,
// a rule for other hosts that names the role counts as complete.
task<std::vector<std::string>> missing_hba_lines(const node_services& ctx,
                                                 const schema::cluster_objects& objects,
                                                 std::string conninfo) {
    std::vector<std::string> own;
    if (const auto parsed = postgres::conninfo::parse(conninfo))
        own.push_back(parsed->get("hostaddr").value_or(parsed->get("host").value_or("")));
    std::erase_if(own, [](const std::string& host) { return !postgres::is_ip_address(host); });
    std::function<result<std::vector<std::string>>()> find = [own] {
        return result<std::vector<std::string>>(
            postgres::member_networks(postgres::local_interfaces(), own));
    };
    const auto networks = co_await ctx.host.disk.run(std::move(find), ask_limit);
    server_service& server = *ctx.server;
    std::vector<std::string> lines;
    const std::vector<std::string> databases{objects.database, "replication"};
    for (const std::string& database : databases) {
        std::string sql = fmt::format(
            "SELECT count(*)::text FROM pg_catalog.pg_hba_file_rules() WHERE type LIKE 'host%' AND "
            "auth_method <> 'reject' AND address !~ '^(127[.]|::1$|localhost$|samehost$)' AND "
            "{} = ANY (database) AND {} = ANY (user_name)",
            postgres::quote_literal(database), postgres::quote_literal(objects.role));
        const auto rules = co_await server.instance().query_value(std::move(sql), ask_limit);
        if (rules && *rules != "0") continue;
        for (const std::string& network : networks.value_or(std::vector<std::string>{"NETWORK"}))
            lines.push_back(fmt::format(
                "{} {} {} {} scram-sha-256", postgres::requires_tls(conninfo) ? "hostssl" : "host",
                &database == &databases.front() ? schema::hba_word(database) : database,
                schema::hba_word(objects.role), network));
    }
    co_return lines;
}

// Creates the key, the role, the database and the schema, and then the cluster state.
task<create_reply> create_on_primary(const create_context& ctx, api::create_response response,
                                     const postgres::observation& seen,
                                     const cluster_settings& settings) {
    const auto own = postgres::conninfo::parse(ctx.host.config.postgres->conninfo);
    if (!own) co_return own.error();
    schema::cluster_objects objects;
    objects.local_conninfo = ctx.host.conninfo.own_session();
    objects.role = own->get("user").value_or("repld");
    objects.database = own->get("dbname").value_or("repld");
    auto plan = co_await schema::plan_cluster_objects(objects, std::chrono::seconds(10));
    if (!plan) co_return plan.error();
    response.steps = plan->statements;
    std::vector<std::string> notices = replication_notices(seen, settings);
    const std::string conninfo = co_await conninfo_of_founder(ctx, notices);
    response.pg_hba = co_await missing_hba_lines(ctx, objects, conninfo);
    if (response.dry_run) co_return create_reply(std::move(response), std::move(notices));

    const auto key = co_await ensure_key(ctx);
    if (!key) co_return key.error();
    // A password that the operator has set reaches the hosts through their own passfiles.
    if (!plan->role_has_password && !own->has("password") && !own->has("passfile")) {
        const auto password = schema::random_password();
        if (!password) co_return password.error();
        objects.password = *password;
        const auto stored = co_await store_password(ctx.secrets, objects.role, *password);
        if (!stored) co_return stored.error();
    }
    if (plan->role_has_password && !ctx.proofs.secrets().password())
        if (const auto kept = co_await adopt_kept_password(ctx, *own); !kept)
            co_return kept.error();
    std::function<result<void>(host_secrets&)> begin = [fresh = objects.password](host_secrets& s) {
        return s.begin_cluster(fresh);
    };
    if (const auto begun = co_await ctx.secrets.make(std::move(begin)); !begun)
        co_return begun.error();
    auto made = co_await schema::create_cluster_objects(objects, std::chrono::seconds(60));
    if (!made) co_return made.error();
    const address_check address = co_await check_own_address(
        ctx.host, ctx.proofs.secrets().passfile(), true, postgres::requires_binding(conninfo));
    if (address.wrong) co_return *address.wrong;
    create_cluster create;
    create.cluster = response.cluster;
    create.system_identifier = seen.system_identifier;
    create.self = ctx.cluster.own_member();
    create.self.conninfo = conninfo;
    create.settings = settings;
    create.position = *seen.core.position;
    const auto created = co_await ctx.cluster.request(std::move(create), commit_limit);
    if (!created) co_return created.error();
    const auto enforced = co_await await_strict_rule(ctx, settings);
    if (!enforced) co_return enforced.error();
    response.steps = made->statements;
    if (!ctx.proofs.secrets().password() && !own->has("passfile") && plan->role_has_password)
        notices.push_back(
            fmt::format("role \"{}\" has a password that repld does not know; replace it with "
                        "\"replctl cluster password --generate\", or add it to ~/.pgpass of "
                        "repld's operating system user on every data node",
                        objects.role));
    if (address.unreachable)
        notices.push_back(
            fmt::format("could not connect to this server using postgres.conninfo ({} {}); other "
                        "nodes need this connection, so check listen_addresses and pg_hba.conf",
                        address.unreachable->message, address.unreachable->detail));
    co_return create_reply(std::move(response), std::move(notices));
}

}  // namespace

task<result<void>> may_create_cluster(const node_services& ctx, std::string name) {
    if (const auto why = why_no_creator(ctx)) co_return *why;
    if (const auto why = why_not_named(name, ctx.cluster.durable())) co_return *why;
    const auto unguarded = co_await why_no_guard(ctx);
    if (unguarded) co_return *unguarded;
    co_return result<void>();
}

// Nothing if the data directory has one, or cannot be examined in time.
task<std::optional<error>> why_no_database(const create_context& ctx) {
    const config::postgres_section own = *ctx.host.config.postgres;
    std::function<result<bool>()> look = [file = own.data_directory / "PG_VERSION"] {
        std::error_code failed;
        return result<bool>(std::filesystem::exists(file, failed) || failed);
    };
    const auto exists = co_await ctx.host.disk.run(std::move(look), ask_limit);
    if (exists.value_or(true)) co_return std::nullopt;
    co_return error{
        errc::refused, "there is no PostgreSQL server on this host",
        fmt::format("The data directory \"{}\" has not been initialized.",
                    own.data_directory.string()),
        fmt::format("Run \"{} --data-checksums -D {}\" as PostgreSQL's user (on Debian, "
                    "pg_createcluster), start the server, and try again. To add this host to an "
                    "existing cluster, run \"replctl node join ADDRESS\" instead.",
                    (own.bin_directory / "initdb").string(), own.data_directory.string())};
}

task<create_reply> found_cluster(const create_context& ctx, api::create_request request) {
    auto settings = first_settings(request, false);
    if (!settings) co_return settings.error();
    if (auto done = created_before(ctx, request, *settings)) co_return std::move(*done);
    const std::string name = request.name.value_or("main");
    const auto allowed = co_await may_create_cluster(ctx, name);
    if (!allowed) co_return allowed.error();
    // A refusal after Patroni has stopped is an outage, so a dry run can be made before that.
    const auto alone = co_await check_no_other_manager(ctx);
    if (!alone && !(request.dry_run && alone.error().kind == error_kind::managed_by_patroni))
        co_return alone.error();
    auto seen = co_await ctx.server->observe();
    if (seen.by_files) co_return why_unreadable(seen);
    const bool marked = !seen.core.marked.empty();
    std::vector<std::string> notices;
    if (marked) {
        auto adopted = co_await adopt_marked(ctx, seen, request, notices);
        if (!adopted) co_return adopted.error();
        seen = std::move(*adopted);
    }
    settings = first_settings(request, seen.core.owners_needed > 0);
    if (!settings) co_return settings.error();
    if (marked) notices.push_back(about_reset_settings(request, *settings));
    api::create_response response{name, fmt::to_string(seen.system_identifier)};
    response.dry_run = request.dry_run;
    // On a standby only the promotion can be planned.
    if (marked && request.dry_run && seen.in_recovery) {
        response.steps = {"remove the old cluster's marker file", "promote PostgreSQL"};
        co_return create_reply(std::move(response), std::move(notices));
    }
    if (!seen.core.position) {
        const auto missing = co_await why_no_database(ctx);
        if (missing) co_return *missing;
    }
    if (const auto why = why_no_cluster_on(seen, ctx.host.config.postgres->data_directory))
        co_return *why;
    // In restored data, repmgr's table lists the servers of another cluster.
    if (!request.restored) {
        const auto sole_primary = co_await import::may_lead_after_repmgr(
            ctx.host.conninfo.own_session(), request.lost, ask_limit);
        if (!sole_primary) co_return sole_primary.error();
    }
    const auto creating =
        request.dry_run || request.restored ? nullptr : ctx.joining.begin_creation();
    create_reply reply = co_await create_on_primary(ctx, std::move(response), seen, *settings);
    reply.notices.insert(reply.notices.begin(), notices.begin(), notices.end());
    if (!alone) reply.notices.push_back(alone.error().message + "; stop and disable it first");
    co_return reply;
}

void add_create_command(command_table& table, const create_context& ctx) {
    table.add<api::create_request>(found_cluster, ctx);
}

}  // namespace repld
