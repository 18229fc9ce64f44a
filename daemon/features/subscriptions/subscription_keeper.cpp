#include "features/subscriptions/subscription_keeper.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include "core/spans.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "server/inspect/json_access.hpp"

namespace repld {

namespace {

constexpr duration worker_poll_interval = std::chrono::seconds(2);
// Observations of the server share the connection of that poll.
constexpr duration worker_poll_limit = std::chrono::seconds(1);
constexpr duration subscription_catalog_limit = std::chrono::seconds(1);
constexpr duration subscription_change_limit = std::chrono::seconds(5);

// Reads functions and no table, because a table may be locked.
constexpr const char* apply_workers_sql = R"(
SELECT coalesce(json_agg(json_build_object('oid', s.subid::bigint, 'wait', a.wait_event,
  'transit', (1000 * extract(epoch FROM s.last_msg_receipt_time - s.last_msg_send_time))::bigint,
  'age', (1000 * extract(epoch FROM clock_timestamp() - s.last_msg_send_time))::bigint)), '[]')
FROM pg_stat_get_subscription(NULL) s, pg_stat_get_activity(s.pid) a
WHERE s.relid IS NULL AND s.last_msg_send_time IS NOT NULL)";

// A database without subscriptions may still have a record.
constexpr const char* subscribers_sql = R"(
WITH settings AS (SELECT setdatabase, lower(split_part(c, '=', 1)) AS name,
    substr(c, strpos(c, '=') + 1) AS value
  FROM pg_db_role_setting, unnest(setconfig) c WHERE setrole = 0)
SELECT d.datname, s.oid, s.subname, s.subsynccommit, s.subenabled, r.value AS raised,
  x.value AS declined
FROM pg_database d LEFT JOIN pg_subscription s ON s.subdbid = d.oid
  LEFT JOIN settings r ON r.setdatabase = d.oid AND r.name = '{}'
  LEFT JOIN settings x ON x.setdatabase = d.oid AND x.name = '{}'
WHERE s.oid IS NOT NULL OR r.value IS NOT NULL ORDER BY d.datname, s.subname)";

// repld's session overrides the parameter. reset_val is what it began with, which a setting of its
// role or database can hide, so the files count too. pglogical applies with "off" or "local",
// whatever the settings say.
constexpr const char* weak_commits_sql = R"(
SELECT coalesce(string_agg(whom, ', ' ORDER BY whom), '') AS weak FROM (
  SELECT 'the server' AS whom FROM pg_settings
    WHERE name = 'synchronous_commit' AND (reset_val NOT IN ('on', 'remote_apply') OR
      (SELECT f.setting !~* '^(on|true|yes|1|remote_apply)$' FROM pg_show_all_file_settings() f
        WHERE lower(f.name) = 'synchronous_commit' ORDER BY seqno DESC LIMIT 1))
  UNION ALL
  SELECT coalesce(nullif(concat_ws(' in ', 'role ' || r.rolname, 'database ' || d.datname), ''),
                  'all roles')
    FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
      LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) c
    WHERE c ~* '^synchronous_commit=(?!(on|true|yes|1|remote_apply)$)'
  UNION ALL
  SELECT 'subscription ' || subname FROM pg_subscription
    WHERE subenabled AND subsynccommit !~* '^(on|true|yes|1|remote_apply)$'
  UNION ALL
  SELECT 'the pglogical subscription with origin ' || roname FROM pg_replication_origin
    WHERE roname ~ '^pgl_'
  LIMIT 10) found)";

using subscriber_list = std::vector<subscriber_database>;

raised_record decode_raised(const std::string& text) {
    raised_record record;
    const json stored = json::parse(text, nullptr, false);
    if (!stored.is_object()) return record;
    for (const auto& [key, name] : stored.items()) {
        std::uint32_t oid = 0;
        std::from_chars(key.data(), key.data() + key.size(), oid);
        if (name.is_string()) record[oid] = name.get<std::string>();
    }
    return record;
}

std::string encode_raised(const raised_record& record) {
    json stored = json::object();
    for (const auto& [oid, name] : record) stored[std::to_string(oid)] = name;
    return stored.dump(-1, ' ', false, json::error_handler_t::replace);
}

task<result<subscriber_list>> read_subscribers(postgres::connection& session) {
    std::string sql = fmt::format(subscribers_sql, raised_setting, declined_setting);
    const auto rows = co_await session.query_simple(std::move(sql), subscription_catalog_limit);
    if (!rows) co_return rows.error();
    subscriber_list found;
    for (std::size_t row = 0; row < rows->size(); ++row) {
        if (found.empty() || found.back().name != rows->text(row, "datname"))
            found.push_back({.name = rows->text(row, "datname"),
                             .raised = decode_raised(rows->text(row, "raised")),
                             .declined = rows->text(row, "declined")});
        if (const auto oid = rows->number(row, "oid"))
            found.back().subscriptions.push_back(
                {static_cast<std::uint32_t>(*oid), rows->text(row, "subname"),
                 rows->text(row, "subsynccommit"), rows->flag(row, "subenabled")});
    }
    co_return found;
}

