// The text form of a schedule; text_read.hpp reads it back.
#include <algorithm>
#include <array>

#include "core/units.hpp"
#include "schedule.hpp"
#include "text_forms.hpp"

namespace repld::sim {

namespace {

constexpr std::array<const char*, static_cast<std::size_t>(weakness::count_)> weakness_names{
    "reload_taken_for_effect",  "position_understated",
    "position_of_upstream",     "guard_off",
    "token_survives_copy",      "old_daemon_survives",
    "postgres_picks_timelines", "no_boot_rule",
    "fence_leaves_backends",    "catch_up_counts",
    "gaps_not_archived",        "gaps_archived_at_once",
    "archive_not_asked",        "keeps_stop_position",
    "rewind_marker_ignored",    "closed_server_waits",
    "name_not_withheld",        "wal_not_compared"};

std::string node_text(node_id id) {
    return "n" + std::to_string(id);
}

std::string milliseconds_text(std::int64_t amount) {
    const std::string text = format_duration(std::chrono::milliseconds(std::abs(amount)));
    return amount < 0 ? "-" + text : text;
}

std::string nodes_text(std::int64_t mask) {
    std::string text;
    for (node_id id = 1; id < 63; ++id) {
        if ((mask >> (id - 1) & 1) == 0) continue;
        if (!text.empty()) text += ",";
        text += node_text(id);
    }
    return text;
}

void put_operand(std::string& line, operand form, node_id value) {
    switch (form) {
        case operand::none: return;
        case operand::node: line += " " + node_text(value); return;
        case operand::any_node: line += value == 0 ? " any" : " " + node_text(value); return;
        case operand::message: line += " " + std::string(message_names()[value]); return;
        case operand::works: line += value != 0 ? " works" : " fails"; return;
        case operand::strict:
            if (value != 0) line += " strict";
            return;
        case operand::upstream: line += value == 0 ? " primary" : " " + node_text(value); return;
    }
}

void put_amount(std::string& line, amount_form form, std::int64_t amount) {
    switch (form) {
        case amount_form::none: return;
        case amount_form::milliseconds: line += " " + milliseconds_text(amount); return;
        case amount_form::percent: line += " " + std::to_string(amount) + "%"; return;
        case amount_form::nodes: line += " " + nodes_text(amount); return;
        case amount_form::number: line += " " + std::to_string(amount); return;
        case amount_form::vote:
            line += amount == 0 ? " automatic" : amount == 1 ? " always" : " never";
            return;
    }
}

std::string fault_text(const fault& f) {
    const fault_form& form = form_of(f.kind);
    std::string line = "at " + format_duration(f.at) + " " + std::string(form.name);
    put_operand(line, form.a, f.a);
    // The word "strict" reads better behind the number.
    if (form.b != operand::strict) put_operand(line, form.b, f.b);
    put_amount(line, form.amount, f.amount);
    if (form.b == operand::strict) put_operand(line, form.b, f.b);
    if (form.lasts && f.lasts > duration::zero()) line += " for " + format_duration(f.lasts);
    return line + "\n";
}

std::string hosts_text(const std::vector<host_setup>& hosts) {
    const auto data = std::count_if(hosts.begin(), hosts.end(), [](auto& h) { return h.data; });
    const auto witnesses = static_cast<std::ptrdiff_t>(hosts.size()) - data;
    std::string text = "topology " + std::to_string(data) + " data";
    if (witnesses > 0) text += " " + std::to_string(witnesses) + " witness";
    text += "\n";
    for (std::size_t i = 0; i < hosts.size(); ++i) {
        const host_setup& host = hosts[i];
        host_setup usual;
        usual.data = static_cast<std::ptrdiff_t>(i) < data;
        if (host == usual) continue;
        text += "host " + node_text(static_cast<node_id>(i + 1));
        if (host.data != usual.data) text += host.data ? " data" : " witness";
        if (!host.member) text += " spare";
        if (host.priority != usual.priority) text += " priority " + std::to_string(host.priority);
        if (host.location != usual.location) text += " location " + host.location;
        if (host.rate_ppm != 0) text += " rate " + std::to_string(host.rate_ppm) + "ppm";
        if (host.disk_delay != usual.disk_delay)
            text += " disk " + format_duration(host.disk_delay);
        text += "\n";
    }
    return text;
}

std::string noise_text(const schedule& what) {
    const schedule usual;
    std::string text;
    if (what.delay_min != usual.delay_min || what.delay_max != usual.delay_max)
        text += "delay " + format_duration(what.delay_min) + " " + format_duration(what.delay_max) +
                "\n";
    if (what.loss != 0) text += "loss " + std::to_string(what.loss) + "\n";
    if (what.duplicates != 0) text += "duplicates " + std::to_string(what.duplicates) + "\n";
    if (what.write_interval != usual.write_interval)
        text += "writes every " + format_duration(what.write_interval) + "\n";
    return text;
}

}  // namespace

std::string to_text(const schedule& what) {
    std::string text = "seed " + std::to_string(what.seed) + "\n" + hosts_text(what.hosts);
    const auto rows = list_settings(what.settings);
    for (const auto& row : rows)
        if (row.value != row.default_value) text += "set " + row.key + " " + row.value + "\n";
    if (!what.guard) text += "guard off\n";
    text += noise_text(what);
    for (std::size_t i = 0; i < what.rules_off.size(); ++i)
        if (what.rules_off.test(i)) text += "without rule " + name_of(static_cast<rule>(i)) + "\n";
    for (std::size_t i = 0; i < what.weaknesses.size(); ++i)
        if (what.weaknesses.test(i))
            text += "with weakness " + name_of(static_cast<weakness>(i)) + "\n";
    for (const fault& f : what.faults) text += fault_text(f);
    text += "calm at " + format_duration(what.calm_at) + "\n";
    if (what.patience != schedule{}.patience)
        text += "patience " + format_duration(what.patience) + "\n";
    return text;
}

std::string name_of(fault_kind kind) {
    return std::string(form_of(kind).name);
}

std::string name_of(weakness w) {
    return weakness_names.at(static_cast<std::size_t>(w));
}

std::string name_of(checker c) {
    switch (c) {
        case checker::p1_leases: return "P1 leases";
        case checker::p1_writers: return "P1 writers";
        case checker::p2_lost_write: return "P2 lost write";
        case checker::p3_lost_too_much: return "P3 lost too much";
        case checker::p4_clock: return "P4 clock";
        case checker::p5_not_healed: return "P5 not healed";
        case checker::register_lost_value: return "register value";
        case checker::register_promise_back: return "register promise";
        case checker::invariant_sync_set: return "synchronous set";
        case checker::cascade: return "cascade";
        case checker::archive: return "archive";
        case checker::era: return "era";
        case checker::no_exit: return "no exit";
        case checker::availability: return "availability";
        case checker::repointed: return "repointed";
        case checker::half_rewound: return "half-rewound start";
        case checker::not_rejoined: return "not rejoined";
        case checker::crash: return "crash";
    }
    return "?";
}

}  // namespace repld::sim
