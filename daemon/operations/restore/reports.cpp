#include "operations/restore/reports.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/spans.hpp"
#include "core/units.hpp"
#include "operations/refusal.hpp"
#include "operations/restore/standbys.hpp"
#include "platform/boottime.hpp"

namespace repld {

namespace {

std::string about(std::uint64_t bytes) {
    constexpr std::uint64_t mega = 1024 * 1024;
    constexpr std::uint64_t giga = 1024 * mega;
    const std::uint64_t unit = bytes >= 10 * giga ? giga : mega;
    return format_size(std::max(unit, (bytes + unit / 2) / unit * unit));
}

const char* fate_word(standby_fate fate) {
    switch (fate) {
        case standby_fate::stays: return "stays";
        case standby_fate::cloned: return "cloned";
        case standby_fate::perhaps: return "cloned if it has more";
        case standby_fate::left_to_operator: return "left to a person";
    }
    return "";
}

std::string fate_text(standby_fate fate) {
    switch (fate) {
        case standby_fate::stays: return "has no WAL after the target and is left as it is";
        case standby_fate::cloned:
            return "has WAL after the target and is re-cloned; its current data is kept";
        case standby_fate::perhaps:
            return "is re-cloned if it has WAL after the target; its current data is then kept";
        case standby_fate::left_to_operator:
            return "is not re-cloned automatically because \"rejoin\" is follow; if it has WAL "
                   "after the target, \"replctl cluster show\" will name the command";
    }
    return {};
}

// A backup has no slots, and repld recreates only its own.
std::vector<std::string> slots_of_others(const postgres::observation& seen) {
    std::vector<std::string> names;
    for (const postgres::slot_facts& slot : seen.slots)
        if (!slot.name.starts_with("repld_")) names.push_back(fmt::format("\"{}\"", slot.name));
    return names;
}

std::string bad_pages_warning(const std::string& label) {
    return fmt::format(
        "WARNING: backup \"{}\" has pages with checksum errors, which are restored unchanged; use "
        "--backup to select another backup",
        label);
}

std::vector<std::string> staging_steps(const std::string& node, const restore_target& target,
                                       const restore_plan& plan) {
    if (plan.taken)
        return {fmt::format(
            R"(use the data restored by --inspect on "{}", including all changes made there)",
            node)};
    std::vector<std::string> steps;
    if (!plan.blocking_target.empty())
        steps.push_back(
            fmt::format("data restored to {} already exists on \"{}\"; run \"replctl cluster "
                        "restore --inspect --end\" there first",
                        plan.blocking_target, node));
    const backup& first = plan.backups.front();
    steps.push_back(fmt::format(R"(restore backup "{}" of {}{} to "{}", where {} is free)",
                                first.label, utc_text(first.ended_us),
                                first.bytes != 0 ? fmt::format(", {},", about(first.bytes)) : "",
                                plan.place.root.string(), about(plan.free_bytes)));
    if (first.bad_pages) steps.push_back(bad_pages_warning(first.label));
    if (plan.backups.size() > 1)
        steps.emplace_back("fall back to the previous backup if this one cannot reach the target");
    if (target.is == restore_target::kind::name)
        steps.push_back(fmt::format(
            "WARNING: whether restore point \"{}\" exists is only known after replaying the WAL",
            target.name));
    if (plan.timeline != 0)
        steps.push_back(fmt::format("recovery follows timeline {}", plan.timeline));
    steps.push_back(plan.replayed_bytes
                        ? fmt::format("replay about {} of WAL", about(*plan.replayed_bytes))
                        : "replay an unknown amount of WAL");
    if (plan.wal_room_bytes)
        steps.back() += fmt::format(", using up to {} of disk space", about(*plan.wal_room_bytes));
    if (first.seconds > 0)
        steps.push_back(
            fmt::format("the backup took {}; expect the restore to take as long, plus WAL replay",
                        describe_duration(std::chrono::seconds(first.seconds))));
    return steps;
}

// The part of a dry run that all kinds of restore share.
api::restore_response describe_staging(const host_service& host, const restore_target& target,
                                       const restore_plan& plan) {
    const backup& first = plan.backups.front();
    api::restore_estimate estimate{{},
                                   first.bytes,
                                   plan.free_bytes,
                                   plan.replayed_bytes,
                                   plan.wal_room_bytes,
                                   plan.later_bytes};
    if (plan.timeline != 0) estimate.target_timeline = plan.timeline;
    return {.node = host.config.node.name,
            .steps = staging_steps(host.config.node.name, target, plan),
            .dry_run = true,
            .target = describe(target),
            .backup = first.label,
            .directory = plan.place.root.string(),
            .estimate = estimate};
}

void add_reached(api::restore_response& response, const restore_journal& journal) {
    if (journal.bad_pages) response.steps.push_back(bad_pages_warning(journal.backup));
    if (!journal.incomplete.empty())
        response.steps.push_back("WARNING: the data is incomplete: " + journal.incomplete);
    else if (journal.archive_grew)
        response.steps.emplace_back(
            "WARNING: the archive has one more WAL segment than recovery got; a server is still "
            "writing to it, or restore_command failed for a moment");
    if (journal.reached_timeline == 0) return;
    response.reached_timeline = journal.reached_timeline;
    response.last_commit = journal.last_commit;
    response.steps.push_back(
        journal.last_commit.empty()
            ? fmt::format("recovery stopped on timeline {}; no transaction ended between the "
                          "backup and the target",
                          journal.reached_timeline)
            : fmt::format(
                  "recovery stopped on timeline {}; the last replayed transaction ended at {}",
                  journal.reached_timeline, journal.last_commit));
}

std::string old_data_step(const std::vector<std::string>& directories) {
    return fmt::format("the previous data is in \"{}\"; remove it when it is no longer needed",
                       fmt::join(directories, "\" and \""));
}

void add_strict_step(api::restore_response& response, const cluster_state& state) {
    if (state.settings.synchronous == 0 || !state.settings.strict) return;
    response.steps.emplace_back(
        "strict mode blocks all commits until a standby streams again, which may take a whole "
        "clone; to commit without one, run \"replctl cluster settings strict off\"");
}

}  // namespace

api::restore_response describe_inspect_plan(const host_service& host, const restore_target& target,
                                            const restore_plan& plan) {
    api::restore_response response = describe_staging(host, target, plan);
    response.steps.emplace_back("start a separate read-only server; the cluster is not changed");
    response.text = fmt::format("would restore {} to a separate server", describe(target));
    return response;
}

api::restore_response describe_in_place_plan(const node_services& node,
                                             const restore_target& target,
                                             const restore_plan& plan) {
    api::restore_response response = describe_staging(node.host, target, plan);
    std::vector<std::string>& steps = response.steps;
    steps.emplace_back(
        "keep the cluster running until then; stop the primary and start it on the restored data");
    steps.emplace_back("discard all writes after the target");
    if (target.is == restore_target::kind::time) {
        const duration since =
            platform::realtime_since_epoch() - std::chrono::microseconds(target.time_us);
        steps.back() += ": " + describe_duration(since);
        response.gone_seconds = since / std::chrono::seconds(1);
    }
    if (plan.later_bytes)
        steps.back() += fmt::format(", about {} of WAL", about(*plan.later_bytes));
    if (const auto slots = slots_of_others(node.server->last()); !slots.empty())
        steps.push_back(fmt::format("lose the replication slots of subscribers and other tools: {}",
                                    fmt::join(slots, ", ")));
    steps.emplace_back("move the current data aside and keep it until you remove it");
    response.standbys.emplace();
    const cluster_state& state = *node.cluster.state();
    for (const member& m : state.members) {
        if (m.role != node_role::data || m.id == node.cluster.id()) continue;
        const standby_fate fate = fate_of(state.settings.rejoin, target, node.peers.status(m.id));
        steps.push_back(fmt::format("standby \"{}\" {}", m.name, fate_text(fate)));
        response.standbys->push_back({m.name, fate_word(fate)});
    }
    add_strict_step(response, state);
    response.text = fmt::format("would restore the cluster to {}", describe(target));
    return response;
}

api::restore_response describe_new_cluster_plan(const host_service& host,
                                                const restore_target& target,
                                                const restore_plan& plan,
                                                const std::string& cluster) {
    api::restore_response response = describe_staging(host, target, plan);
    response.steps.push_back(
        fmt::format("move any existing data in \"{}\" aside and keep it until you remove it",
                    host.config.postgres->data_directory.string()));
    response.steps.push_back(
        fmt::format("make the restored server the first node of cluster \"{}\"; the original "
                    "cluster is not changed",
                    cluster));
    response.cluster = cluster;
    response.text =
        fmt::format("would create cluster \"{}\" restored to {}", cluster, describe(target));
    return response;
}

api::restore_response describe_staged(const restore_context& context,
                                      const restore_journal& journal,
                                      const result<staging_status>& seen) {
    const staging_server s = context.stager.server_of(journal);
    const std::string target = describe(journal.target);
    api::restore_response response{.node = context.host.config.node.name,
                                   .target = target,
                                   .backup = journal.backup,
                                   .directory = journal.place.string(),
                                   .by = journal.by,
                                   .conninfo = s.conninfo(),
                                   .running = seen.has_value(),
                                   .ready = seen && seen->ready};
    std::vector<std::string>& steps = response.steps;
    if (seen) {
        response.reached_lsn = to_string(seen->reached);
        response.last_commit = seen->last_commit;
        add_reached(response, journal);
        const std::string options =
            fmt::format("-h {} -p {} -U {}", s.socket_directory.string(), s.port, s.user);
        steps.push_back(fmt::format("to connect: psql {} DATABASE", options));
        // Without the transaction, a table that still exists would have its sequences set back.
        steps.push_back(
            fmt::format("to copy a dropped table: pg_dump {} -Fc -t TABLE DATABASE | pg_restore "
                        "--single-transaction -h PRIMARY -d DATABASE",
                        options));
        steps.emplace_back(R"(to copy deleted rows: see "Undo a DELETE" in docs/restore.md)");
        response.text =
            fmt::format("a separate read-only server is running, restored to {}", target);
    } else {
        steps.push_back(one_line(seen.error()));
        response.text =
            fmt::format("data restored to {} is in \"{}\", but its server is not running", target,
                        journal.place.string());
    }
    steps.emplace_back("to stop it and remove its files: replctl cluster restore --inspect --end");
    return response;
}

api::restore_response describe_restored(const node_services& node, const restore_journal& journal) {
    const cluster_state& state = *node.cluster.state();
    std::vector<std::string> old_data{journal.old_data.string()};
    for (const linked_dir& f : journal.linked)
        if (!f.old.empty()) old_data.push_back(f.old.string());
    const char* const standbys =
        state.settings.rejoin == rejoin_policy::follow
            ? "\"rejoin\" is follow, so each standby with WAL after the target needs a standby "
              "clone; \"replctl cluster show\" names the commands"
            : "standbys with WAL after the target are re-cloned one at a "
              "time; see \"replctl cluster show\"";
    api::restore_response response{
        .node = node.host.config.node.name,
        .text = fmt::format("restored the cluster to {}", describe(journal.target)),
        .steps = {standbys, old_data_step(old_data), "take a new base backup now"},
        .dry_run = false,
        .target = describe(journal.target),
        .timeline = state.last_timeline(),
        .old_data = old_data.front()};
    add_strict_step(response, state);
    add_reached(response, journal);
    return response;
}

api::restore_response describe_created(const host_service& host, const created_cluster& created) {
    api::restore_response response{
        .node = host.config.node.name,
        .text = fmt::format("created cluster \"{}\" from the restored data", created.name),
        .steps = created.remarks,
        .dry_run = false,
        .cluster = created.name,
        .old_data = created.old_data};
    if (!created.old_data.empty()) response.steps.push_back(old_data_step({created.old_data}));
    add_reached(response, created.journal);
    response.steps.emplace_back(
        "postgres.backup in repld.yaml still refers to the original cluster's backups; change it "
        "and take a base backup");
    response.steps.emplace_back("to add a host, run \"replctl cluster token\" here");
    return response;
}

}  // namespace repld