// One transaction, so that the record never differs from the changes.
std::string subscription_script_of(const subscriber_database& database,
                                   const subscription_plan& plan) {
    std::string sql = fmt::format("ALTER DATABASE {} ", postgres::quote_identifier(database.name));
    sql += plan.raised.empty() ? fmt::format("RESET {}", raised_setting)
                               : fmt::format("SET {} = {}", raised_setting,
                                             postgres::quote_literal(encode_raised(plan.raised)));
    for (const auto* names : {&plan.raise, &plan.restore})
        for (const std::string& name : *names)
            sql +=
                fmt::format("; ALTER SUBSCRIPTION {} SET (synchronous_commit = {})",
                            postgres::quote_identifier(name), names == &plan.raise ? "on" : "off");
    return sql;
}

void record_subscription_changes(event_service& events, const subscriber_database& database,
                                 const subscription_plan& plan) {
    for (const std::string& name : plan.raise)
        events.record(
            {severity::notice,
             "subscription_raised",
             fmt::format("set synchronous_commit = on for subscription {} in database \"{}\", so "
                         "that a failover loses none of its rows; to decline, run: {}",
                         name, database.name, decline_statement(database, name)),
             {{"subscription", name}, {"database", database.name}}});
    for (const std::string& name : plan.restore)
        events.record(
            {severity::notice,
             "subscription_restored",
             fmt::format(
                 "set synchronous_commit back to off for subscription {} in database \"{}\"", name,
                 database.name),
             {{"subscription", name}, {"database", database.name}}});
}

// True if it has changed anything.
task<result<bool>> settle_subscriptions(const node_services& node,
                                        const subscriber_database& database, bool synchronous) {
    const subscription_plan plan = plan_subscriptions(database, synchronous);
    if (plan.raise.empty() && plan.raised == database.raised) co_return false;
    const auto own = postgres::conninfo::parse(node.host.conninfo.own_session());
    if (!own) co_return own.error();
    std::string where = own->with("dbname", database.name).to_string();
    const auto session =
        co_await postgres::connection::open(std::move(where), subscription_change_limit);
    if (!session) co_return session.error();
    std::string sql = subscription_script_of(database, plan);
    const auto done = co_await (*session)->query_simple(std::move(sql), subscription_change_limit);
    if (!done) co_return done.error();
    record_subscription_changes(node.events, database, plan);
    co_return true;
}

apply_sample decode_apply_sample(const json& worker) {
    using doing = apply_sample::activity;
    const std::string wait = text_in(worker, "wait");
    apply_sample sample;
    if (wait == "LogicalApplyMain") sample.doing = doing::idle;
    if (wait == "SyncRep") sample.doing = doing::awaits_standby;
    const auto span = [&worker](const char* key) {
        const json& value = member_of(worker, key);
        return std::chrono::milliseconds(value.is_number() ? value.get<std::int64_t>() : 0);
    };
    sample.transit = span("transit");
    sample.age = span("age");
    return sample;
}

}  // namespace

void subscription_keeper::add_jobs(scheduler& jobs) {
    jobs.add({.name = "subscriptions", .interval = every(worker_poll_interval), .run = [this] {
                  return watch_workers();
              }});
}

bool subscription_keeper::is_synchronous() const {
    const cluster_state* const state = node_.cluster.state();
    return node_.cluster.is_member() && state->settings.synchronous > 0 && state->has_standby() &&
           !(state->paused && state->paused->dissolves);
}

// A restore or an upgrade has its own plans for the subscriptions.
bool subscription_keeper::may_change() const {
    if (!node_.cluster.leads() || node_.server->last().core.state != server_state::primary)
        return false;
    const auto& paused = node_.cluster.state()->paused;
    return !paused || (paused->work == 0 && !paused->dissolves);
}

task<void> subscription_keeper::check() {
    const auto is_free = [this] { return !is_checking_; };
    const bool may_begin = co_await node_.cluster.changes.until(
        is_free, platform::boot_now() + subscription_change_limit);
    if (!may_begin) co_return;
    // Also if the caller is cancelled.
    const std::unique_ptr<bool, void (*)(bool*)> guard(&is_checking_, [](bool* b) { *b = false; });
    is_checking_ = true;
    co_await check_catalogs();
}

