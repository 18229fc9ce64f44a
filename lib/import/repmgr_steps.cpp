// The way from repmgr to repld, command by command. The data stay where they are, PostgreSQL is not
// restarted, and up to the creation of the cluster there is a way back.
#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "import/commit_mode.hpp"
#include "import/repmgr_plan.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::import {
namespace {

constexpr const char* every_host = "every host";
constexpr const char* joins_with_data =
    "The data directory already belongs to this cluster, so nothing is cloned; a reload reconnects "
    "the WAL receiver.";
constexpr const char* data_hosts = "every data host";
constexpr const char* witness_host = "the witness";
constexpr const char* drop_ins = "/usr/share/doc/repld/systemd/";

const host_file* primary_of(const move_plan& plan) {
    const auto found = std::find_if(plan.files.begin(), plan.files.end(), [](const auto& file) {
        return file.role == repmgr_role::primary;
    });
    return found == plan.files.end() ? nullptr : &*found;
}

// Its daemon is no PostgreSQL's, and has a user of its own.
std::vector<move_step> make_witness_user(const move_plan& plan) {
    const bool witness = std::any_of(plan.files.begin(), plan.files.end(), [](const auto& file) {
        return file.role == repmgr_role::witness;
    });
    if (!witness) return {};
    return {{"Create the repld user on the witness",
             witness_host,
             {"adduser --system --group --home /var/lib/repld --no-create-home repld",
              "chown repld: /etc/repld /etc/repld/repld.yaml", "replctl config check"},
             "On a witness, repld runs as \"repld\", not as \"postgres\"."}};
}

move_step stop_repmgrd(const repmgr_conf& conf) {
    std::string stop = conf.text("repmgrd_service_stop_command");
    if (stop.empty()) stop = "systemctl stop repmgrd";
    return {"Stop and disable repmgrd on every host",
            "one host, then every host",
            {"repmgr -f " + conf.file() + " service pause", stop, "systemctl disable repmgrd",
             "! pgrep -x repmgrd"},
            "The last command fails if a manually started repmgrd is still running; stop it, or it "
            "may promote a standby behind repld's back. There is no automatic failover until the "
            "cluster is created. To roll back before that: stop repld, start repmgrd, and run "
            "\"repmgr service unpause\"."};
}

move_step create_cluster(const move_plan& plan, const host_file* primary) {
    const std::string command = "replctl cluster create" + set_options(plan);
    return {
        "Create the cluster from the running primary",
        primary != nullptr ? primary->node : "the host of the primary",
        {command + " --dry-run", command},
        "This creates the role, database and schema \"repld\", and leaves repmgr's objects alone."};
}

std::vector<move_step> join_all(const move_plan& plan, const host_file* primary) {
    std::vector<move_step> list;
    const std::string address =
        primary != nullptr ? bracketed(primary->host) + ":7432" : "PRIMARY:7432";
    const std::string source = primary != nullptr ? primary->node : "the host of the primary";
    if (primary == nullptr)
        return {{"Join every other host with its existing data",
                 source + ", then the other, for each",
                 {"replctl cluster token",
                  "replctl node join " + address + " --token-file - <<< TOKEN"},
                 joins_with_data}};
    // The first standbys to join take over from the primary's own list.
    enum class turn { listed, unlisted, witness };
    const auto turn_of = [&plan](const host_file& file) {
        if (file.role == repmgr_role::witness) return turn::witness;
        return std::ranges::count(plan.unlisted, file.node) > 0 ? turn::unlisted : turn::listed;
    };
    for (const turn now : {turn::listed, turn::unlisted, turn::witness}) {
        const bool witnesses = now == turn::witness;
        for (const auto& file : plan.files) {
            if (&file == primary || turn_of(file) != now) continue;
            if (file.former_primary) {
                list.push_back(
                    {fmt::format("Rejoin the former primary \"{}\" as a standby", file.node),
                     source + ", then " + file.node,
                     {"replctl cluster token",
                      "replctl node join " + address + " --replace --token-file - <<< TOKEN"},
                     "Writes it accepted after it was replaced are not in the cluster. Its data "
                     "directory is moved aside, not deleted, and the node is re-cloned."});
                continue;
            }
            const std::string join = witnesses ? "witness join " : "node join ";
            list.push_back(
                {witnesses ? fmt::format("Join witness \"{}\"", file.node)
                           : fmt::format("Join \"{}\" with its existing data", file.node),
                 source + ", then " + file.node,
                 {"replctl cluster token",
                  "replctl " + join + address + " --token-file - <<< TOKEN"},
                 witnesses
                     ? "Its PostgreSQL server is no longer needed; stop it after the migration."
                     : joins_with_data});
        }
    }
    return list;
}

std::vector<move_step> cascade(const std::vector<repmgr_node>& nodes, const move_plan& plan,
                               const host_file* primary) {
    const auto name_of = [&plan](int id) {
        const auto found = std::find_if(plan.files.begin(), plan.files.end(),
                                        [id](const auto& file) { return file.id == id; });
        return found == plan.files.end() ? std::string() : found->node;
    };
    std::vector<move_step> list;
    for (const auto& node : nodes) {
        if (node.role == repmgr_role::witness || !node.upstream || primary == nullptr ||
            node.id == primary->id || *node.upstream == primary->id)
            continue;
        const std::string upstream = name_of(*node.upstream);
        if (upstream.empty()) continue;
        list.push_back(
            {fmt::format("Make \"{}\" stream from \"{}\" again", name_of(node.id), upstream),
             name_of(node.id),
             {"replctl standby follow --upstream " + upstream},
             "It joined as a standby of the primary."});
    }
    return list;
}

// Without it the server boots in its last role, and a replaced primary boots as a primary.
std::vector<move_step> ask_before_start(const repmgr_conf& conf) {
    const std::string data = conf.text("data_directory");
    std::string unit;
    if (data.starts_with("/var/lib/postgresql/")) unit = "postgresql@.service.d";
    if (data.starts_with("/var/lib/pgsql/"))
        unit = "postgresql-" + data.substr(15, data.find('/', 15) - 15) + ".service.d";
    std::vector<std::string> commands;
    if (!unit.empty()) {
        const std::string from =
            unit.find('@') == std::string::npos ? "postgresql-NN.service.d" : unit;
        commands = {"install -D -m 0644 " + (drop_ins + from) +
                        "/repld.conf -t /etc/systemd/system/" + unit,
                    "systemctl daemon-reload"};
    }
    return {{"Add repld's start check to PostgreSQL's systemd unit", data_hosts,
             std::move(commands),
             "This takes effect at the next start. See systemd/README.md for details and other "
             "units."}};
}

std::string quoted(const std::string& name) {
    std::string text = "'";
    for (const char c : name) text += c == '\'' ? std::string("''") : std::string(1, c);
    return text + "'";
}

move_step drop_slots(const std::vector<repmgr_node>& nodes) {
    std::string names;
    for (const auto& node : nodes)
        if (!node.slot_name.empty()) names += (names.empty() ? "" : ", ") + quoted(node.slot_name);
    const std::string which =
        names.empty() ? "slot_name LIKE 'repmgr\\_slot\\_%'" : "slot_name IN (" + names + ")";
    return {
        "Drop repmgr's replication slots, which are now unused and would retain WAL indefinitely",
        data_hosts,
        {"psql -d postgres -c \"SELECT pg_drop_replication_slot(slot_name) FROM "
         "pg_replication_slots WHERE NOT active AND " +
         which + "\""},
        "repld already has its own slot for each server."};
}

std::string identifier(const std::string& name) {
    std::string text = "\\\"";
    for (const char c : name) text += c == '"' ? std::string("\\\"\\\"") : std::string(1, c);
    return text + "\\\"";
}

// Its role is a superuser that may log in from other hosts.
move_step remove_repmgr(const repmgr_conf& conf, const std::string& where) {
    std::string role = "repmgr";
    std::string database = "repmgr";
    if (const auto own = postgres::conninfo::parse(conf.text("conninfo"))) {
        role = own->get("user").value_or(role);
        database = own->get("dbname").value_or(role);
    }
    move_step step{"Later: remove repmgr", where, {}, {}};
    if (database == role)
        step.commands = {"psql -d postgres -c \"DROP DATABASE " + identifier(database) + "\"",
                         "psql -d postgres -c \"DROP ROLE " + identifier(role) + "\""};
    else
        step.commands = {"psql -d " + database + " -c \"DROP EXTENSION repmgr CASCADE\""};
    step.text =
        "repmgr's role is a superuser, so also remove its lines from every pg_hba.conf. Remove "
        "repmgr from shared_preload_libraries on every host; this takes effect at the next "
        "restart, and the package must stay installed until then. \"replctl doctor\" lists "
        "anything that remains.";
    return step;
}

}  // namespace

