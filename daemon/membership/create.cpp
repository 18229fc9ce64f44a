// `replctl cluster create`: adopts the PostgreSQL that runs here as the primary of a new cluster,
// without a restart. Everything before the register's first write can be done again.
#include "membership/create.hpp"

#include <spdlog/fmt/fmt.h>

#include "checks/own_address.hpp"
#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "config/endpoint.hpp"
#include "core/plain_text.hpp"
#include "import/repmgr_schema.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/server/server_rule.hpp"
#include "runtime/node_parts.hpp"
#include "schema/cluster_objects.hpp"
#include "schema/hba_lines.hpp"
#include "schema/password.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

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
        return error{
            errc::refused,
            standby ? "the PostgreSQL of this host is a standby"
                    : "the PostgreSQL of this host does not run as a primary",
            seen.core.reason.empty() ? seen.core.position_unknown : seen.core.reason,
            standby ? "Create the cluster on the primary's host."
                    : "Start it, then try again; its data directory is " + data.string() + "."};
    }
    if (seen.wal_level == "minimal" || seen.max_wal_senders < 2)
        return error{
            errc::refused, "this PostgreSQL cannot have standbys",
            "wal_level is \"" + seen.wal_level + "\" and max_wal_senders is " +
                std::to_string(seen.max_wal_senders) + ".",
            "Set wal_level = replica and max_wal_senders = 10, restart PostgreSQL, try again."};
    return std::nullopt;
}

result<cluster_settings> first_settings(const json& args) {
    cluster_settings settings;
    if (const auto it = args.find("settings"); it != args.end() && it->is_object())
        for (const auto& [key, value] : it->items()) {
            auto changed = with_setting(settings, key, value.get<std::string>());
            if (!changed) return changed.error();
            settings = *changed;
        }
    if (auto relations = check_relations(settings); !relations) return relations.error();
    return settings;
}

// A server that has left a cluster still has its data and usually its key.
std::optional<error> why_not_named(const std::string& name, const durable_state& durable) {
    if (name.empty() || name.size() > 63 || !is_plain_text(name))
        return error{errc::usage, "cluster name \"" + escaped(name) + "\" is not allowed",
                     "It has 1 to 63 characters that can be seen, and is no formula."};
    if (!durable.has_left() || durable.cluster != name) return std::nullopt;
    return error{errc::refused, "this node has left cluster \"" + name + "\"",
                 "Members of two clusters of one name and the same data could not be told apart.",
                 "Give the new cluster a name of its own: replctl cluster create --name NAME."};
}

// Tells the owner the future of these settings.
std::string about_synchronous_names(const std::string& names, const cluster_settings& settings) {
    const std::string was = "synchronous_standby_names is '" + names + "'";
    if (settings.synchronous > 0)
        return was + ": repld sets it from now on, because \"synchronous\" is " +
               std::to_string(settings.synchronous);
    return was +
           " and stays so, because \"synchronous\" is 0: commits wait for those names. After a "
           "failover the configuration files of the new primary decide";
}

// Success must not be reported while commits are still acknowledged without a standby.
task<result<void>> await_strict_rule(node_parts& here, cluster_settings settings) {
    if (!settings.strict || settings.synchronous == 0) co_return result<void>();
    const auto in_effect = [&here] {
        const postgres::observation& seen = here.server->last();
        return seen.core.commits_wait && !postgres::is_hold(seen.synchronous_standby_names);
    };
    const bool enforced =
        co_await here.changes.until(in_effect, platform::boot_now() + strict_rule_patience);
    if (enforced) co_return result<void>();
    co_return error{errc::timed_out,
                    "the cluster was created, but strict mode is not in effect yet",
                    "repld keeps trying to set synchronous_standby_names.",
                    "\"replctl cluster show\" names the cause."};
}

std::string about_missing_standbys(const cluster_settings& settings) {
    if (settings.strict)
        return fmt::format("strict is on: commits will wait until {} joined and {} streaming",
                           settings.synchronous == 1
                               ? "a standby has"
                               : fmt::format("{} standbys have", settings.synchronous),
                           settings.synchronous == 1 ? "is" : "are");
    return fmt::format("synchronous is {}, but commits are asynchronous until a standby has joined",
                       settings.synchronous);
}

json created_answer(json summary, const postgres::observation& seen,
                    const cluster_settings& settings) {
    json response = answer(std::move(summary));
    if (!seen.synchronous_standby_names.empty())
        response["notices"].push_back(
            about_synchronous_names(seen.synchronous_standby_names, settings));
    if (settings.synchronous > 0) response["notices"].push_back(about_missing_standbys(settings));
    return response;
}

