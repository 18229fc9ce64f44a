// What to do about the synchronous_commit of one database's subscriptions. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "api/diagnostic.hpp"

namespace repld {

// Settings of a database. repld writes the first, and the operator the second.
inline constexpr const char* raised_setting = "repld.raised_subscriptions";
inline constexpr const char* declined_setting = "repld.asynchronous_subscriptions";

struct subscription {
    std::uint32_t oid = 0;
    std::string name{};
    std::string synchronous_commit{};
    bool enabled = false;
};

// Names by OID. A rename changes the one, and a major upgrade the other.
using raised_record = std::map<std::uint32_t, std::string>;

struct subscriber_database {
    std::string name{};
    std::vector<subscription> subscriptions{};
    raised_record raised{};
    std::string declined{};  // names, separated by commas; a trailing * matches any ending
};

struct subscription_plan {
    std::vector<std::string> raise{};
    std::vector<std::string> restore{};
    raised_record raised{};  // afterwards
};

[[nodiscard]] subscription_plan plan_subscriptions(const subscriber_database& database,
                                                   bool synchronous);

// The enabled subscriptions that do not wait for standbys, in synchronous mode.
[[nodiscard]] std::vector<diagnostic> judge_subscriptions(const subscriber_database& database);

// The statement that declines the raise for that subscription, too.
[[nodiscard]] std::string decline_statement(const subscriber_database& database,
                                            const std::string& name);

}  // namespace repld
