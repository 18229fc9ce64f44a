#include "import/commit_mode.hpp"

#include <spdlog/fmt/fmt.h>
#include <strings.h>

#include <algorithm>
#include <utility>

#include "postgres/format/standby_names.hpp"

namespace repld::import {
namespace {

bool is_same_standby(const std::string& left, const std::string& right) {
    return ::strcasecmp(left.c_str(), right.c_str()) == 0;
}

bool is_listed(const standby_list& list, const std::string& standby) {
    return std::ranges::any_of(list.names, [&](const std::string& name) {
        return name == "*" || is_same_standby(name, standby);
    });
}

// Between two marks, with those inside doubled.
std::string enclosed(std::string_view text, char mark) {
    std::string out(1, mark);
    for (const char c : text) out.append(c == mark ? 2 : 1, c);
    return out + mark;
}

}  // namespace

standby_list parse_standby_list(std::string_view text) {
    standby_list list{postgres::standbys_awaited(std::string(text))};
    std::string word;
    bool in_quotes = false;
    const auto end_word = [&] {
        if (!word.empty()) list.names.push_back(std::exchange(word, {}));
    };
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (in_quotes && text.substr(i).starts_with("\"\"")) {
            word += text[i++];
        } else if (c == '"') {
            in_quotes = !in_quotes;
        } else if (in_quotes || std::string_view("(), \t\n\r\f\v").find(c) == text.npos) {
            word += c;
        } else {
            end_word();
            if (c != '(' || list.names.empty()) continue;
            list.is_quorum = is_same_standby(list.names.front(), "any");
            list.names.clear();
        }
    }
    end_word();
    return list;
}

void set_commit_mode(move_plan& plan, unsigned synchronous, bool strict,
                     const std::string& reason) {
    const char* const advice =
        "; a failover can lose commits until you run \"replctl cluster settings synchronous 1\"";
    plan.settings.push_back(
        {"synchronous", std::to_string(synchronous), reason + (synchronous == 0 ? advice : "")});
    plan.settings.push_back(
        {"strict", strict ? "on" : "off",
         strict ? "commits wait for a standby without a time limit, as they do now"
         : synchronous == 0
             ? "it applies only to synchronous mode"
             : "the primary continues alone when no standby can confirm, as it does now"});
}

void keep_commit_mode(move_plan& plan, const std::optional<std::string>& text,
                      const std::vector<std::string>& standbys) {
    const standby_list list = parse_standby_list(text.value_or(""));
    const auto listed = std::ranges::count_if(
        standbys, [&list](const std::string& name) { return is_listed(list, name); });
    if (!text) {
        plan.warnings.emplace_back(
            "could not read synchronous_standby_names on the primary, so the plan leaves that "
            "parameter to you; if it is set, repeat the import with a connection to the primary");
        set_commit_mode(plan, 0, false, "the primary's synchronous_standby_names is not known");
    } else if (list.needed == 0) {
        set_commit_mode(plan, 0, false, "the cluster is asynchronous now");
    } else if (std::cmp_less(listed, list.needed)) {
        // repld's rule has only members, so it would drop a receiver such as Barman.
        plan.warnings.push_back(fmt::format(
            "synchronous_standby_names = '{}' needs standbys that are not nodes of this plan, so "
            "it stays in force and yours to maintain",
            *text));
        set_commit_mode(plan, 0, false, "repld leaves synchronous_standby_names to you");
    } else {
        set_commit_mode(plan, list.needed, true,
                        fmt::format("the primary has synchronous_standby_names = '{}'; repld will "
                                    "manage this parameter",
                                    *text));
        for (const std::string& name : standbys)
            if (!is_listed(list, name)) plan.unlisted.push_back(nearest_name(name, true));
    }
    cover_new_names(plan, list, standbys);
}

void cover_new_names(move_plan& plan, standby_list list, const std::vector<std::string>& standbys) {
    const std::size_t before = list.names.size();
    for (const std::string& present : standbys) {
        const std::string name = nearest_name(present, true);
        if (!is_listed(list, present) || is_listed(list, name)) continue;
        // Beside the present name, since the order is the priority.
        const auto same = [&](const std::string& each) { return is_same_standby(each, present); };
        list.names.insert(std::ranges::find_if(list.names, same), name);
    }
    if (list.needed == 0 || list.names.size() == before) return;
    for (std::string& name : list.names) name = enclosed(name, '"');
    plan.list_for_joins = fmt::format("{} {} ({})", list.is_quorum ? "ANY" : "FIRST", list.needed,
                                      fmt::join(list.names, ", "));
}

std::optional<move_step> install_list(const move_plan& plan, std::string where,
                                      const std::string& psql) {
    if (plan.list_for_joins.empty()) return std::nullopt;
    const std::string statement =
        "ALTER SYSTEM SET synchronous_standby_names = " + enclosed(plan.list_for_joins, '\'');
    return move_step{
        "Add the standbys' new names to synchronous_standby_names",
        std::move(where),
        {fmt::format("{} -c {} -c 'SELECT pg_reload_conf()'", psql, shell_text(statement))},
        "A standby streams under its new name once it has joined, and commits would wait for the "
        "old one. If you roll back, restore the previous value."};
}

std::optional<move_step> exclude_unlisted(const move_plan& plan, std::string where) {
    if (plan.unlisted.empty()) return std::nullopt;
    move_step step{
        "Keep the standbys that were not listed asynchronous",
        std::move(where),
        {},
        "Otherwise they could confirm commits in place of the listed ones. They are then "
        "not promoted automatically."};
    for (const std::string& name : plan.unlisted)
        step.commands.push_back(fmt::format("replctl node set {} synchronous=off", name));
    return step;
}

}  // namespace repld::import
