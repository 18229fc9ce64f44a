// The way from repmgr to repld, command by command. The data stay where they are, PostgreSQL is not
// restarted, and up to the creation of the cluster there is a way back.
#include <algorithm>

#include "import/repmgr_plan.hpp"
#include "postgres/client/conninfo.hpp"
#include "schema/hba_lines.hpp"

namespace repld::import {
namespace {

constexpr const char* every_host = "every host";
constexpr const char* joins_with_data =
    "The data directory is a copy of this cluster already, so that nothing is cloned: only the WAL "
    "receiver connects anew, by reload.";
constexpr const char* data_hosts = "every host with data";
constexpr const char* witness_host = "the witness";
constexpr const char* drop_ins = "/usr/share/doc/repld/systemd/";

const host_file* primary_of(const move_plan& plan) {
    const auto found = std::find_if(plan.files.begin(), plan.files.end(), [](const auto& file) {
        return file.role == repmgr_role::primary;
    });
    return found == plan.files.end() ? nullptr : &*found;
}

std::string bracketed(const std::string& host) {
    return host.find(':') == std::string::npos ? host : "[" + host + "]";
}

move_step place_files(const move_plan& plan, const std::string& local) {
    move_step step{
        "Put each file into its place and have it judged", "here, then every host", {}, {}};
    for (const auto& file : plan.files) {
        if (file.node == local || plan.files.size() == 1)
            step.commands.push_back("install -D -m 0644 " + file.file_name +
                                    " /etc/repld/repld.yaml");
        else
            step.commands.push_back("scp " + file.file_name + " root@" + bracketed(file.host) +
                                    ":/etc/repld/repld.yaml");
    }
    step.commands.push_back("chown postgres: /etc/repld");
    step.commands.push_back("replctl config check");
    step.text =
        "\"replctl import repmgr --output DIR\" writes the files. The folder /etc/repld must be "
        "there and belong to the user of repld, which keeps the cluster key in it.";
    return step;
}

// Its daemon is no PostgreSQL's, and has a user of its own.
std::vector<move_step> make_witness_user(const move_plan& plan) {
    const bool witness = std::any_of(plan.files.begin(), plan.files.end(), [](const auto& file) {
        return file.role == repmgr_role::witness;
    });
    if (!witness) return {};
    return {{"Make the user of repld on the witness",
             witness_host,
             {"adduser --system --group --home /var/lib/repld --no-create-home repld",
              "chown repld: /etc/repld"},
             "There it runs as \"repld\", not as \"postgres\"."}};
}

move_step open_hba(const move_plan& plan) {
    std::vector<std::string> hosts;
    for (const auto& file : plan.files)
        if (file.role != repmgr_role::witness) hosts.push_back(file.address);
    move_step step{"Let repld's role in: pg_hba.conf", data_hosts, {}, {}};
    for (const auto& line : schema::hba_lines("repld", "repld", hosts))
        step.commands.push_back("# " + line);
    step.commands.emplace_back("psql -d postgres -c 'SELECT pg_reload_conf()'");
    step.text =
        "These lines (without \"# \") go above every line that would match first. They have "
        "addresses, since /etc/hosts of Debian gives a host's own name to 127.0.1.1. A witness "
        "needs none.";
    return step;
}

move_step stop_repmgrd(const repmgr_conf& conf) {
    std::string stop = conf.text("repmgrd_service_stop_command");
    if (stop.empty()) stop = "systemctl stop repmgrd";
    return {"Stop repmgrd everywhere, and keep it from starting",
            "one host, then every host",
            {"repmgr -f " + conf.file() + " service pause", stop, "systemctl disable repmgrd",
             "! pgrep -x repmgrd"},
            "The last command fails where one still runs, started by hand: end it, or it promotes "
            "a standby beside repld. From here on nobody fails over until the cluster is created. "
            "The way back until then: "
            "stop repld, start repmgrd, \"repmgr service unpause\"."};
}

move_step create_cluster(const move_plan& plan, const host_file* primary) {
    std::string command = "replctl cluster create";
    for (const auto& setting : plan.settings)
        command += " --set " + setting.key + "=" + setting.value;
    return {"Let repld adopt the primary; it goes on running",
            primary != nullptr ? primary->node : "the host of the primary",
            {command + " --dry-run", command},
            "It makes the role, the database and the schema \"repld\"; nothing of repmgr is "
            "touched."};
}

std::vector<move_step> join_all(const move_plan& plan, const host_file* primary) {
    std::vector<move_step> list;
    const std::string address =
        primary != nullptr ? bracketed(primary->host) + ":7432" : "PRIMARY:7432";
    const std::string source = primary != nullptr ? primary->node : "the host of the primary";
    if (primary == nullptr)
        return {{"Let every other host join with the data that it has",
                 source + ", then the other, for each",
                 {"replctl cluster token", "replctl node join " + address + " --token TOKEN"},
                 joins_with_data}};
    for (const bool witnesses : {false, true}) {
        for (const auto& file : plan.files) {
            if (&file == primary || (file.role == repmgr_role::witness) != witnesses) continue;
            if (file.former_primary) {
                list.push_back({"Bring the former primary \"" + file.node + "\" back as a standby",
                                source + ", then " + file.node,
                                {"replctl cluster token",
                                 "replctl node join " + address + " --token TOKEN --replace"},
                                "Its writes since it was replaced are not in the cluster: its data "
                                "directory is set aside, not deleted, and the data are cloned."});
                continue;
            }
            const std::string join = witnesses ? "witness join " : "node join ";
            list.push_back(
                {witnesses ? "Let witness \"" + file.node + "\" join"
                           : "Let \"" + file.node + "\" join with the data that it has",
                 source + ", then " + file.node,
                 {"replctl cluster token", "replctl " + join + address + " --token TOKEN"},
                 witnesses ? "Its PostgreSQL is of no more use; stop it when the move is over."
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
        list.push_back({"Let \"" + name_of(node.id) + "\" stream from \"" + upstream + "\" again",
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
    return {{"Let the unit of PostgreSQL ask repld before it starts the server", data_hosts,
             std::move(commands),
             "It counts from the next start. systemd/README.md has the details, and other units."}};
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
    return {"Drop repmgr's replication slots: nobody reads them, and they keep WAL for ever",
            data_hosts,
            {"psql -d postgres -c \"SELECT pg_drop_replication_slot(slot_name) FROM "
             "pg_replication_slots WHERE NOT active AND " +
             which + "\""},
            "repld has a slot for each server already."};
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
    move_step step{"Later, when nothing needs repmgr any more", where, {}, {}};
    if (database == role)
        step.commands = {"psql -d postgres -c \"DROP DATABASE " + identifier(database) + "\"",
                         "psql -d postgres -c \"DROP ROLE " + identifier(role) + "\""};
    else
        step.commands = {"psql -d " + database + " -c \"DROP EXTENSION repmgr CASCADE\""};
    step.text =
        "Its role is a superuser: take its lines out of every pg_hba.conf as well. Take repmgr out "
        "of shared_preload_libraries on every host; that counts from the next restart and is in no "
        "hurry, but the package must stay installed until then. \"replctl doctor\" names the "
        "rest.";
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
    list.push_back({"See that every node runs and streams before anything is changed",
                    "any host",
                    {"repmgr -f " + conf.file() + " cluster show"},
                    {}});
    list.push_back(place_files(plan, local));
    for (auto& step : make_witness_user(plan)) list.push_back(std::move(step));
    list.push_back(open_hba(plan));
    list.push_back(stop_repmgrd(conf));
    list.push_back({"Start repld; it waits for a cluster and touches nothing",
                    every_host,
                    {"systemctl enable --now repld", "replctl daemon status"},
                    "On a witness the unit is repld-witness."});
    list.push_back(create_cluster(plan, primary));
    for (auto& step : join_all(plan, primary)) list.push_back(std::move(step));
    for (auto& step : cascade(nodes, plan, primary)) list.push_back(std::move(step));
    for (auto& step : ask_before_start(conf)) list.push_back(std::move(step));
    list.push_back({"See the cluster", "any host", {"replctl cluster show", "replctl doctor"}, {}});
    const auto slots = conf.boolean("use_replication_slots");
    const bool named = std::any_of(nodes.begin(), nodes.end(),
                                   [](const auto& node) { return !node.slot_name.empty(); });
    if (named || (slots && slots->value_or(false))) list.push_back(drop_slots(nodes));
    list.push_back(remove_repmgr(
        conf, primary != nullptr ? primary->node : std::string("the host of the primary")));
    return list;
}

}  // namespace repld::import
