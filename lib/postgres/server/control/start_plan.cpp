#include "postgres/server/control/start_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/assert.hpp"

namespace repld::postgres {
namespace {

// Proven causes come before suspected ones. False: every remedy for this failure has been tried.
bool add_remedy(start_plan& plan, const start_failure& failure, bool as_primary) {
    if (failure.slots_rejected && !plan.drop_slots) return plan.drop_slots = true;
    if (as_primary) return false;
    if (failure.limits_too_low && !plan.raise_limits) return plan.raise_limits = true;
    if (failure.wrong_timeline && !plan.drop_left_timelines) return plan.drop_left_timelines = true;
    if (failure.slots_installed && !plan.drop_slots) return plan.drop_slots = true;
    return false;
}

// R52
void withhold_edits(start_plan& plan) {
    plan.gives_up = plan.gives_up || plan.drop_slots;
    if (plan.drop_slots)
        plan.withheld =
            "wal_level or max_replication_slots is too low for repld's replication slots, and "
            "file_edits is off; restore the earlier value on that node, or run \"replctl cluster "
            "settings file_edits on\" to let repld remove its slots";
    else if (plan.gives_up && plan.drop_left_timelines)
        plan.withheld =
            "the newest history file in pg_wal is not part of this server's history, and "
            "file_edits is off; run \"replctl cluster "
            "settings file_edits on\" to let repld remove the file";
    if (!plan.drop_slots) plan.withheld_kind = error_kind::edit_withheld;
    plan.erase_torn_record = plan.drop_left_timelines = false;
    plan.drop_slots = plan.install_slots = false;
}

}  // namespace

std::optional<error> why_not_start(const directory_facts& d) {
    if (!d.repair_marker.empty())
        return error{
            errc::needs_person,
            "PostgreSQL must not be started: the repair of its data directory has not finished",
            fmt::format("\"{}\" exists, so the data is incomplete.", d.repair_marker),
            "repld resumes it when there is a primary; see \"replctl cluster explain\"."};
    // pg_rewind changes pg_control last: until then PostgreSQL notices nothing.
    if (!d.rewind_marker.empty())
        return error{
            errc::needs_person,
            "PostgreSQL must not be started: a rewind of its data directory was interrupted",
            fmt::format("\"{}\" exists, so the data directory is only partly rewound.",
                        d.rewind_marker),
            "repld will finish the rewind and start PostgreSQL as soon as there is a primary."};
    if (d.version != 0 && d.binary_version != 0 && d.version != d.binary_version)
        return error{errc::configuration,
                     "cannot start PostgreSQL: the binaries are of a different major version",
                     fmt::format(R"("{}" is version {}, but the binaries are version {}.)", d.path,
                                 d.version, d.binary_version),
                     "Correct postgres.bin_directory in repld.yaml. Nothing was changed."};
    if (d.system_identifier != 0 && d.cluster_identifier != 0 &&
        d.system_identifier != d.cluster_identifier)
        return error{errc::refused,
                     "cannot start PostgreSQL: the data directory belongs to another cluster",
                     fmt::format(R"("{}" has system identifier {}, but the cluster's is {}.)",
                                 d.path, d.system_identifier, d.cluster_identifier),
                     "Restore the correct data directory. To keep this one, as after pg_upgrade, "
                     "see \"Start over from one node\" in docs/recover.md. Nothing was changed.",
                     error_kind::foreign_data};
    return std::nullopt;
}

start_plan plan_start(const start_facts& facts, std::span<const start_failure> failures) {
    start_plan plan;
    plan.refusal = why_not_start(facts.directory);
    if (plan.refusal) return plan;
    plan.erase_torn_record = !facts.as_primary && facts.torn_record;
    for (const start_failure& failure : failures) {
        REPLD_ASSERT(!plan.gives_up);
        plan.gives_up = !add_remedy(plan, failure, facts.as_primary);
    }
    plan.install_slots = !facts.as_primary && !plan.drop_slots;
    if (!facts.file_edits) withhold_edits(plan);
    return plan;
}

}  // namespace repld::postgres