// A server whose data bears the mark of a cluster, on a host that knows of none: its state
// directory was lost. It was fenced, so it is a standby; a person says that nothing else of that
// cluster runs.
task<result<postgres::observation>> take_marked(node_parts& here, postgres::observation seen,
                                                bool adopt, bool dry_run) {
    const auto& directory = here.config.postgres->data_directory;
    if (!adopt)
        co_return error{errc::refused, "the data directory bears the mark of " + seen.core.marked,
                        "The state directory of this node was lost, or repld reads another one.",
                        "Where that cluster lives, use \"replctl node join\". Where nothing of it "
                        "runs or will run again, use --adopt-marked."};
    const bool standby = seen.core.state == server_state::standby && seen.core.position;
    if (!standby && seen.core.state != server_state::primary)
        co_return error{errc::refused, "the PostgreSQL of this host does not run", seen.core.reason,
                        "Start it as it is, as a standby: it is promoted by this command."};
    if (dry_run) {
        seen.core.state = server_state::primary;  // its future state
        co_return seen;
    }
    const timeline_id next = seen.timeline + 1;
    std::function<result<void>()> forget = [directory] { return postgres::remove_mark(directory); };
    const auto forgotten = co_await here.server->server().on_disk(std::move(forget), look_limit);
    if (!forgotten) co_return forgotten.error();
    if (standby) {
        const auto promoted = co_await here.server->server().promote(
            next, platform::boot_now() + std::chrono::seconds(60));
        if (!promoted) co_return promoted.error();
    }
    here.tell(
        {severity::warning, "", "a person has taken this server out of " + seen.core.marked, {}});
    co_return co_await here.server->look();
}

// Without a guard there is no lease, and a server that is writable without one is stopped: a
// healthy one would be taken from its users by the command that was to protect it.
task<std::optional<error>> why_no_guard(node_parts& here) {
    const auto in_order = [&here] { return !here.guard || here.guard->trouble().empty(); };
    const bool guarded =
        co_await here.changes.until(in_order, platform::boot_now() + guard_patience);
    if (guarded) co_return std::nullopt;
    co_return error{
        errc::refused, "cannot create a cluster without a guard",
        here.guard->trouble() + ". Nothing was changed.",
        "Install repld-guard beside repld, or name it in guard.program of repld.yaml, "
        "and restart repld. \"guard: {enabled: off}\" creates it without a guard; every "
        "status then warns of it."};
}

std::optional<error> why_no_creator(const node_parts& here) {
    const durable_state& d = here.core.core().durable();
    if (d.in_cluster() && !d.has_left())
        return error{errc::refused, "this node is in cluster \"" + d.cluster + "\" already"};
    if (!here.server)
        return error{errc::refused, "a witness cannot create a cluster", "",
                     "Run \"replctl cluster create\" on the host of the PostgreSQL primary."};
    if (here.joining.under_way())
        return error{errc::refused, "this node is joining a cluster at this moment"};
    return std::nullopt;
}

task<result<void>> have_key(node_parts& here) {
    if (here.proofs.certificate()) co_return result<void>();
    std::function<result<void>(host_secrets&)> ensure = [](host_secrets& secrets) -> result<void> {
        // An earlier attempt may have written it, and not have heard of that in time.
        if (auto found = secrets.load_key(); !found) return found;
        return secrets.ensure_key();
    };
    co_return co_await here.secret_changes.make(std::move(ensure));
}

task<result<void>> keep_password(node_parts& here, std::string role, std::string password) {
    std::function<result<void>(host_secrets&)> keep = [role, password](host_secrets& secrets) {
        return secrets.take_password(role, password);
    };
    co_return co_await here.secret_changes.make(std::move(keep));
}

// Restored data that begin a cluster name the servers of the other one, which goes on or is lost.
task<result<void>> none_of_repmgr_leads(node_parts& here, json args) {
    if (args.value("restored", false)) co_return result<void>();
    auto lost = args.value("lost", std::vector<std::string>{});
    co_return co_await import::may_lead_after_repmgr(here.conninfo.own_session(), std::move(lost),
                                                     ask_limit);
}

// For --if-needed. Any member counts, since the primary may have moved since the creation.
std::optional<json> created_before(const node_parts& here, const json& args,
                                   const cluster_settings& requested) {
    if (!args.value("if_needed", false) || !here.server || !here.is_member()) return std::nullopt;
    const cluster_state& state = *here.state();
    if (args.value("name", state.cluster) != state.cluster) return std::nullopt;
    json reply = already_done({{"cluster", state.cluster},
                               {"system_identifier", std::to_string(state.data_identifier())}},
                              fmt::format("cluster \"{}\" already exists", state.cluster));
    const json given = args.value("settings", json::object());
    const auto wanted = list_settings(requested);
    const auto current = list_settings(state.settings);
    for (std::size_t i = 0; i < wanted.size(); ++i)
        if (given.contains(wanted[i].key) && wanted[i].value != current[i].value)
            reply["notices"].push_back(fmt::format(
                "{0} is {1}, not {2}; to change it, run \"replctl cluster settings {0} {2}\"",
                wanted[i].key, current[i].value, wanted[i].value));
    return reply;
}

}  // namespace

