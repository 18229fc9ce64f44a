// Attributes that an operator changes, and outages that the cluster must survive by itself (R44 to
// R46).
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

constexpr duration restore_interval = std::chrono::milliseconds(1500);
// At the end of an outage, a commit must have been acknowledged this recently.
constexpr duration writes_flow_within = std::chrono::seconds(1);

}  // namespace

void world::set_attribute(const fault& f, bool on) {
    const host* h = machine_of(f.a);
    if (h == nullptr) return;
    change_member change{f.a};
    if (f.kind == fault_kind::drain_node) change.drained = on;
    if (f.kind == fault_kind::exclude_node) change.no_sync = on;
    if (f.kind == fault_kind::demote_node) change.priority = on ? 0 : h->setup.priority;
    if (f.kind == fault_kind::move_node)
        change.location = what_.hosts.at((on ? f.b : f.a) - 1).location;
    operation o;
    o.given_at = now_;
    o.text = on ? sentence(f) : "reverted: " + sentence(f);
    o.what = change;
    o.tries_max = 1;
    ask(std::move(o));
}

void world::stop_drained(const fault& f) {
    host* h = machine_of(f.a);
    if (h != nullptr && h->on && h->daemon.core && h->daemon.core->durable().is_out_of_service())
        crash_postmaster(*h, {});
}

const member* world::changed_member() const {
    if (!register_.committed()) return nullptr;
    for (const member& m : register_.committed()->value.members) {
        const host_setup& setup = what_.hosts.at(m.id - 1);
        const bool changed =
            m.drained || m.no_sync || m.priority != setup.priority || m.location != setup.location;
        if (changed && !m.leaving) return &m;
    }
    return nullptr;
}

void world::restore_attributes() {
    const member* m = changed_member();
    if (m == nullptr || now_ - restore_asked_ < restore_interval) return;
    restore_asked_ = now_;
    const host_setup& setup = what_.hosts.at(m->id - 1);
    change_member change{m->id};
    change.location = setup.location;
    if (setup.data) {
        change.priority = setup.priority;
        change.drained = change.no_sync = false;
    }
    operation o;
    o.given_at = now_;
    o.text = "restore the attributes of " + m->name;
    o.what = change;
    o.tries_max = 1;
    ask(std::move(o));
}

void world::begin_outage(const fault& f) {
    before_outage_.reset();
    if (!why_not_healthy()) before_outage_ = register_.committed()->value;
    for (host& h : hosts_)
        if ((static_cast<std::uint64_t>(f.amount) >> (h.id - 1) & 1U) != 0)
            machine_off(h, f.lasts + writes_flow_within);
}

void world::end_outage() {
    if (!before_outage_) return;
    const bool has_successor = std::ranges::any_of(before_outage_->members, [&](const member& m) {
        return m.electable() && m.id != before_outage_->leader;
    });
    if (has_successor && now_ - last_acknowledged_ > writes_flow_within)
        return find(checker::availability,
                    "no writes are acknowledged: " + why_not_healthy().value_or("all looks well"));
    const member* primary = before_outage_->find(register_.committed()->value.leader);
    if (primary != nullptr && primary->drained)
        find(checker::availability, primary->name + " is drained, and was promoted");
}

}  // namespace repld::sim