std::vector<move_step> make_steps(const repmgr_conf& conf, const std::vector<repmgr_node>& nodes,
                                  const move_plan& plan) {
    const auto* primary = primary_of(plan);
    std::string local;
    const std::string id = conf.text("node_id");
    for (const auto& file : plan.files)
        if (std::to_string(file.id) == id) local = file.node;
    std::vector<move_step> list;
    list.push_back({"Check that every node is running and streaming",
                    "any host",
                    {"repmgr -f " + conf.file() + " cluster show"},
                    {}});
    for (auto& step : place_files(plan, local, "repmgr")) list.push_back(std::move(step));
    for (auto& step : make_witness_user(plan)) list.push_back(std::move(step));
    list.push_back(open_hba(plan));
    list.push_back(stop_repmgrd(conf));
    list.push_back({"Start repld; it stays idle until it is in a cluster",
                    every_host,
                    {"systemctl enable --now repld", "replctl daemon status"},
                    "On a witness the unit is repld-witness."});
    const std::string on_primary = primary != nullptr ? primary->node : "the host of the primary";
    if (auto step = install_list(plan, on_primary, "psql -d postgres")) list.push_back(*step);
    list.push_back(create_cluster(plan, primary));
    for (auto& step : join_all(plan, primary)) list.push_back(std::move(step));
    if (auto step = exclude_unlisted(plan, on_primary)) list.push_back(*step);
    for (auto& step : cascade(nodes, plan, primary)) list.push_back(std::move(step));
    for (auto& step : ask_before_start(conf)) list.push_back(std::move(step));
    list.push_back(
        {"Verify the cluster", "any host", {"replctl cluster show", "replctl doctor"}, {}});
    const auto slots = conf.boolean("use_replication_slots");
    const bool named = std::any_of(nodes.begin(), nodes.end(),
                                   [](const auto& node) { return !node.slot_name.empty(); });
    if (named || (slots && slots->value_or(false))) list.push_back(drop_slots(nodes));
    list.push_back(remove_repmgr(conf, on_primary));
    return list;
}

}  // namespace repld::import
