#include "commands/legacy.hpp"

#include "commands/legacy_calls.hpp"
#include "commands/table.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

#define COMMAND(name, function, ...) command_handler function;
#include "commands/rows.inc"
#undef COMMAND

namespace untyped {

using namespace std::chrono_literals;
using namespace api::caller;
using enum api::condition;

constexpr unsigned person = local;
constexpr unsigned people = cluster;
constexpr unsigned member = api::caller::member;
constexpr api::place here = api::place::receiver;
constexpr api::place leader = api::place::leader;

struct row {
    using settle_function = std::optional<error>(const node_parts&, json&);
    constexpr row(const char* name, command_handler* handler, unsigned callers,
                  api::condition needs, api::place runs_on, duration limit = 15s,
                  settle_function* check = nullptr, bool immediate = false)
        : spec{name, callers, needs, runs_on, limit, immediate}, run(handler), settle(check) {}

    api::command_spec spec;
    command_handler* run;
    settle_function* settle;
};

constexpr row rows[] = {
#define COMMAND(...) {__VA_ARGS__},
#include "commands/rows.inc"
#undef COMMAND
};

}  // namespace untyped

void add_untyped_commands(command_table& table, node_parts& here) {
    for (const untyped::row& row : untyped::rows) {
        command_entry entry;
        entry.spec = row.spec;
        entry.run = [&here, &row](request_context context) {
            return row.run(
                here, {std::move(context.arguments), context.from, std::move(context.progress)});
        };
        if (row.settle != nullptr)
            entry.prepare = [&here, &row](json& args) { return row.settle(here, args); };
        table.insert(std::move(entry));
    }
}

const api::command_spec* find_untyped_command(const std::string& name) {
    for (const untyped::row& row : untyped::rows)
        if (row.spec.name == name) return &row.spec;
    return nullptr;
}

task<json> api_create(node_parts& here, command_call call) {
    return here.commands.find("cluster create")->run({.arguments = std::move(call.args)});
}

task<json> api_clone(node_parts& here, command_call call) {
    std::string by = call.args.value("by", std::string());
    return here.commands.find("standby clone")->run({.by = by, .arguments = std::move(call.args)});
}

task<survey> survey_members(local_node& here) {
    return survey_members(here.services.cluster, here.services.peers);
}

task<json> cancel_planned(node_parts& here, json operation, json args) {
    const bool dry_run = args.value("dry_run", false);
    const std::string what =
        "the planned switchover to \"" + operation["to"].get<std::string>() + "\"";
    const planned_switchover plan = *here.state()->planned;
    if (!dry_run) {
        forget_planned order{plan.id};
        const auto gone = co_await here.core.request(std::move(order), commit_limit);
        if (!gone) co_return refuse(gone.error());
        here.tell({severity::notice,
                   "switchover_cancelled",
                   what + " was cancelled by " + args.value("by", std::string()),
                   {}});
    }
    co_return answer({{"operation", std::move(operation)},
                      {"aborted", !dry_run},
                      {"dry_run", dry_run},
                      {"text", (dry_run ? "would cancel " : "cancelled ") + what}});
}

}  // namespace repld
