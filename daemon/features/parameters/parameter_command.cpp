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

// Nothing: both are fine.
std::optional<std::string> malformed_parameter(const std::string& name,
                                               const std::optional<std::string>& value) {
    if (name.find('=') != std::string::npos)
        return R"(separate the name and the value with a space, not with "=")";
    if (name.empty() || name.front() == '.' || name.back() == '.' ||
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
    auto reply = co_await run_parameter_step(node, std::move(request));
    if (reply && !trusted) reply->state = without_secrets(std::move(reply->state));
    co_return reply;
}

bool is_unavailable(const node_step_reply& reply) {
    return !reply && (!reply.answered || reply.error().code == errc::unreachable ||
                      reply.error().code == errc::timed_out);
}

class parameter_change {
public:
    parameter_change(const node_services& node, api::parameter_request request,
                     const request_context& call)
        : node_(node), request_(std::move(request)), call_(call) {
        for (const member& m : node.cluster.state()->members)
            if (m.role == node_role::data) targets_.push_back({m.id, {m.name}});
    }

    task<parameter_reply> run() {
        const bool changes = request_.value || request_.reset;
        const step_kind first = changes ? step_kind::check : step_kind::read;
        if (auto refused = co_await examine(first)) co_return std::move(*refused);
        if (changes && !request_.dry_run) {
            if (auto failed = co_await apply()) co_return std::move(*failed);
            co_await verify();
            record_event();
        }
        api::parameter_response response{request_.name, {}, request_.dry_run};
        int code = 0;
        for (target& t : targets_) {
            if (!t.shown.problem.empty()) code = api::exit_problems;
            response.nodes.push_back(std::move(t.shown));
        }
        co_return parameter_reply(std::move(response), std::move(notices_), code);
    }

private:
    struct target {
        node_id id = 0;
        api::node_parameter shown{};
        std::optional<std::string> entry{};  // in postgresql.auto.conf before the change
    };

    task<node_step_reply> ask(node_id id, step_kind what, std::optional<std::string> value) {
        const api::parameter_step_request step{what, request_.name, std::move(value), call_.by};
        if (id == node_.cluster.id()) co_return co_await run_parameter_step(node_, step);
        co_return co_await node_.peers.call(id, step);
    }

    // In the order of the targets that have answered so far.
    task<std::vector<node_step_reply>> ask_all(step_kind what) {
        std::vector<task<node_step_reply>> calls;
        for (const target& t : targets_)
            if (t.shown.problem.empty()) calls.push_back(ask(t.id, what, request_.value));
        return all_of(std::move(calls));
    }

    [[nodiscard]] error failure_on(const target& t, errc code, const node_step_reply& reply) const {
        const error& cause = reply.error();
        return {code,
                fmt::format(R"(cannot {} {} on node "{}": {})",
                            request_.value || request_.reset ? "change" : "read", request_.name,
                            t.shown.node, why_unavailable(reply, cause)),
                cause.detail, cause.hint};
    }

    task<std::optional<error>> examine(step_kind what) {
        const auto replies = co_await ask_all(what);
        std::optional<error> unavailable;
        for (std::size_t i = 0; i < replies.size(); ++i) {
            target& t = targets_[i];
            const node_step_reply& reply = replies[i];
            if (reply) {
                t.shown.state = reply->state;
                t.entry = reply->entry;
                if (!reply->problem.empty())
                    notices_.push_back(
                        fmt::format(R"(on node "{}", {})", t.shown.node, reply->problem));
            } else if (is_unavailable(reply)) {
                t.shown.problem = why_unavailable(reply, reply.error());
                unavailable = failure_on(t, errc::refused, reply);
            } else {
                co_return failure_on(t, errc::refused, reply);
            }
        }
        const bool any = std::any_of(replies.begin(), replies.end(),
                                     [](const auto& r) { return r.has_value(); });
        if (!unavailable || what == step_kind::read || (request_.skip_unavailable && any))
            co_return std::nullopt;
        unavailable->hint =
            "Nothing was changed. Use --skip-unavailable to change the other nodes now, and repeat "
            "the command when this one is available.";
        co_return unavailable;
    }

    // One node after the other, the primary last, so that a value which is rejected late does the
    // least harm.
    task<std::optional<error>> apply() {
        std::vector<const target*> order;
        for (const target& t : targets_)
            if (t.shown.problem.empty()) order.push_back(&t);
        const node_id leader = node_.cluster.leader();
        std::stable_partition(order.begin(), order.end(),
                              [leader](const target* t) { return t->id != leader; });
        for (std::size_t i = 0; i < order.size(); ++i) {
            call_.report("apply", fmt::format(R"(changing {} on "{}")", request_.name,
                                              order[i]->shown.node));
            const auto applied = co_await ask(order[i]->id, step_kind::apply, request_.value);
            if (applied) continue;
            error failure = failure_on(*order[i], errc::failed_undone, applied);
            // The node that failed may have stored the value all the same.
            order.resize(i + 1);
            const std::vector<std::string> left = co_await undo(order);
            if (left.empty()) co_return failure;
            failure.code = errc::needs_person;
            failure.hint = fmt::format(
                "The previous value could not be restored on {}. Check with \"replctl cluster "
                "parameter {}\", and repeat the command.",
                fmt::join(left, ", "), request_.name);
            co_return failure;
        }
        co_return std::nullopt;
    }

    // Returns the nodes that may still have the new value.
    task<std::vector<std::string>> undo(const std::vector<const target*>& changed) {
        std::vector<std::string> left;
        for (const target* t : changed) {
            call_.report("undo",
                         fmt::format(R"(restoring {} on "{}")", request_.name, t->shown.node));
            const auto undone = co_await ask(t->id, step_kind::apply, t->entry);
            if (!undone) left.push_back(node_.cluster.quoted_name(t->id));
        }
        co_return left;
    }

    task<void> verify() {
        call_.report("verify", "reading the value back");
        const auto replies = co_await ask_all(step_kind::verify);
        auto reply = replies.begin();
        std::set<std::string> values;
        std::set<std::string> roles;
        for (target& t : targets_) {
            if (!t.shown.problem.empty()) continue;
            const node_step_reply& read = *reply++;
            if (t.shown.state) t.shown.previous = t.shown.state->value;
            t.shown.state.reset();
            t.shown.problem = read ? read->problem : why_unavailable(read, read.error());
            if (!read) continue;
            t.shown.state = read->state;
            values.insert(read->state.value);
            roles.insert(read->overriding_roles.begin(), read->overriding_roles.end());
        }
        // A reset uncovers whatever each node's own files have.
        for (target& t : targets_)
            if (request_.reset && values.size() > 1 && t.shown.problem.empty() && t.shown.state &&
                !t.shown.state->file.empty())
                t.shown.problem = fmt::format("the nodes now differ, and {} sets it here",
                                              parameter_source(*t.shown.state));
        if (!roles.empty())
            notices_.push_back(fmt::format("ALTER ROLE or ALTER DATABASE overrides {} for {}",
                                           request_.name, fmt::join(roles, ", ")));
    }

    void record_event() {
        std::vector<std::string> nodes;
        bool secret = false;
        for (const target& t : targets_) {
            if (!t.shown.previous) continue;
            nodes.push_back(node_.cluster.quoted_name(t.id));
            secret = secret || !t.shown.state || may_be_secret(*t.shown.state);
        }
        std::string change = fmt::format("reset {}", request_.name);
        if (request_.value)
            change = secret ? fmt::format("changed {}", request_.name)
                            : fmt::format("set {} to {}", request_.name,
                                          postgres::quote_literal(*request_.value));
        node_.events.record({severity::notice,
                             "parameter_changed",
                             fmt::format("{} {} on {}", call_.by, change, fmt::join(nodes, ", ")),
                             {{"parameter", request_.name}}});
    }

    const node_services& node_;
    api::parameter_request request_;
    const request_context& call_;
    std::vector<target> targets_;
    std::vector<std::string> notices_;
};

task<parameter_reply> run_parameter(const node_services& node, api::parameter_request request,
                                    const request_context& call) {
    request.name = to_lower(request.name);
    if (const auto why = malformed_parameter(request.name, request.value))
        co_return error{errc::usage, *why};
    if (request.value && request.reset)
        co_return error{errc::usage, "a value cannot be combined with --reset"};
    const bool changes = request.value || request.reset;
    if (changes && node.server == nullptr) co_return witness_refusal();
    if (changes && node.cluster.state()->switchover)
        co_return error{errc::refused,
                        "cannot change parameters during a switchover",
                        {},
                        "Try again when it has finished."};
    // The sign marks a limit that repld has raised, and will take back (server_limits.hpp).
    if (request.value && request.name.starts_with("max_") && request.value->starts_with('+'))
        request.value->erase(0, 1);
    parameter_change change(node, std::move(request), call);
    co_return co_await change.run();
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
    table.add<api::parameter_step_request>(answer_parameter_step, node);
    table.add<api::next_start_request>(answer_next_start, node);
}

}  // namespace repld
