// `replctl cluster slots`: the primary's replication slots, and which standbys could take them
// over.
#include <spdlog/fmt/fmt.h>

#include <set>

#include "api/slots.hpp"
#include "commands/commands.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

// The primary asks every standby.
constexpr duration slots_limit = std::chrono::seconds(20);

std::string copy_state_name(api::copy_state state) {
    return wire_names(state).at(static_cast<std::size_t>(state));
}

cell consumer_cell(const api::slot_status& slot) {
    if (slot.invalid) return {"invalidated", tint::bad};
    if (!slot.consumer.empty()) return printable(slot.consumer);
    return slot.active ? cell("active") : cell("inactive", tint::doubtful);
}

table slot_table(const api::slots_response& answer) {
    std::vector<std::string> header{"Slot", "Type", "Database", "Consumer", "Lag", "Retained"};
    const std::size_t standbys = answer.slots.front().standbys.size();
    for (const api::slot_copy& copy : answer.slots.front().standbys)
        header.push_back(printable(copy.node));
    table rows(std::move(header));
    rows.may_drop({"Type", "Database"});
    for (const api::slot_status& slot : answer.slots) {
        if (slot.standbys.size() != standbys) continue;
        std::vector<cell> row{printable(slot.name),
                              printable(slot.type),
                              printable(slot.database),
                              consumer_cell(slot),
                              bytes_text(static_cast<double>(slot.lag_bytes)),
                              bytes_text(static_cast<double>(slot.retained_bytes))};
        for (const api::slot_copy& copy : slot.standbys)
            row.emplace_back(copy_state_name(copy.state),
                             copy.state == api::copy_state::ready ? tint::good : tint::doubtful);
        rows.add(std::move(row));
    }
    return rows;
}

// Each state is explained once.
std::string slot_legend(const api::slots_response& answer) {
    std::set<std::string> seen;
    std::string text;
    for (const api::slot_status& slot : answer.slots)
        for (const api::slot_copy& copy : slot.standbys) {
            if (copy.detail.empty() || !seen.insert(copy.detail).second) continue;
            text += fmt::format("\n{}: {}\n", copy_state_name(copy.state), printable(copy.detail));
            if (!copy.hint.empty()) text += fmt::format("HINT: {}\n", printable(copy.hint));
        }
    return text;
}

std::string risk_notes(const api::slots_response& answer) {
    std::string text;
    for (const auto& [name, risk] : answer.at_risk)
        text += fmt::format(
            "\nThe consumer of \"{}\" {}{}; see \"replctl cluster "
            "show\".\n",
            printable(name), risk.lost ? "has lost its slot" : "may be ahead and skip changes",
            risk.held ? ", and is locked out" : "");
    return text;
}

// One row for each slot and standby.
table slot_rows(const api::slots_response& answer) {
    table rows({"slot", "type", "database", "plugin", "active", "consumer", "lag_bytes",
                "retained_bytes", "standby", "state"});
    for (const api::slot_status& slot : answer.slots) {
        const auto add = [&](const std::string& standby, const std::string& state) {
            rows.add({printable(slot.name), printable(slot.type), printable(slot.database),
                      printable(slot.plugin), slot.active ? "t" : "f", printable(slot.consumer),
                      fmt::to_string(slot.lag_bytes), fmt::to_string(slot.retained_bytes),
                      printable(standby), state});
        };
        if (slot.standbys.empty()) add("", "");
        for (const api::slot_copy& copy : slot.standbys)
            add(copy.node, copy_state_name(copy.state));
    }
    return rows;
}

exit_code run_slots(session& s) {
    auto [code, answer, result] = ask(s, api::slots_request(), effect::reads, {slots_limit});
    if (!answer) return code;
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(result));
    } else if (s.out.format == output_format::as_csv) {
        s.out.print(slot_rows(*answer));
    } else if (answer->slots.empty()) {
        s.out.print(fmt::format("the primary \"{}\" has no replication slots besides repld's own\n",
                                printable(answer->primary)));
    } else {
        s.out.print(slot_table(*answer));
        s.out.print(s.out.in_context(slot_legend(*answer)));
    }
    if (s.out.format == output_format::as_table) s.out.print_wrapped(risk_notes(*answer));
    return code;
}

exit_code run_acknowledge(session& s, const std::vector<std::string>& names) {
    const api::acknowledge_slots_request request{{names.begin(), names.end()}};
    auto [code, answer, result] = ask(s, request, effect::changes, {slots_limit});
    if (!answer) return code;
    if (s.out.format == output_format::as_json) s.out.print(pretty(result));
    for (const std::string& name : answer->acknowledged)
        if (s.out.format != output_format::as_json)
            s.out.print(fmt::format("acknowledged slot \"{}\"\n", printable(name)));
    return code;
}

}  // namespace

void add_cluster_slots(CLI::App* group, command& chosen) {
    auto* slots = add_command(
        group, "slots", "List the replication slots and the standbys that could take them over.",
        "replctl cluster slots");
    auto names = std::make_shared<std::vector<std::string>>();
    slots
        ->add_option("--acknowledge", *names,
                     "end the warning that this slot's consumer may skip changes, and let it in")
        ->type_name("SLOT");
    on_parsed(slots, chosen, names, [](session& s, const std::vector<std::string>& typed) {
        return typed.empty() ? run_slots(s) : run_acknowledge(s, typed);
    });
}

}  // namespace repld::cli
