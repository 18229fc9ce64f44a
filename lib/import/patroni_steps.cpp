// The way from Patroni to repld, command by command. The primary goes first: its Patroni would end
// synchronous replication when the others disappear from the store.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <numeric>

#include "import/commit_mode.hpp"
#include "import/patroni_plan.hpp"
#include "import/patroni_units.hpp"

namespace repld::import {
namespace {

// needrestart starts even a disabled unit. Only after the stop: a masked unit has no KillMode.
std::string mask_patroni(const host_units& units) {
    const std::string file =
        shell_text(fmt::format("/etc/systemd/system/{}.service", units.patroni));
    return fmt::format("{}systemctl mask {}",
                       units.patroni_in_etc ? fmt::format("mv {0} {0}.saved && ", file) : "",
                       shell_text(units.patroni));
}

// psql's defaults do not find a server with another port, socket or superuser.
std::string reload_command(const patroni_member& m) {
    return fmt::format(
        "kill -HUP $(head -n 1 {})",
        shell_text(std::filesystem::path(m.conf.text("postgresql.data_dir")) / "postmaster.pid"));
}

std::vector<move_step> allow_role(const patroni_cluster& cluster, const move_plan& plan) {
    move_step step = open_hba(plan);
    step.commands.back() = reload_command(cluster.members.front());
    const std::string superuser = custom_superuser(cluster.members.front().conf);
    if (!cluster.local_login && superuser.empty())
        step.commands.insert(step.commands.begin(), "# local all postgres peer");
    else if (!cluster.local_login)
        step.text += fmt::format(
            R"( Put the password of "{}" into ~postgres/.pgpass: repld logs in by the socket.)",
            superuser);
    if (std::ranges::all_of(cluster.members, [&](const auto& m) {
            return reload_command(m) == step.commands.back();
        }))
        return {step};
    std::vector<move_step> steps;
    for (const patroni_member& m : cluster.members) {
        step.where = nearest_name(m.name, true);
        step.commands.back() = reload_command(m);
        steps.push_back(step);
    }
    return steps;
}

move_step take_primary(const patroni_cluster& cluster, const move_plan& plan, std::string where) {
    const patroni_member& own = cluster.members.front();
    const std::string create =
        "replctl cluster create --name " + shell_text(own.conf.text("scope")) + set_options(plan);
    std::string text =
        "Continue only if the dry run succeeds. Run the third command as one line: health checks "
        "go unanswered between its two halves. If it fails, stop repld and start Patroni at once. "
        "There is no failover from the pause until the last node has joined.";
    if (cluster.dynamic.is_on("synchronous_mode"))
        text += " Commits keep waiting for Patroni's synchronous standby.";
    return {"Replace Patroni on the primary",
            std::move(where),
            {create + " --dry-run",
             fmt::format("systemctl disable {}", shell_text(cluster.units.patroni)),
             fmt::format("systemctl stop {} && {} --set failover=manual",
                         shell_text(cluster.units.patroni), create),
             mask_patroni(cluster.units)},
            text};
}

move_step apply_settings(const patroni_cluster& cluster, std::string where) {
    move_step step{"Apply the tags, and enable failover", std::move(where), {}, {}};
    for (const patroni_member& m : cluster.members)
        for (const auto& [excluded, attribute] :
             {std::pair{tags_of(m.conf).nosync, "synchronous"},
              std::pair{tags_of(m.conf).noloadbalance, "reads"}})
            if (excluded)
                step.commands.push_back(fmt::format("replctl node set {} {}=off",
                                                    nearest_name(m.name, true), attribute));
    step.commands.emplace_back("replctl cluster settings failover automatic");
    return step;
}

}  // namespace

std::vector<move_step> make_patroni_steps(const patroni_cluster& cluster, const move_plan& plan) {
    const patroni_member& own = cluster.members.front();
    const auto primary = std::find_if(plan.files.begin(), plan.files.end(), [](const auto& file) {
        return file.role == repmgr_role::primary;
    });
    const bool known = primary != plan.files.end();
    const std::string on_primary = known ? primary->node : "the primary";
    const auto patronictl = [&own](const char* command) {
        return fmt::format("patronictl -c {} {} {}", shell_text(own.conf.path().string()), command,
                           shell_text(own.conf.text("scope")));
    };
    std::vector<move_step> steps = place_files(plan, plan.files.front().node, "patroni");
    steps.push_back(
        {"Pause Patroni",
         "one host",
         {patronictl("list"), patronictl("pause --wait")},
         "Check that this plan has every member of the list; for a cascading or stopped one, pass "
         "its file. Without the pause, stopping Patroni stops PostgreSQL. Its unit must also have "
         "KillMode=process, as those of Debian and PGDG do."});
    for (move_step& step : allow_role(cluster, plan)) steps.push_back(std::move(step));
    steps.push_back(
        {"Start repld",
         "every data host",
         {"systemctl enable --now repld"},
         "It leaves PostgreSQL alone for now, and takes the REST port once that is free."});
    const auto leader = std::ranges::find(cluster.members, true, &patroni_member::is_primary);
    const std::string psql =
        "psql -d " + shell_text(local_conninfo_of(known ? leader->conf : own.conf));
    if (auto step = install_list(plan, on_primary, psql)) steps.push_back(std::move(*step));
    steps.push_back(take_primary(cluster, plan, on_primary));
    const std::string address =
        fmt::format("{}:{}", known ? bracketed(primary->host) : "PRIMARY", peer_port);
    std::vector<move_step> cascades;
    // The first standby that joins is synchronous until the tags are applied.
    std::vector<std::size_t> order(plan.files.size());
    std::iota(order.begin(), order.end(), 0);
    std::stable_partition(order.begin(), order.end(),
                          [&](std::size_t i) { return !tags_of(cluster.members[i].conf).nosync; });
    for (const std::size_t i : order) {
        const patroni_member& m = cluster.members[i];
        if (m.is_primary) continue;
        const std::string& node = plan.files[i].node;
        steps.push_back({fmt::format(R"(Replace Patroni on "{}")", node),
                         fmt::format("{}, then {}", on_primary, node),
                         {"replctl cluster token",
                          "systemctl disable --now " + shell_text(cluster.units.patroni),
                          fmt::format("replctl node join {} --token-file - <<< TOKEN", address),
                          mask_patroni(cluster.units)},
                         "Nothing is cloned; a reload reconnects the WAL receiver."});
        if (const std::string from = tags_of(m.conf).replicatefrom;
            std::ranges::count(cluster.members, from, &patroni_member::name) > 0 && from != m.name)
            cascades.push_back({fmt::format(R"(Make "{}" stream from "{}" again)", node, from),
                                node,
                                {"replctl standby follow --upstream " + nearest_name(from, true)},
                                {}});
    }
    if (cluster.members.size() == 2)
        steps.push_back({"Add a witness",
                         on_primary + ", then the witness",
                         {"replctl cluster token", "replctl setup --witness",
                          fmt::format("replctl witness join {} --token-file - <<< TOKEN", address)},
                         "Use a third host with the package repld-witness, such as one of the DCS. "
                         "Without it two nodes cannot fail over."});
    if (auto step = exclude_unlisted(plan, on_primary)) steps.push_back(*step);
    steps.push_back(apply_settings(cluster, on_primary));
    steps.insert(steps.end(), cascades.begin(), cascades.end());
    steps.push_back({"Remove Patroni's slots and other leftovers",
                     on_primary,
                     {"replctl import patroni --finish"},
                     "To go back instead, see docs/patroni.md."});
    for (move_step& step : make_unit_steps(cluster, plan)) steps.push_back(std::move(step));
    steps.push_back({"Verify the cluster", "one host", {"replctl doctor"}, {}});
    return steps;
}

}  // namespace repld::import
