// Operands, lengths and amounts of random faults.
#include <algorithm>

#include "generate.hpp"
#include "text_forms.hpp"

namespace repld::sim {

namespace {

using namespace std::chrono_literals;

std::vector<node_id> nodes_where(const schedule& s, bool (*fits)(const host_setup&)) {
    std::vector<node_id> found;
    for (std::size_t i = 0; i < s.hosts.size(); ++i)
        if (fits(s.hosts[i])) found.push_back(static_cast<node_id>(i + 1));
    return found;
}

// Node 1 has the lease at first: the faults of a leader tell most.
node_id some_node(const std::vector<node_id>& among, dice& d) {
    return among.front() == 1 && d.percent(25) ? 1 : among[d.below(among.size())];
}

// Within a heartbeat, about a lease, or long: defects live at the borders of a lease.
duration some_length(const schedule& s, dice& d) {
    const auto lease = s.settings.lease_duration / 1ms;
    switch (d.below(4)) {
        case 0: return d.ms(20, s.settings.heartbeat_interval / 1ms * 2);
        case 1: return d.ms(lease / 2, lease * 3 / 2);
        case 2: return d.ms(lease, lease * 3);
        default: return d.ms(50, 4000);
    }
}

// The milliseconds that a kind asks for.
std::int64_t some_amount(fault_kind kind, const schedule& s, dice& d) {
    switch (kind) {
        case fault_kind::kill_daemon:
        case fault_kind::stop_daemon:
        case fault_kind::kill_guard:
        case fault_kind::kill_both:
        case fault_kind::state_rolled_back:
        case fault_kind::host_restored:
            return d.percent(50) ? d.between(5, 400) : d.between(100, 2500);
        case fault_kind::reboot:
        case fault_kind::power_cut_all: return d.between(300, 3000);
        case fault_kind::kill_postmaster: return d.percent(60) ? 0 : d.between(1, 900);
        case fault_kind::wall_jump: return d.between(-5000, 5000);
        case fault_kind::disk_slow: return d.between(50, 1500);
        case fault_kind::flap_link: return d.between(50, 900);
        case fault_kind::slow_link: return d.between(20, 3000);
        case fault_kind::delay_kind: return d.between(50, 4000);
        case fault_kind::slow_promotion: return d.between(200, 3000);
        case fault_kind::slow_reload: return d.between(50, 2500);
        case fault_kind::pause_cluster: return d.percent(50) ? 0 : d.between(500, 3000);
        case fault_kind::set_lease:
            return std::max<std::int64_t>(s.settings.lease_duration / 1ms, 1000) +
                   d.one_of<std::int64_t>({-300, 300, 1000, 3000, 6000});
        default: return 0;
    }
}

std::int64_t some_nodes(const schedule& s, dice& d) {
    const auto all = (std::int64_t{1} << s.hosts.size()) - 1;
    return d.between(1, all - 1);
}

std::int64_t amount_of(const fault_form& form, const schedule& s, dice& d) {
    if (form.kind == fault_kind::server_quirk)
        return d.between(0, static_cast<std::int64_t>(quirk::count_) - 1);
    if (form.kind == fault_kind::narrow_stream) return d.between(5, 400);
    switch (form.amount) {
        case amount_form::none: return 0;
        case amount_form::milliseconds: return some_amount(form.kind, s, d);
        case amount_form::percent: return d.between(5, 60);
        case amount_form::nodes: return s.hosts.size() < 2 ? 1 : some_nodes(s, d);
        case amount_form::number: return d.between(0, s.hosts.size() > 3 ? 2 : 1);
        case amount_form::vote: return d.between(0, 2);
    }
    return 0;
}

// Which hosts a kind can happen to.
std::vector<node_id> candidates_for(fault_kind kind, const schedule& s) {
    switch (kind) {
        case fault_kind::add_node:
            return nodes_where(s, [](const host_setup& h) { return !h.member; });
        case fault_kind::hang_postgres:
        case fault_kind::kill_postmaster:
        case fault_kind::kill_backend:
        case fault_kind::disk_full:
        case fault_kind::pause_replay:
        case fault_kind::slow_promotion:
        case fault_kind::failing_promotion:
        case fault_kind::slow_reload:
        case fault_kind::slow_stop:
        case fault_kind::promote_by_hand:
        case fault_kind::start_by_hand:
        case fault_kind::features_ask:
        case fault_kind::server_quirk:
        case fault_kind::drill:
        case fault_kind::torn_record:
        case fault_kind::damage_wal:
        case fault_kind::narrow_stream:
        case fault_kind::repairs_diverge:
        case fault_kind::switchover:
        case fault_kind::cut_stream:
        case fault_kind::pause_guard:
        case fault_kind::kill_guard:
        case fault_kind::resume_by_force:
        case fault_kind::drain_node:
        case fault_kind::stop_drained:
        case fault_kind::demote_node:
        case fault_kind::exclude_node:
        case fault_kind::choose_upstream:
            return nodes_where(s, [](const host_setup& h) { return h.data; });
        default: return nodes_where(s, [](const host_setup&) { return true; });
    }
}

}  // namespace

std::optional<fault> random_fault(fault_kind kind, const schedule& on, dice& d) {
    const fault_form& form = form_of(kind);
    const auto among = candidates_for(kind, on);
    fault f;
    f.kind = kind;
    if (form.a == operand::node || form.a == operand::any_node) {
        if (among.empty()) return std::nullopt;
        f.a = some_node(among, d);
        if (form.a == operand::any_node && d.percent(50)) f.a = 0;
    }
    if (form.b == operand::upstream && (among.size() < 2 || d.percent(25))) {
        f.b = 0;
    } else if (form.b == operand::node || form.b == operand::upstream) {
        if (among.size() < 2) return std::nullopt;
        do f.b = among[d.below(among.size())];
        while (f.b == f.a);
    } else if (form.b == operand::message) {
        f.b = static_cast<node_id>(d.below(message_names().size()));
    } else if (form.b == operand::works || form.b == operand::strict) {
        f.b = d.percent(form.b == operand::works ? 70 : 30) ? 1 : 0;
    }
    f.amount = amount_of(form, on, d);
    if (form.lasts) f.lasts = some_length(on, d);
    return f;
}

}  // namespace repld::sim
