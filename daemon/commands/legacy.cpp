#include "commands/legacy.hpp"

#include "commands/table.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

#define COMMAND(name, function, ...) command_handler function;
#include "commands/rows.inc"
#undef COMMAND
std::optional<error> settle_pause(const node_parts& here, json& args);
std::optional<error> settle_switchover(const node_parts& here, json& args);
std::optional<error> settle_voter(const node_parts& here, json& args);

namespace untyped {

using namespace std::chrono_literals;
using namespace api::caller;
using enum api::condition;

constexpr unsigned person = local;
constexpr unsigned people = cluster;
constexpr unsigned member = api::caller::member;
constexpr unsigned anybody = member | reader | joining;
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

}  // namespace repld
