#include "features/parameters/parameter_step.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/delay.hpp"
#include "features/parameters/parameter_policy.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/session/reload_errors.hpp"
#include "server/inspect/next_start.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

using step_reply = api::reply<api::parameter_step_response>;
using parameter_list = std::vector<api::parameter_state>;

constexpr duration step_limit = std::chrono::seconds(5);
constexpr duration verify_interval = std::chrono::milliseconds(50);

constexpr const char* overriding_roles_sql = R"(
SELECT coalesce(nullif(concat_ws(' in ', 'role "' || r.rolname || '"',
  'database "' || d.datname || '"'), ''), 'all roles') AS scope
FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
  LEFT JOIN pg_database d ON d.oid = setdatabase
WHERE EXISTS (SELECT FROM unnest(setconfig) c WHERE lower(split_part(c, '=', 1)) = $1) ORDER BY 1)";

api::parameter_state named_parameter(const parameter_list& all, const std::string& name) {
    const auto found =
        std::find_if(all.begin(), all.end(), [&](const auto& p) { return p.name == name; });
    return found != all.end() ? *found : api::parameter_state{name};
}

// ALTER SYSTEM would write an empty list of libraries as one library without a name, with which the
// server does not start. The default is empty, so the entry is removed instead.
std::optional<std::string> entry_for(const auto& request) {
    if (!request.value || !is_quoted_list(request.name)) return request.value;
    if (request.name.ends_with("_libraries") && split_list(*request.value).empty())
        return std::nullopt;
    return canonical_value(request.name, *request.value, "string", "");
}

std::string alter_system_sql(const api::parameter_step_request& request) {
    const std::string name = postgres::quote_identifier(request.name);
    const auto entry = entry_for(request);
    if (!entry) return fmt::format("ALTER SYSTEM RESET {}", name);
    std::vector<std::string> values{*entry};
    if (is_quoted_list(request.name) && !entry->empty()) values = split_list(*entry);
    for (std::string& value : values) value = postgres::quote_literal(value);
    return fmt::format("ALTER SYSTEM SET {} = {}", name, fmt::join(values, ", "));
}

// PostgreSQL ends by naming the file with the error, but only a trial copy of it has the new value.
std::string without_file_verdict(const std::string& obstacle) {
    if (!obstacle.ends_with("postgresql.auto.conf\" contains errors")) return obstacle;
    return obstacle.substr(0, obstacle.rfind("; configuration file \""));
}

class parameter_step {
public:
    parameter_step(const node_services& node, postgres::local_server& server,
                   const api::parameter_step_request& request, postgres::connection& session)
        : node_(node), server_(server), request_(request), session_(session) {}

    task<step_reply> run() {
        using step = api::parameter_step_request::step;
        const auto all = co_await read_parameters(session_, step_limit);
        if (!all) co_return all.error();
        response_.state = named_parameter(*all, request_.name);
        if (response_.state.type.empty() && request_.name.find('.') == std::string::npos)
            co_return error{
                errc::configuration,
                fmt::format(R"(unrecognized configuration parameter "{}")", request_.name)};
        if (request_.what == step::read) co_return response_;
        if (request_.what == step::verify) co_return co_await verify();
        // The trial start uses all the values, so none may be one that is not allowed here.
        for (const api::parameter_setting& setting : settings())
            if (auto refused = refusal(*all, setting)) co_return std::move(*refused);
        if (request_.what == step::check) co_return co_await check();
        co_return co_await apply();
    }

private:
    // Each change is tried with the others, but applied and undone on its own.
    [[nodiscard]] std::vector<api::parameter_setting> settings() const {
        std::vector<api::parameter_setting> all{{request_.name, request_.value}};
        for (const api::parameter_setting& other : request_.together)
            if (request_.what == api::parameter_step_request::step::check && request_.is_last() &&
                other.name != request_.name)
                all.push_back(other);
        return all;
    }

    [[nodiscard]] std::optional<error> refusal(const parameter_list& all,
                                               const api::parameter_setting& setting) const {
        const std::string& name = setting.name;
        const api::parameter_state state = named_parameter(all, name);
        const auto& section = node_.host.config.postgres;
        const auto allowed = section ? section->allow_parameters : std::vector<std::string>();
        if (server_.settings().standby.contains(name))
            return error{errc::configuration,
                         fmt::format("{} is managed by repld", name),
                         {},
                         fmt::format("Change postgres.standby.{} in repld.yaml.", name)};
        if (auto refused = refuse_change(state, setting.value, allowed)) return refused;
        if (name == "ssl" && !postgres::is_on(setting.value.value_or("on")) &&
            postgres::requires_tls(node_.cluster.own_member().conninfo))
            return error{errc::configuration,
                         "the other members could not connect to this node without TLS",
                         {},
                         "First replace channel_binding with sslmode=prefer in postgres.conninfo, "
                         "and \"hostssl\" with \"host\" in pg_hba.conf, on every data node."};
        if (!state.file.empty() && state.line == 0)
            return error{
                errc::configuration,
                fmt::format(R"({} is overridden on the server's command line, recorded in "{}")",
                            name, state.file),
                {},
                "Remove the option from the command or the unit that starts PostgreSQL, and "
                "restart it."};
        if (const auto alter = named_parameter(all, "allow_alter_system");
            alter.in_force() == "off")
            return error{errc::configuration,
                         fmt::format("allow_alter_system is off in {}", parameter_source(alter)),
                         {},
                         "Edit the configuration file on each node instead."};
        return std::nullopt;
    }

    task<result<std::optional<std::string>>> stored_entry() {
        return server_.read_disk(async::job(postgres::read_users_entry,
                                            server_.settings().data_directory, request_.name),
                                 step_limit);
    }

