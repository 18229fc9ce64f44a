#include "features/parameters/sync_plan.hpp"

#include <algorithm>

#include "features/parameters/comparison.hpp"
#include "features/parameters/file_copy.hpp"
#include "features/parameters/parameter_policy.hpp"

namespace repld {

namespace {

std::string value_on(const sync_side& node, const sync_side& other, const std::string& name) {
    for (const api::parameter_state& parameter : node.configuration.parameters)
        if (parameter.name == name) return parameter.value;
    // PostgreSQL raises this one at startup, from a built-in default that few queries could run
    // with.
    if (name == "max_stack_depth") return "2MB";
    for (const api::parameter_state& parameter : other.configuration.parameters)
        if (parameter.name == name) return parameter.default_value;
    return {};
}

}  // namespace

sync_plan plan_sync(const sync_side& source, const sync_side& own, const config_paths& paths,
                    const std::string& remote_role) {
    const auto differences = compare_configurations(
        after_restart(source.configuration), after_restart(own.configuration), {remote_role});
    std::vector<api::sync_change> parameters;
    for (const api::difference& d : differences) {
        // ALTER SYSTEM cannot set allow_alter_system.
        if (d.kind != "parameter" || d.accepted || differs_by_node(d.name) ||
            d.name == "allow_alter_system")
            continue;
        parameters.push_back(
            {d.kind, d.name, api::sync_change::action::change, value_on(own, source, d.name),
             relocate_paths(value_on(source, own, d.name), source.files.data_directory,
                            own.files.data_directory)});
    }
    std::ranges::sort(parameters, {}, &api::sync_change::name);
    sync_plan plan = plan_auth_files(source, own, paths, remote_role, std::nullopt);
    plan.changes.insert(plan.changes.begin(), parameters.begin(), parameters.end());
    return plan;
}

}  // namespace repld
