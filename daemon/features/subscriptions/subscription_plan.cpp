#include "features/subscriptions/subscription_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/settings.hpp"
#include "core/strings.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

namespace {

// PostgreSQL stores the value as it was typed.
bool commits_unflushed(const subscription& s) {
    return s.synchronous_commit == "0" || parse_bool(s.synchronous_commit) == false;
}

bool is_declined(const subscriber_database& database, const std::string& name) {
    for (const auto& part : split_at(database.declined, ',')) {
        const std::string entry(trimmed(part));
        if (entry.ends_with('*') ? name.starts_with(entry.substr(0, entry.size() - 1))
                                 : entry == name)
            return true;
    }
    return false;
}

// An operator who has set another value since has taken it over.
bool was_raised(const subscriber_database& database, const subscription& s) {
    return s.synchronous_commit == "on" &&
           std::ranges::any_of(database.raised, [&](const auto& entry) {
               const bool has_moved =
                   std::ranges::count(database.subscriptions, entry.first, &subscription::oid) == 0;
               return entry.first == s.oid || (has_moved && entry.second == s.name);
           });
}

}  // namespace

subscription_plan plan_subscriptions(const subscriber_database& database, bool synchronous) {
    subscription_plan plan;
    for (const subscription& s : database.subscriptions) {
        const bool has_to_wait = synchronous && !is_declined(database, s.name);
        const bool raises = has_to_wait && commits_unflushed(s);
        if (raises) plan.raise.push_back(s.name);
        if (!raises && !was_raised(database, s)) continue;
        if (has_to_wait)
            plan.raised[s.oid] = s.name;
        else
            plan.restore.push_back(s.name);
    }
    return plan;
}

std::vector<diagnostic> judge_subscriptions(const subscriber_database& database) {
    std::vector<diagnostic> found;
    for (const subscription& s : database.subscriptions) {
        if (!s.enabled || !(commits_unflushed(s) || to_lower(s.synchronous_commit) == "local"))
            continue;
        diagnostic& problem = found.emplace_back();
        problem.check = cause_id::durability;
        problem.text = fmt::format(
            "subscription {} in database \"{}\" does not wait for synchronous standbys: a failover "
            "can lose rows that the publisher will not send again",
            s.name, database.name);
        if (is_declined(database, s.name))
            problem.severity = severity_level::notice;
        else
            problem.hint = fmt::format(
                "In database \"{}\" run: ALTER SUBSCRIPTION {} SET (synchronous_commit = on)",
                database.name, postgres::quote_identifier(s.name));
    }
    return found;
}

std::string decline_statement(const subscriber_database& database, const std::string& name) {
    const std::string names = database.declined.empty() ? name : database.declined + ", " + name;
    return fmt::format("ALTER DATABASE {} SET {} = {}", postgres::quote_identifier(database.name),
                       declined_setting, postgres::quote_literal(names));
}

}  // namespace repld
