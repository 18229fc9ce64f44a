#include "features/parameters/sync_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "features/parameters/comparison.hpp"
#include "features/parameters/file_copy.hpp"
#include "features/parameters/parameter_policy.hpp"
#include "logging/redact.hpp"

namespace repld {

namespace {

using change_list = std::vector<api::sync_change>;
using sync_action = api::sync_change::action;

// By text, because PostgreSQL's views leave out some options, and lines that cannot match now.
std::vector<std::string> rules_of(const std::string& main_file, const auto& included) {
    std::vector<std::string> rules = active_lines(main_file);
    for (const auto& [name, text] : included)
        std::ranges::move(active_lines(text), std::back_inserter(rules));
    return rules;
}

change_list compare_lines(const char* kind, const std::vector<std::string>& source,
                          const std::vector<std::string>& own) {
    change_list changes;
    const auto add_missing = [&](const auto& lines, const auto& others, sync_action what) {
        std::set<std::string> known(others.begin(), others.end());
        for (const std::string& line : lines)
            if (known.insert(line).second) changes.push_back({kind, logging::redact(line), what});
    };
    add_missing(own, source, sync_action::remove);
    add_missing(source, own, sync_action::add);
    if (changes.empty() && source != own) changes.push_back({kind, "the order of the rules"});
    return changes;
}

// A file is taken whole, which would undo an accepted difference in it.
void plan_file(sync_plan& plan, const char* kind, const api::file_tree& own, file_texts copies,
               const std::filesystem::path& file, const std::vector<api::difference>& differences) {
    file_texts included = copies;
    included.erase(file);
    const change_list changes =
        compare_lines(kind, rules_of(copies.at(file), included), rules_of(own.text, own.included));
    if (changes.empty()) return;
    const auto any = [&](bool accepted) {
        return std::ranges::any_of(
            differences, [&](const auto& d) { return d.kind == kind && d.accepted == accepted; });
    };
    if (!any(true)) {
        plan.changes.insert(plan.changes.end(), changes.begin(), changes.end());
        plan.files.merge(copies);
    } else if (any(false)) {
        plan.changes.push_back(
            {.kind = kind,
             .name = kind,
             .what = sync_action::skip,
             .problem = "it has accepted differences",
             .hint = R"(Edit the file; "replctl cluster diff" shows what it lacks.)"});
    }
}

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
    sync_plan plan;
    for (const api::difference& d : differences) {
        // ALTER SYSTEM cannot set allow_alter_system.
        if (d.kind != "parameter" || d.accepted || differs_by_node(d.name) ||
            d.name == "allow_alter_system")
            continue;
        plan.changes.push_back(
            {d.kind, d.name, sync_action::change, value_on(own, source, d.name),
             relocate_paths(value_on(source, own, d.name), source.files.data_directory,
                            own.files.data_directory)});
    }
    std::ranges::sort(plan.changes, {}, &api::sync_change::name);
    plan_file(plan, "pg_hba.conf", own.files.hba,
              copy_auth_files(source.files.hba, own.files.hba, paths.hba, remote_role), paths.hba,
              differences);
    plan_file(plan, "pg_ident.conf", own.files.ident,
              copy_auth_files(source.files.ident, own.files.ident, paths.ident, remote_role),
              paths.ident, differences);
    return plan;
}

}  // namespace repld