// In a session of its own, because the catalog may be locked.
task<void> subscription_keeper::check_catalogs() {
    static const activity changing{cause_id::subscriptions,
                                   "change the synchronous_commit of a subscription"};
    const bool synchronous = is_synchronous();
    const bool runs = node_.server->last().parameters && node_.server->last().postmaster != 0;
    if (synchronous || !may_change()) is_restored_ = false;
    if (!synchronous) weak_commits_.clear();
    if (!synchronous || !runs || !node_.cluster.leads())
        node_.events.health.set("subscriptions", {});
    if (!may_change()) node_.events.health.clear(changing);
    if (!runs || (!synchronous && (is_restored_ || !may_change()))) co_return;
    const auto session = co_await postgres::connection::open(node_.host.conninfo.own_session(),
                                                             subscription_catalog_limit);
    if (!session) co_return;
    if (node_.cluster.leads()) {
        auto found = co_await read_subscribers(**session);
        if (!found) co_return;
        result<void> outcome;
        bool changed = false;
        for (const subscriber_database& database : *found) {
            if (!may_change()) break;
            const auto done = co_await settle_subscriptions(node_, database, synchronous);
            if (!done) outcome = done.error();
            changed = changed || done.value_or(false);
        }
        node_.events.health.report(changing, outcome);
        if (changed) found = co_await read_subscribers(**session);
        if (!found) co_return;
        databases_ = std::move(*found);
        was_synchronous_ = synchronous;
        is_restored_ = !synchronous && outcome && may_change();
        std::vector<diagnostic> findings;
        for (const subscriber_database& database : databases_)
            for (diagnostic& each : judge_subscriptions(database))
                if (synchronous) findings.push_back(std::move(each));
        node_.events.health.set("subscriptions", std::move(findings));
    }
    if (!synchronous) co_return;
    // A successor estimates the loss from its own answer too, since these catalogs are replicated.
    const auto weak =
        co_await (*session)->query_simple(weak_commits_sql, subscription_catalog_limit);
    if (weak) weak_commits_ = weak->text(0, "weak");
}

task<void> subscription_keeper::watch_workers() {
    bool is_due = may_change() && was_synchronous_ != is_synchronous();
    if (may_change() && is_synchronous() && !node_.server->last().by_files) {
        const auto answer =
            co_await node_.server->instance().query_value(apply_workers_sql, worker_poll_limit);
        if (!answer) co_return;
        const json listed = json::parse(*answer, nullptr, false);
        std::map<std::uint32_t, apply_lag> running;
        for (const json& worker : listed) {
            const json& number = member_of(worker, "oid");
            if (!number.is_number()) continue;
            const auto oid = number.get<std::uint32_t>();
            is_due = is_due || !workers_.contains(oid);
            apply_lag& lag = running[oid] = workers_[oid];
            lag.see(platform::boot_now(), decode_apply_sample(worker));
        }
        workers_ = std::move(running);
    } else {
        workers_.clear();
    }
    if (is_due) co_await check();
    report_lag();
}

void subscription_keeper::report_lag() {
    std::vector<diagnostic> found;
    for (const subscriber_database& database : databases_)
        for (const subscription& s : database.subscriptions) {
            const auto worker = workers_.find(s.oid);
            if (worker == workers_.end() || !worker->second.grows()) continue;
            diagnostic& lag = found.emplace_back();
            lag.check = cause_id::subscription_lag;
            lag.severity = severity_level::warning;
            lag.text =
                fmt::format("subscription {} in database \"{}\" is falling behind its publisher",
                            s.name, database.name);
            lag.detail = fmt::format(
                "It is at least {} behind, and waits for synchronous standbys {} % of the time.",
                describe_duration(std::chrono::floor<std::chrono::seconds>(worker->second.lag())),
                worker->second.waiting_percent());
            lag.hint = fmt::format(
                "Publish fewer and larger transactions, or split the tables over several "
                "subscriptions. If a failover may lose its rows, run: {}",
                decline_statement(database, s.name));
            if (!database.raised.contains(s.oid))
                lag.hint += fmt::format("; ALTER SUBSCRIPTION {} SET (synchronous_commit = off)",
                                        postgres::quote_identifier(s.name));
        }
    node_.events.health.set("subscription lag", std::move(found));
}

task<std::vector<std::string>> restore_subscriptions(const node_services& node) {
    std::vector<std::string> left;
    const auto note_failure = [&left](const std::string& where, const error& why) {
        left.push_back(fmt::format("synchronous_commit = on for the subscriptions in {} of {}: {}",
                                   raised_setting, where, why.message));
    };
    const auto session = co_await postgres::connection::open(node.host.conninfo.own_session(),
                                                             subscription_change_limit);
    result<subscriber_list> found = subscriber_list();
    if (session)
        found = co_await read_subscribers(**session);
    else
        found = session.error();
    if (!found) {
        note_failure("any database", found.error());
        co_return left;
    }
    for (const subscriber_database& database : *found) {
        const auto done = co_await settle_subscriptions(node, database, false);
        if (!done) note_failure(fmt::format("database \"{}\"", database.name), done.error());
    }
    co_return left;
}

}  // namespace repld
