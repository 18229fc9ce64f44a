#include "import/patroni_units.hpp"

#include <pwd.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <system_error>

#include "import/patroni_host.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/debian_cluster.hpp"

namespace repld::import {
namespace {

namespace fs = std::filesystem;
using command_list = std::vector<std::string>;

// The next command needs the daemon to have reconnected to its peers.
constexpr const char* restart_daemon = "systemctl restart repld && sleep 3";

fs::path config_directory(const patroni_conf& conf) {
    const fs::path path = conf.text(
        conf.is_truthy("postgresql.config_dir") ? "postgresql.config_dir" : "postgresql.data_dir");
    return (path / "").lexically_normal().parent_path();
}

std::string patroni_unit(const patroni_conf& conf) {
    const fs::path enabled = enabled_patroni(conf.text("postgresql.data_dir"), "/");
    if (!enabled.empty()) return enabled.stem();
    // Debian's template unit reads /etc/patroni/VERSION-CLUSTER.yml.
    const std::string name = conf.path().stem();
    const bool instance = conf.path().parent_path() == "/etc/patroni" && !name.empty() &&
                          name.front() >= '1' && name.front() <= '9';
    return instance ? "patroni@" + name : "patroni";
}

// Debian's directory for this server, or an unused one.
fs::path choose_debian_directory(const patroni_conf& conf, const std::string& version) {
    const fs::path parent = "/etc/postgresql/" + version;
    if (config_directory(conf).parent_path() == parent) return config_directory(conf);
    std::error_code failed;
    for (const fs::path& each :
         postgres::list_directory(parent).value_or(std::vector<fs::path>())) {
        const auto data = postgres::debian_data_directory(
            fmt::format("{}-{}", version, each.filename().string()));
        if (data && fs::equivalent(*data, conf.text("postgresql.data_dir"), failed)) return each;
    }
    std::string name = nearest_name(conf.text("scope"), true);
    std::ranges::replace(name, '-', '_');  // the unit would read it as a slash
    if (name == "main") name += "_repld";  // another host may still have the package's own cluster
    while (postgres::lies_there(parent / name)) name += "_repld";
    return parent / name;
}

void find_debian_unit(host_units& units, const patroni_conf& conf, const std::string& version) {
    const fs::path from = config_directory(conf);
    const fs::path to = choose_debian_directory(conf, version);
    const std::string name = to.filename();
    if (name.find('-') != std::string::npos) return;
    for (const fs::path& path : postgres::scan_conf(from / "postgresql.conf").paths) {
        if (from != to && path == to / "postgresql.conf") return;  // the copy would replace it
        const fs::path relative = path.lexically_relative(from);
        const std::string top = relative.empty() ? ".." : relative.begin()->string();
        if (from != to && top == ".." &&
            path.string().starts_with(from.parent_path().string() + "/"))
            return;  // may be relative
        if (!top.starts_with('.') && top != "postgresql.conf" && postgres::lies_there(path) &&
            std::ranges::count(units.included, top) == 0)
            units.included.push_back(top);
    }
    units.debian_directory = to;
    units.postgres = fmt::format("postgresql@{}-{}", version, name);
}

bool belongs_to_postgres(const fs::path& path) {
    struct stat status {};
    const passwd* const user = ::getpwnam("postgres");
    return user != nullptr && ::stat(path.c_str(), &status) == 0 && status.st_uid == user->pw_uid;
}

// What one host runs before and after the restart.
struct unit_commands {
    command_list before{};
    command_list after{};
};

// pg_createcluster would take the files away from the running server, and leave their includes.
unit_commands register_with_debian(const host_units& units, const patroni_conf& conf) {
    const fs::path from = config_directory(conf);
    const fs::path& to = units.debian_directory;
    unit_commands commands;
    command_list settings;
    const auto set = [&](const std::string& name, const std::string& value) {
        settings.push_back(fmt::format("pg_conftool {} set {} {}",
                                       shell_text(to / "postgresql.conf"), name,
                                       shell_text(value)));
    };
    set("data_directory", conf.text("postgresql.data_dir"));
    if (from != to) {
        command_list moved{"postgresql.conf"};
        for (const std::string kind : {"hba", "ident"}) {
            const std::string file = fmt::format("pg_{}.conf", kind);
            if (conf.has(fmt::format("postgresql.parameters.{}_file", kind))) continue;
            moved.push_back(file);
            set(kind + "_file", to / file);
        }
        command_list copied = moved;
        for (const std::string& name : units.included) copied.push_back(shell_text(name));
        if (!conf.has("postgresql.custom_conf")) moved.emplace_back("postgresql.base.conf");
        commands.before = {"install -d -o postgres -g postgres " + shell_text(to.parent_path()),
                           "install -d -o postgres -g postgres -m 0700 " + shell_text(to),
                           fmt::format("(cd {} && cp -aL --backup {} {})", shell_text(from),
                                       fmt::join(copied, " "), shell_text(to))};
        commands.after = {fmt::format(
            "systemctl is-active {} && (cd {} && mkdir -p patroni.saved && mv {} patroni.saved)",
            shell_text(units.postgres), shell_text(from), fmt::join(moved, " "))};
    }
    // pg_ctlcluster waits for the first socket, and cannot find a relative one.
    if (has_relative_socket(conf)) {
        set("unix_socket_directories",
            "/var/run/postgresql," + conf.text("postgresql.parameters.unix_socket_directories"));
        if (custom_superuser(conf).empty())
            commands.after.emplace_back(fmt::format(
                "sed -i /local_conninfo:/d /etc/repld/repld.yaml && {}", restart_daemon));
    }
    commands.before.insert(commands.before.end(), settings.begin(), settings.end());
    commands.before.push_back("echo auto > " + shell_text(to / "start.conf"));
    return commands;
}

unit_commands commands_for_unit(const host_units& units, const patroni_conf& conf) {
    const bool debian = !units.debian_directory.empty();
    unit_commands commands = debian ? register_with_debian(units, conf) : unit_commands();
    command_list& before = commands.before;
    if (!units.has_sudo) before.emplace_back(debian ? "apt-get install sudo" : "dnf install sudo");
    if (!debian) {
        const std::string drop_ins =
            fmt::format("/etc/systemd/system/{}.service.d", units.postgres);
        before.push_back("mkdir -p " + drop_ins);
        before.push_back(
            fmt::format(R"(printf '[Service]\nEnvironment="PGDATA=%s"\n' {} > {}/pgdata.conf)",
                        shell_text(conf.text("postgresql.data_dir")), drop_ins));
    }
    before.push_back(
        fmt::format("systemctl unmask {} && systemctl daemon-reload", shell_text(units.postgres)));
    // No stop command: systemd would not stop the server that Patroni has started.
    before.push_back(fmt::format(
        "sed -i {} /etc/repld/repld.yaml",
        shell_text(fmt::format(R"(/^postgres:/a\  service: {{start: sudo systemctl start {}}})",
                               units.postgres))));
    before.emplace_back(fmt::format("replctl setup && {}", restart_daemon));
    return commands;
}

// One step for each member, or one for all if their commands are the same.
void add_host_steps(std::vector<move_step>& steps, const patroni_cluster& cluster, move_step step,
                    command_list unit_commands::*part) {
    std::vector<move_step> each;
    for (const patroni_member& m : cluster.members)
        each.push_back({step.title, nearest_name(m.name, true),
                        commands_for_unit(cluster.units, m.conf).*part, step.text});
    step.commands = each.front().commands;
    if (std::ranges::all_of(each, [&](const auto& one) { return one.commands == step.commands; }))
        each = {step};
    for (move_step& one : each)
        if (!one.commands.empty()) steps.push_back(std::move(one));
}

move_step restart_step(const patroni_cluster& cluster, const move_plan& plan) {
    move_step step{"Restart PostgreSQL outside Patroni's unit",
                   "one host",
                   {"replctl cluster restart"},
                   "The standbys restart first; writes pause for a switchover."};
    const auto eligible = std::ranges::count_if(cluster.members, [](const patroni_member& m) {
        const patroni_tags tags = tags_of(m.conf);
        return m.is_primary || (!tags.nosync && tags.replicatefrom.empty());
    });
    const auto setting = [&plan](std::string_view key) {
        return std::ranges::find(plan.settings, key, &chosen_setting::key)->value;
    };
    const int needed = std::stoi(setting("synchronous"));
    if (needed == 0 || eligible - 1 > needed) return step;
    step.commands.front() += " --allow-degraded";
    step.text += setting("strict") == "on"
                     ? " Commits block while a standby restarts."
                     : " Commits lack a synchronous standby while it restarts.";
    return step;
}

}  // namespace

host_units find_host_units(const patroni_conf& conf) {
    std::error_code failed;
    host_units units{patroni_unit(conf)};
    units.patroni_in_etc =
        fs::is_regular_file(fmt::format("/etc/systemd/system/{}.service", units.patroni), failed);
    units.has_sudo = postgres::lies_there("/usr/bin/sudo");
    const fs::path data = conf.text("postgresql.data_dir");
    int major = 0;
    std::ifstream(data / "PG_VERSION") >> major;
    if (!belongs_to_postgres(data) || conf.has("postgresql.config_base_name")) return units;
    const std::string bin = conf.text("postgresql.bin_dir");
    const auto runs_from = [&](const fs::path& programs) {
        return postgres::lies_there(programs / "postgres") &&
               (bin.empty() ||
                fs::equivalent(fs::path(bin) / "postgres", programs / "postgres", failed));
    };
    if (runs_from(fmt::format("/usr/lib/postgresql/{}/bin", major))) {
        find_debian_unit(units, conf, std::to_string(major));
    } else if (fs::equivalent(config_directory(conf), data, failed)) {
        if (runs_from(fmt::format("/usr/pgsql-{}/bin", major)))
            units.postgres = fmt::format("postgresql-{}", major);
        else if (runs_from("/usr/bin"))
            units.postgres = "postgresql";
    }
    return units;
}

std::vector<move_step> make_unit_steps(const patroni_cluster& cluster, const move_plan& plan) {
    const move_step restart = restart_step(cluster, plan);
    if (cluster.units.postgres.empty()) return {restart};
    std::vector<move_step> steps;
    add_host_steps(steps, cluster,
                   {"Prepare the unit " + cluster.units.postgres,
                    "every data host",
                    {},
                    "This step and the following ones can wait for a maintenance window. Until "
                    "then, a package upgrade does not restart PostgreSQL."},
                   &unit_commands::before);
    steps.push_back(restart);
    add_host_steps(steps, cluster,
                   {"Remove the configuration that is no longer used", "every data host"},
                   &unit_commands::after);
    return steps;
}

}  // namespace repld::import