task<result<void>> may_create_cluster(node_parts& here, std::string name) {
    if (const auto why = why_no_creator(here)) co_return *why;
    if (const auto why = why_not_named(name, here.core.core().durable())) co_return *why;
    const auto unguarded = co_await why_no_guard(here);
    if (unguarded) co_return *unguarded;
    co_return result<void>();
}

task<json> api_create(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    const auto chosen = first_settings(call.args);
    if (!chosen) co_return refuse(chosen.error());
    const cluster_settings settings = *chosen;
    if (auto done = created_before(here, call.args, settings)) co_return std::move(*done);
    const std::string name =
        call.args.value("name", json()).is_string() ? call.args["name"].get<std::string>() : "main";
    const auto may = co_await may_create_cluster(here, name);
    if (!may) co_return refuse(may.error());
    auto seen = co_await here.server->look();
    const std::string marked = seen.core.marked;
    if (!marked.empty()) {
        auto taken =
            co_await take_marked(here, seen, call.args.value("adopt_marked", false), dry_run);
        if (!taken) co_return refuse(taken.error());
        seen = std::move(*taken);
        // On a standby only the promotion can be planned.
        if (dry_run && seen.in_recovery)
            co_return answer({{"cluster", name},
                              {"dry_run", true},
                              {"system_identifier", std::to_string(seen.system_identifier)},
                              {"steps", json::array({"the mark is removed", "it is promoted"})},
                              {"pg_hba", json::array()}});
    }
    if (const auto why = why_no_cluster_on(seen, here.config.postgres->data_directory))
        co_return refuse(*why);
    const auto leads_still = co_await none_of_repmgr_leads(here, call.args);
    if (!leads_still) co_return refuse(leads_still.error());
    const auto own = postgres::conninfo::parse(here.config.postgres->conninfo);
    if (!own) co_return refuse(own.error());
    schema::cluster_objects objects;
    objects.local_conninfo = here.conninfo.own_session();
    objects.role = own->get("user").value_or("repld");
    objects.database = own->get("dbname").value_or("repld");
    auto plan = co_await schema::plan_cluster_objects(objects, std::chrono::seconds(10));
    if (!plan) co_return refuse(plan.error());
    // The hosts that will join are not known yet; samenet stands for the networks of this server.
    json hba = json::array(
        {"host " + schema::hba_word(objects.database) + " " + schema::hba_word(objects.role) +
             " samenet scram-sha-256",
         "host replication " + schema::hba_word(objects.role) + " samenet scram-sha-256"});
    json summary = {{"cluster", name},
                    {"system_identifier", std::to_string(seen.system_identifier)},
                    {"steps", plan->statements},
                    {"pg_hba", std::move(hba)}};
    if (dry_run) {
        summary["dry_run"] = true;
        co_return created_answer(std::move(summary), seen, settings);
    }

    const auto key = co_await have_key(here);
    if (!key) co_return refuse(key.error());
    // A password that somebody has set is theirs, and reaches the hosts by their own passfiles.
    if (!plan->role_has_password && !own->has("password") && !own->has("passfile")) {
        const auto password = schema::random_password();
        if (!password) co_return refuse(password.error());
        objects.password = *password;
        const auto kept = co_await keep_password(here, objects.role, *password);
        if (!kept) co_return refuse(kept.error());
    }
    auto made = co_await schema::create_cluster_objects(objects, std::chrono::seconds(60));
    if (!made) co_return refuse(made.error());
    const address_check address = co_await try_own_address(here, true);
    if (address.wrong) co_return refuse(*address.wrong);
    create_cluster create;
    create.cluster = name;
    create.system_identifier = seen.system_identifier;
    create.self = here.own_member();
    create.settings = settings;
    create.position = *seen.core.position;
    const auto created = co_await here.core.request(std::move(create), std::chrono::seconds(10));
    if (!created) co_return refuse(created.error());
    const auto enforced = co_await await_strict_rule(here, settings);
    if (!enforced) co_return refuse(enforced.error());
    summary["steps"] = made->statements;
    json response = created_answer(std::move(summary), seen, settings);
    if (!here.proofs.secrets().password() && !own->has("passfile") && plan->role_has_password)
        response["notices"].push_back(
            "role \"" + objects.role +
            "\" has a password that repld does not know: put it into the passfile (~/.pgpass) of "
            "the "
            "operating system user of repld on every data host, or drop the role before");
    if (address.unreachable)
        response["notices"].push_back("could not connect to this server by postgres.conninfo (" +
                                      address.unreachable->message + " " +
                                      address.unreachable->detail +
                                      "); other hosts will need that: check listen_addresses and "
                                      "pg_hba.conf");
    co_return response;
}

}  // namespace repld
