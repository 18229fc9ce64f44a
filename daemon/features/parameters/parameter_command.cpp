#include "features/parameters/parameter_command.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/strings.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/parameter_step.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "server/inspect/next_start.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

using step_kind = api::parameter_step_request::step;
using node_step_reply = api::reply<api::parameter_step_response>;
using parameter_reply = api::reply<api::parameter_response>;
using parameters_reply = api::reply<api::parameters_response>;

// Nothing: both are fine.
std::optional<std::string> malformed_parameter(const std::string& name,
                                               const std::optional<std::string>& value) {
    if (name.empty() || name.find_first_of(".0123456789") == 0 || name.back() == '.' ||
        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_.$") != std::string::npos)
        return fmt::format(R"(invalid parameter name "{}")", name);
    if (value && value->find_first_of(std::string_view("\n\r\0", 3)) != std::string::npos)
        return "a parameter value must not contain a line break";
    return std::nullopt;
}

error witness_refusal() {
    return {errc::refused,
            "a witness cannot change PostgreSQL parameters",
            {},
            "Run the command on a data node."};
}

task<node_step_reply> answer_parameter_step(const node_services& node,
                                            api::parameter_step_request request,
                                            const request_context& call) {
    const bool trusted = may_see_secrets(node.cluster, call);
    if (!trusted && request.what != step_kind::read) co_return witness_refusal();
    if (const auto why = malformed_parameter(request.name, request.value))
        co_return error{errc::refused, *why};
    for (const api::parameter_setting& other : request.together)
        if (const auto why = malformed_parameter(other.name, other.value))
            co_return error{errc::refused, *why};
    auto reply = co_await run_parameter_step(node, std::move(request));
    if (reply && !trusted) reply->state = without_secrets(std::move(reply->state));
    co_return reply;
}

bool is_unavailable(const node_step_reply& reply) {
    return !reply && (!reply.answered || reply.error().code == errc::unreachable ||
                      reply.error().code == errc::timed_out);
}

bool is_change(const api::parameters_request& request) {
    return request.reset || request.settings.front().value;
}

class parameter_change {
public:
    parameter_change(const node_services& node, api::parameters_request request,
                     const request_context& call)
        : node_(node), request_(std::move(request)), call_(call) {
        for (const member& m : node.cluster.state()->members)
            if (m.role == node_role::data)
                targets_.push_back(
                    {m.id, m.name, std::vector<on_node>(request_.settings.size(), {{m.name}})});
    }

    task<parameters_reply> run() {
        const step_kind first = is_change(request_) ? step_kind::check : step_kind::read;
        for (std::size_t p = 0; p < count(); ++p)
            if (auto refused = co_await examine(p, first)) co_return std::move(*refused);
        if (is_change(request_) && !request_.dry_run) {
            if (auto failed = co_await apply()) co_return std::move(*failed);
            for (std::size_t p = 0; p < count(); ++p) {
                co_await verify(p);
                record_event(p);
            }
        }
        api::parameters_response response{{}, request_.dry_run};
        int code = 0;
        for (std::size_t p = 0; p < count(); ++p) {
            response.parameters.push_back({name(p), {}, request_.dry_run});
            for (target& t : targets_) {
                api::node_parameter& shown = t.parameters[p].shown;
                if (!t.is_available()) shown = {.node = t.name, .problem = t.unavailable};
                if (!shown.problem.empty()) code = api::exit_problems;
                response.parameters.back().nodes.push_back(std::move(shown));
            }
        }
        co_return parameters_reply(std::move(response), std::move(notices_), code);
    }

private:
    struct on_node {
        api::node_parameter shown{};
        std::optional<std::string> entry{};  // in postgresql.auto.conf before the change
    };

    struct target {
        node_id id = 0;
        std::string name{};
        std::vector<on_node> parameters{};  // in the order of the request
        std::string unavailable{};          // why it is left out

        [[nodiscard]] bool is_available() const { return unavailable.empty(); }
    };

    [[nodiscard]] std::size_t count() const { return request_.settings.size(); }
    [[nodiscard]] const std::string& name(std::size_t p) const { return request_.settings[p].name; }
    [[nodiscard]] std::vector<std::string> names() const {
        std::vector<std::string> all;
        all.reserve(count());
        for (std::size_t p = 0; p < count(); ++p) all.push_back(name(p));
        return all;
    }

    task<node_step_reply> ask(node_id id, api::parameter_step_request step) {
        if (id == node_.cluster.id()) return run_parameter_step(node_, std::move(step));
        return node_.peers.call(id, step);
    }

    task<node_step_reply> ask(node_id id, std::size_t p, step_kind what) {
        api::parameter_step_request step{what, name(p), request_.settings[p].value, call_.by};
        if (count() > 1) step.together = request_.settings;
        return ask(id, std::move(step));
    }

    [[nodiscard]] std::vector<target*> available() {
        std::vector<target*> found;
        for (target& t : targets_)
            if (t.is_available()) found.push_back(&t);
        return found;
    }

    task<std::vector<node_step_reply>> ask_all(const std::vector<target*>& asked, std::size_t p,
                                               step_kind what) {
        std::vector<task<node_step_reply>> calls;
        calls.reserve(asked.size());
        for (const target* t : asked) calls.push_back(ask(t->id, p, what));
        return all_of(std::move(calls));
    }

    [[nodiscard]] error failure_on(const target& t, errc code, const node_step_reply& reply) const {
        const error& cause = reply.error();
        return {
            code,
            fmt::format(R"(cannot {} {} on node "{}": {})", is_change(request_) ? "change" : "read",
                        fmt::join(names(), ", "), t.name, why_unavailable(reply, cause)),
            cause.detail, cause.hint};
    }

    task<std::optional<error>> examine(std::size_t p, step_kind what) {
        const std::vector<target*> asked = available();
        const auto replies = co_await ask_all(asked, p, what);
        std::optional<error> unavailable;
        for (std::size_t i = 0; i < replies.size(); ++i) {
            target& t = *asked[i];
            const node_step_reply& reply = replies[i];
            if (reply) {
                t.parameters[p].shown.state = reply->state;
                t.parameters[p].entry = reply->entry;
                if (!reply->problem.empty())
                    notices_.push_back(fmt::format(R"(on node "{}", {})", t.name, reply->problem));
            } else if (is_unavailable(reply)) {
                t.unavailable = why_unavailable(reply, reply.error());
                unavailable = failure_on(t, errc::refused, reply);
            } else {
                co_return failure_on(t, errc::refused, reply);
            }
        }
        if (!unavailable || what == step_kind::read ||
            (request_.skip_unavailable && !available().empty()))
            co_return std::nullopt;
        unavailable->hint =
            "Nothing was changed. Use --skip-unavailable to change the other nodes now, and repeat "
            "the command when this one is available.";
        co_return unavailable;
    }

    using stored_values = std::vector<std::pair<const target*, std::size_t>>;

    // One node after the other, the primary last, so that a value which is rejected late does the
    // least harm.
    task<std::optional<error>> apply() {
        std::vector<target*> order = available();
        const node_id leader = node_.cluster.leader();
        std::stable_partition(order.begin(), order.end(),
                              [leader](const target* t) { return t->id != leader; });
        stored_values stored;
        for (const target* t : order)
            for (std::size_t p = 0; p < count(); ++p) {
                call_.report("apply", fmt::format(R"(changing {} on "{}")", name(p), t->name));
                // A node that fails may have stored the value all the same.
                stored.emplace_back(t, p);
                const auto applied = co_await ask(t->id, p, step_kind::apply);
                if (applied) continue;
                error failure = failure_on(*t, errc::failed_undone, applied);
                const std::set<std::string> left = co_await undo(stored);
                if (left.empty()) co_return failure;
                failure.code = errc::needs_person;
                failure.hint = fmt::format(
                    "The previous value could not be restored on {}. Check with \"replctl cluster "
                    "parameter {}{}\", and repeat the command.",
                    fmt::join(left, ", "), count() > 1 ? "--show " : "", fmt::join(names(), " "));
                co_return failure;
            }
        co_return std::nullopt;
    }

    // Returns the nodes that may still have a new value.
    task<std::set<std::string>> undo(stored_values stored) {
        std::set<std::string> left;
        std::ranges::reverse(stored);
        for (const auto& [t, p] : stored) {
            call_.report("undo", fmt::format(R"(restoring {} on "{}")", name(p), t->name));
            const api::parameter_step_request step{step_kind::apply, name(p),
                                                   t->parameters[p].entry, call_.by};
            const auto undone = co_await ask(t->id, step);
            if (!undone) left.insert(node_.cluster.quoted_name(t->id));
        }
        co_return left;
    }

    task<void> verify(std::size_t p) {
        call_.report("verify", fmt::format("reading {} back", name(p)));
        const std::vector<target*> asked = available();
        const auto replies = co_await ask_all(asked, p, step_kind::verify);
        std::set<std::string> values;
        std::set<std::string> roles;
        for (std::size_t i = 0; i < replies.size(); ++i) {
            api::node_parameter& shown = asked[i]->parameters[p].shown;
            const node_step_reply& read = replies[i];
            if (shown.state) shown.previous = shown.state->value;
            shown.state.reset();
            shown.problem = read ? read->problem : why_unavailable(read, read.error());
            if (!read) continue;
            shown.state = read->state;
            values.insert(read->state.value);
            roles.insert(read->overriding_roles.begin(), read->overriding_roles.end());
        }
        // A reset uncovers whatever each node's own files have.
        for (target* t : asked)
            if (api::node_parameter& shown = t->parameters[p].shown;
                request_.reset && values.size() > 1 && shown.problem.empty() && shown.state &&
                !shown.state->file.empty())
                shown.problem = fmt::format("the nodes now differ, and {} sets it here",
                                            parameter_source(*shown.state));
        if (!roles.empty())
            notices_.push_back(fmt::format("ALTER ROLE or ALTER DATABASE overrides {} for {}",
                                           name(p), fmt::join(roles, ", ")));
    }

    void record_event(std::size_t p) {
        std::vector<std::string> nodes;
        bool secret = false;
        for (const target& t : targets_) {
            const api::node_parameter& shown = t.parameters[p].shown;
            if (!shown.previous) continue;
            nodes.push_back(node_.cluster.quoted_name(t.id));
            secret = secret || !shown.state || may_be_secret(*shown.state);
        }
        std::string change = fmt::format("reset {}", name(p));
        if (const auto& value = request_.settings[p].value)
            change = secret ? fmt::format("changed {}", name(p))
                            : fmt::format("set {} to {}", name(p), postgres::quote_literal(*value));
        node_.events.record({severity::notice,
                             "parameter_changed",
                             fmt::format("{} {} on {}", call_.by, change, fmt::join(nodes, ", ")),
                             {{"parameter", name(p)}}});
    }

    const node_services& node_;
    api::parameters_request request_;
    const request_context& call_;
    std::vector<target> targets_;
    std::vector<std::string> notices_;
};

// Also normalizes the names and the values.
std::optional<std::string> malformed_request(api::parameters_request& request) {
    if (request.settings.empty()) return "no parameter specified";
    std::set<std::string> names;
    for (auto& [name, value] : request.settings) {
        name = to_lower(name);
        if (auto why = malformed_parameter(name, value)) return why;
        if (value && request.reset) return "a value cannot be combined with --reset";
        if (!names.insert(name).second) return fmt::format("{} is given twice", name);
        if (value.has_value() != request.settings.front().value.has_value())
            return fmt::format("{} has no value", value ? request.settings.front().name : name);
        // The sign marks a limit that repld has raised, and will take back (server_limits.hpp).
        if (value && name.starts_with("max_") && value->starts_with('+')) value->erase(0, 1);
    }
    return std::nullopt;
}

task<parameters_reply> run_parameters(const node_services& node, api::parameters_request request,
                                      const request_context& call) {
    if (const auto why = malformed_request(request)) co_return error{errc::usage, *why};
    if (is_change(request) && node.server == nullptr) co_return witness_refusal();
    if (is_change(request) && node.cluster.state()->switchover)
        co_return error{errc::refused,
                        "cannot change parameters during a switchover",
                        {},
                        "Try again when it has finished."};
    parameter_change change(node, std::move(request), call);
    co_return co_await change.run();
}

task<parameter_reply> run_parameter(const node_services& node, api::parameter_request one,
                                    const request_context& call) {
    api::parameters_request request{
        {{one.name, one.value}}, one.reset, one.skip_unavailable, one.dry_run};
    auto reply = co_await run_parameters(node, std::move(request), call);
    if (!reply) co_return reply.error();
    co_return parameter_reply(std::move(reply->parameters.front()), std::move(reply.notices),
                              reply.exit_code);
}

task<api::reply<api::next_start>> answer_next_start(const node_services& node,
                                                    api::next_start_request,
                                                    const request_context& call) {
    // An obstacle may quote a command.
    if (node.server == nullptr || !may_see_secrets(node.cluster, call))
        co_return error{errc::refused, "only data nodes check each other's next start"};
    co_return co_await check_next_start(node.host, *node.server);
}

}  // namespace

void add_parameter_commands(command_table& table, const node_services& node) {
    table.add<api::parameter_request>(run_parameter, node);
    table.add<api::parameters_request>(run_parameters, node);
    table.add<api::parameter_step_request>(answer_parameter_step, node);
    table.add<api::next_start_request>(answer_next_start, node);
}

}  // namespace repld
