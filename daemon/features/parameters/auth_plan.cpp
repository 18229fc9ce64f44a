#include "features/parameters/auth_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "features/parameters/accepted.hpp"
#include "features/parameters/auth_text.hpp"
#include "features/parameters/comparison.hpp"
#include "features/parameters/file_copy.hpp"
#include "logging/redact.hpp"

namespace repld {

namespace {

using change_list = std::vector<api::sync_change>;
using sync_action = api::sync_change::action;

// By text, because PostgreSQL's views leave out some options, and lines that cannot match now.
std::vector<std::string> rules_of(const file_texts& files, const std::filesystem::path& file) {
    std::vector<std::string> rules = active_lines(files.at(file));
    for (const auto& [path, text] : files)
        if (path != file) std::ranges::move(active_lines(text), std::back_inserter(rules));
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

class auth_planner {
public:
    auth_planner(const sync_side& source, const sync_side& own, const config_paths& paths,
                 const std::string& remote_role,
                 const std::optional<std::vector<hba_client>>& logins)
        : source_(source),
          own_(own),
          paths_(paths),
          role_(remote_role),
          logins_(logins),
          differences_(
              compare_configurations(source.configuration, own.configuration, {remote_role})) {}

    sync_plan run() && {
        plan_file({"pg_hba.conf", true, source_.files.hba, own_.files.hba, paths_.hba});
        plan_file({"pg_ident.conf", false, source_.files.ident, own_.files.ident, paths_.ident});
        return std::move(plan_);
    }

private:
    struct auth_file {
        const char* kind;
        bool is_hba;
        const api::file_tree& source;
        const api::file_tree& own;
        const std::filesystem::path& path;
    };

    [[nodiscard]] bool accepts(const auth_file& file, const std::string& name) const {
        return is_accepted(source_.configuration, own_.configuration, file.kind, name);
    }

    // The logins that the source's rules alone might not admit.
    [[nodiscard]] std::vector<hba_client> dependent_logins(const file_texts& sources) const {
        std::vector<hba_client> logins = *logins_;
        const auto rules = rules_after(own_, sources, paths_);
        std::erase_if(logins, [&](const hba_client& login) {
            return predict_login(rules, login).is == login_outcome::admitted;
        });
        return logins;
    }

    [[nodiscard]] file_texts merge(const auth_file& file, const file_texts& sources) const {
        auth_exceptions exceptions;
        exceptions.is_accepted = [&](const std::string& line) {
            const auth_fields fields = fields_of_line(line);
            if (!file.is_hba) return fields.size() == 3 && accepts(file, ident_line_from(fields));
            const api::hba_rule rule = hba_rule_from(fields);
            return !rule.type.empty() && accepts(file, hba_rule_name(rule));
        };
        if (logins_ && file.is_hba)
            exceptions.is_needed = [logins = dependent_logins(sources)](const std::string& line) {
                const std::vector<api::hba_rule> rule{hba_rule_from(fields_of_line(line))};
                return std::ranges::any_of(logins, [&](const hba_client& login) {
                    return predict_login(rule, login).is != login_outcome::locked_out;
                });
            };
        return copy_auth_files(file.source, file.own, file.path, role_, exceptions);
    }

    // What the text of a node's files differs in from the source's: names and outcomes.
    [[nodiscard]] std::map<std::string, std::string> effects_of(const auth_file& file,
                                                                const file_texts& sources,
                                                                const file_texts& texts) const {
        const auto as_configuration = [&](api::node_configuration node, const file_texts& files) {
            node.hba.clear();
            node.ident.clear();
            for (const auth_fields& line : expand_auth_file(files, file.path)) {
                if (!file.is_hba)
                    node.ident.insert(ident_line_from(line));
                else if (api::hba_rule rule = hba_rule_from(line); !rule.type.empty())
                    node.hba.push_back(std::move(rule));
            }
            return node;
        };
        std::map<std::string, std::string> effects;
        for (const api::difference& d :
             compare_configurations(as_configuration(source_.configuration, sources),
                                    as_configuration(own_.configuration, texts), {role_}))
            if (d.kind == file.kind) effects[d.name] = d.node_value;
        return effects;
    }

    // An accepted difference may stem from a line with another name, or from the order of lines.
    // Returns the name of one that `merged` would not preserve.
    [[nodiscard]] std::optional<std::string> lost_difference(const auth_file& file,
                                                             const file_texts& sources,
                                                             file_texts merged) const {
        const auto counts = [&](const auto& d) { return d.kind == file.kind && d.accepted; };
        if (std::ranges::none_of(differences_, counts)) return std::nullopt;
        const file_texts present = texts_of_tree(file.own, file.path);
        merged.insert(present.begin(), present.end());
        const auto before = effects_of(file, sources, present);
        const auto after = effects_of(file, sources, merged);
        for (const api::difference& d : differences_)
            if (counts(d) && (!before.contains(d.name) || !after.contains(d.name) ||
                              before.at(d.name) != after.at(d.name)))
                return d.name;
        return std::nullopt;
    }

    void plan_file(const auth_file& file) {
        const api::file_tree nothing{file.own.directory};
        const file_texts sources = copy_auth_files(file.source, nothing, file.path, role_);
        const auto source_rules = rules_of(sources, file.path);
        const auto own_rules = rules_of(texts_of_tree(file.own, file.path), file.path);
        if (source_rules == own_rules) return;
        const std::string left_alone =
            fmt::format("keeps its own {}, whose differences are accepted", file.kind);
        if (accepts(file, "")) return plan_.kept.push_back(left_alone);
        file_texts merged = merge(file, sources);
        const auto merged_rules = rules_of(merged, file.path);
        if (const auto lost = lost_difference(file, sources, merged)) {
            const auto is_open = [&](const auto& d) { return d.kind == file.kind && !d.accepted; };
            if (std::ranges::none_of(differences_, is_open))
                return plan_.kept.push_back(left_alone);
            return plan_.changes.push_back(
                {.kind = file.kind,
                 .name = file.kind,
                 .what = sync_action::skip,
                 .problem = fmt::format(R"(its accepted difference "{}" would be lost)", *lost),
                 .hint =
                     R"(Edit the file on that node; "replctl cluster diff" shows what it lacks.)"});
        }
        for (const api::sync_change& c : compare_lines(file.kind, source_rules, merged_rules))
            if (c.what != sync_action::change)
                plan_.kept.push_back(fmt::format(
                    R"({} "{}" in {})", c.what == sync_action::add ? "stays without" : "keeps",
                    c.name, file.kind));
        const change_list changes = compare_lines(file.kind, merged_rules, own_rules);
        if (changes.empty()) return;
        plan_.changes.insert(plan_.changes.end(), changes.begin(), changes.end());
        plan_.files.merge(merged);
    }

    const sync_side& source_;
    const sync_side& own_;
    const config_paths& paths_;
    const std::string& role_;
    const std::optional<std::vector<hba_client>>& logins_;
    const std::vector<api::difference> differences_;
    sync_plan plan_;
};

}  // namespace

sync_plan plan_auth_files(const sync_side& source, const sync_side& own, const config_paths& paths,
                          const std::string& remote_role,
                          const std::optional<std::vector<hba_client>>& logins) {
    return auth_planner(source, own, paths, remote_role, logins).run();
}

std::vector<api::hba_rule> rules_after(const sync_side& own, file_texts files,
                                       const config_paths& paths) {
    files.merge(texts_of_tree(own.files.hba, paths.hba));
    std::vector<api::hba_rule> rules = hba_rules_from(files, paths.hba);
    const auto enables_tls = [](const api::parameter_state& p) {
        return p.name == "ssl" && p.value == "on";
    };
    if (std::ranges::none_of(own.configuration.parameters, enables_tls))
        std::erase_if(rules, [](const api::hba_rule& rule) { return rule.type == "hostssl"; });
    return rules;
}

// An include_dir may have files that only this node has.
void mark_remaining_rules(std::vector<api::sync_change>& done, const sync_plan& left) {
    std::set<std::string> names;
    for (const api::sync_change& change : left.changes)
        if (change.what == sync_action::remove) names.insert(change.name);
    for (api::sync_change& change : done)
        if (names.contains(change.name))
            change.problem = "it is in an included file that the source does not have";
}

}  // namespace repld