    task<step_reply> check() {
        if (node_.host.upgrading() || node_.host.joining() || !node_.server->doing().empty())
            co_return error{errc::unreachable, "repld is working on its PostgreSQL server"};
        const auto reloads = co_await check_reloadable(session_);
        if (!reloads) co_return reloads.error();
        const auto entry = co_await stored_entry();
        if (!entry) co_return entry.error();
        response_.entry = *entry;
        if (!request_.is_last()) co_return response_;

        postgres::setting_changes change;
        for (const api::parameter_setting& setting : settings())
            change[setting.name] = entry_for(setting);
        const auto after = co_await start_obstacles(node_.host, *node_.server, std::move(change));
        if (!after) co_return after.error();
        if (after->empty()) co_return response_;
        // An older problem must not prevent its own repair, or that of a second one.
        postgres::setting_changes none;
        const auto before = co_await start_obstacles(node_.host, *node_.server, std::move(none));
        if (!before) co_return before.error();
        const bool takes_back = !request_.value && !before->empty();
        for (const std::string& obstacle : *after)
            if (!takes_back && std::find(before->begin(), before->end(), obstacle) == before->end())
                co_return error{errc::configuration,
                                fmt::format("PostgreSQL would not work with this value: {}",
                                            without_file_verdict(obstacle)),
                                "Nothing was changed."};
        response_.problem =
            fmt::format("PostgreSQL would fail at its next start: {}", after->front());
        co_return response_;
    }

    task<step_reply> apply() {
        std::string sql = alter_system_sql(request_);
        // Up to version 16, ALTER SYSTEM accepts a custom parameter only if the session knows it.
        if (response_.state.type.empty()) {
            const auto known = co_await session_.query_simple(
                fmt::format("SET {} = ''", postgres::quote_identifier(request_.name)), step_limit);
            if (!known) co_return known.error();
        }
        const auto altered = co_await session_.query_simple(
            std::move(sql), step_limit + server_.settings().disk_allowance());
        if (!altered) co_return altered.error();
        node_.events.log.info(
            fmt::format("changed {} in postgresql.auto.conf for {}", request_.name, request_.by));
        if (!request_.is_last()) co_return response_;
        const auto reloaded = co_await server_.reload(step_limit);
        if (!reloaded) co_return reloaded.error();
        co_return response_;
    }

    // Some parameters change only for new sessions, so each attempt has its own.
    task<result<void>> await_reload() {
        const boot_time deadline = platform::boot_now() + step_limit;
        while (response_.state.running && !response_.state.needs_restart &&
               platform::boot_now() < deadline) {
            co_await async::delay(verify_interval);
            const auto fresh =
                co_await postgres::connection::open(node_.host.conninfo.own_session(), step_limit);
            if (!fresh) co_return fresh.error();
            const auto all = co_await read_parameters(**fresh, step_limit);
            if (!all) co_return all.error();
            response_.state = named_parameter(*all, request_.name);
        }
        co_return result<void>{};
    }

    task<step_reply> verify() {
        if (const auto waited = co_await await_reload(); !waited) co_return waited.error();
        const auto stored = co_await stored_entry();
        if (!stored) co_return stored.error();
        const api::parameter_state& state = response_.state;
        const auto wanted = entry_for(request_);
        api::parameter_step_request found = request_;
        found.value = *stored;
        const bool is_empty_list = request_.value && !wanted;
        if (entry_for(found) != wanted)
            response_.problem = "postgresql.auto.conf was changed concurrently";
        else if (is_empty_list ? !state.value.empty()
                               : wanted && !state.file.ends_with("/postgresql.auto.conf"))
            response_.problem = fmt::format("overridden by {}", parameter_source(state));
        else if (state.running && !state.needs_restart)
            response_.problem = "PostgreSQL has not applied the value; see its log";
        std::vector<std::optional<std::string>> name{request_.name};
        const auto roles =
            co_await session_.query(overriding_roles_sql, std::move(name), step_limit);
        for (std::size_t row = 0; roles && row < roles->size(); ++row)
            response_.overriding_roles.push_back(roles->text(row, "scope"));
        co_return response_;
    }

    const node_services& node_;
    postgres::local_server& server_;
    const api::parameter_step_request& request_;
    postgres::connection& session_;
    api::parameter_step_response response_;
};

}  // namespace

task<step_reply> run_parameter_step(node_services node, api::parameter_step_request request) {
    if (node.server == nullptr)
        co_return error{errc::refused, "a witness has no PostgreSQL server"};
    const auto session =
        co_await postgres::connection::open(node.host.conninfo.own_session(), step_limit);
    if (!session)
        co_return error{errc::unreachable, "PostgreSQL is not accepting repld's connections",
                        session.error().detail};
    parameter_step step(node, node.server->instance(), request, **session);
    co_return co_await step.run();
}

task<result<void>> check_reloadable(postgres::connection& session) {
    const auto rows = co_await session.query_simple(
        fmt::format("SELECT {} AS errors", postgres::config_errors_sql()), step_limit);
    if (!rows) co_return rows.error();
    auto errors =
        postgres::read_config_errors(json::parse(rows->text(0, "errors"), nullptr, false));
    std::erase_if(errors, [](const postgres::config_error& e) { return !e.blocks_reload; });
    if (!errors.empty())
        co_return error{errc::configuration, "PostgreSQL cannot reload its configuration",
                        postgres::describe(errors), "Fix the configuration file first."};
    co_return result<void>{};
}

std::string parameter_source(const api::parameter_state& parameter) {
    return parameter.line == 0 ? parameter.file
                               : fmt::format("{}:{}", parameter.file, parameter.line);
}

}  // namespace repld
