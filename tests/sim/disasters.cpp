// Hosts that are lost for good, and an operator who does what the core recommends. Checks that this
// ends with exactly one primary (R43), also when the lost hosts return (R41).
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using step = remedy::step;

constexpr duration exit_look_interval = std::chrono::milliseconds(100);
// The operator acts on a recommendation that has not changed for this long.
constexpr duration operator_patience = std::chrono::seconds(4);
constexpr duration stays_primary = std::chrono::milliseconds(2500);

std::uint64_t bit_of(const host& h) {
    return std::uint64_t{1} << (h.id - 1);
}

}  // namespace

// A member that nobody is removing, whose server can start without another one and has not
// strayed (R26).
bool world::has_usable_data(const host& h) const {
    const durable_state& state = h.daemon.core ? h.daemon.core->durable() : h.disk.content;
    if (register_.may_go(h.id)) return false;
    if (state.state() != nullptr && is_of_another(*state.state(), h.id, h.pg.strayed)) return false;
    if (is_of_another(register_.committed()->value, h.id, h.pg.strayed)) return false;
    return h.setup.data && !h.is_copy && !h.lost && state.self() != nullptr &&
           h.disk.content.self() != nullptr && !state.self()->leaving && !state.rejoining &&
           h.pg.is != condition::absent && !h.pg.half_rewound && !h.pg.needs_source &&
           !h.pg.lacks_wal && !h.pg.foreign;
}

void world::lose_hosts(const fault& f) {
    operator_acts_ = true;
    for (host& h : hosts_) {
        if ((static_cast<std::uint64_t>(f.amount) & bit_of(h)) == 0 || h.is_copy) continue;
        h.lost = true;
        h.lost = std::any_of(hosts_.begin(), hosts_.end(),
                             [&](const host& other) { return has_usable_data(other); });
        if (!h.lost) continue;
        tell(h.name, "is lost");
        machine_off(h, {});
    }
}

// What the operator has given up is not judged any more.
bool world::is_waived(checker by) const {
    switch (by) {
        case checker::era:
        case checker::no_exit:
        case checker::crash: return false;
        case checker::p1_leases:
        case checker::p1_writers: return returned_ != 0;
        case checker::p2_lost_write:
        case checker::p3_lost_too_much: return loss_accepted_;
        default: return !forced_era_.empty();
    }
}

void world::order(host& h, decltype(operator_request::what) what, std::string text) {
    operation o;
    o.text = std::move(text) + " on " + h.name;
    o.tries_max = 0;
    operations_.push_back(std::move(o));
    feed(h, operator_request{operations_.size(), std::move(what)});
}

void world::carry_out(const remedy& advised) {
    host& at = *machine_of(advised.at);
    loss_accepted_ |= advised.what >= step::promote_by_force ||
                      (advised.what == step::promote && !advised.newest->value.sync);
    switch (advised.what) {
        case step::none:
        case step::wait:
        case step::no_usable_data:
        case step::join: return;
        case step::resume: return order(at, resume_cluster{false, advised.newest}, "resume");
        case step::resume_by_force:
            fence_by_person(at.id);
            return order(at, resume_cluster{true, advised.newest}, "resume --force");
        case step::promote:
        case step::promote_by_force:
        case step::accept_data_loss:
            return order(
                at,
                stand_for_election{advised.what == step::promote_by_force,
                                   advised.what == step::accept_data_loss, advised.newest,
                                   advised.must_reach},
                advised.what == step::accept_data_loss ? "promote --accept-data-loss" : "promote");
        case step::force_quorum: break;
    }
    for (const node_id id : advised.stop) {
        machine_of(id)->lost = true;
        machine_off(*machine_of(id), {});
    }
    // It is enough to name the voters. Other hosts then return as members.
    node_set lost = advised.lost;
    if (lost_boot_ != nullptr && what_.seed % 2 == 1)
        std::erase_if(lost, [&](node_id id) { return !advised.newest->value.is_voter(id); });
    order(at, force_quorum{lost, {}, "the operator", advised.newest}, "force-quorum");
}

// `cluster explain`, on a host with usable data.
void world::follow_recommendation() {
    node_reports reports;
    node_id asking = 0;
    for (const host& h : hosts_) {
        if (h.is_copy || !h.daemon.core || (returned_ & bit_of(h)) != 0) continue;
        reports[h.id] = h.daemon.core->report();
        if (has_usable_data(h)) asking = h.id;
    }
    if (asking == 0) return;
    const remedy advised = recommend(asking, reports);
    if (const std::pair now(advised.what, advised.at); now != advice_) {
        advice_ = now;
        advice_since_ = now_;
    }
    if (now_ - advice_since_ < operator_patience) return;
    advice_since_ = now_;
    carry_out(advised);
}

void world::boot_lost_hosts() {
    if (lost_boot_ == nullptr || forced_era_.empty()) return;
    if (!boots_at_) boots_at_ = now_ + std::chrono::milliseconds(lost_boot_->amount);
    if (now_ >= *boots_at_ && !reachable_at_) {
        reachable_at_ = now_ + lost_boot_->lasts;
        for (const host& h : hosts_) returned_ |= h.lost ? bit_of(h) : 0;
        fault apart;
        apart.kind = fault_kind::partition;
        apart.amount = static_cast<std::int64_t>(returned_);
        change_links(apart, 1);
        for (host& h : hosts_)
            if (std::exchange(h.lost, false)) machine_on(h);
    }
    if (reachable_at_ && now_ >= *reachable_at_) {
        tell("world", "the hosts that were declared lost reach the others");
        network_.heal();
        lost_boot_ = nullptr;
        healthy_since_.reset();
    }
}

std::optional<std::string> world::why_no_single_primary() const {
    const host* primary = nullptr;
    for (const host& h : hosts_) {
        if (h.is_copy || !h.on || h.pg.is != condition::primary) continue;
        if (primary != nullptr) return primary->name + " and " + h.name + " are both primaries";
        primary = &h;
    }
    // A paused primary needs no lease (R34).
    const bool paused =
        primary != nullptr && primary->daemon.leads && primary->daemon.core->state()->paused;
    if (primary == nullptr || (!paused && !holds_lease(*primary))) {
        std::string text = "nobody leads";
        for (const host& h : hosts_)
            if (h.daemon.core) text += "; " + h.name + ": " + h.daemon.core->view().state;
        return text;
    }
    if (!includes(primary->daemon.core->durable().era(), forced_era_))
        return primary->name + " leads in an earlier era";
    if (lost_boot_ != nullptr && !forced_era_.empty()) return "the lost hosts are yet to return";
    return std::nullopt;
}

void world::look_for_exit() {
    push(happening::look_at_health, now_ + exit_look_interval);
    boot_lost_hosts();
    const auto why = why_no_single_primary();
    const bool hopeless = std::none_of(hosts_.begin(), hosts_.end(),
                                       [&](const host& h) { return has_usable_data(h); });
    if (why && !hopeless && !copied_) {
        ill_because_ = *why;
        healthy_since_.reset();
        return follow_recommendation();
    }
    if (!healthy_since_) healthy_since_ = now_;
    if (now_ - *healthy_since_ < stays_primary) return;
    tell("world", why ? "no host has usable data" : "there is one primary");
    result_.healed = result_.findings.empty();
    ended_ = true;
}

void world::check_era(const host& h, const durable_state& before) {
    const durable_state& now = h.disk.content;
    if (!includes(now.era(), before.era()))
        return find(checker::era, h.name + " went back to an earlier era");
    if (before.other_era && now.accepted != before.accepted &&
        !includes(now.era(), before.other_era->era))
        return find(checker::era, h.name + " accepted a value of an era that it knew to be over");
    forced_era_.merge(now.era());
}

// Nobody consents to a rewind here.
void world::check_rejoin(const host& h) {
    const cluster_state* value = h.daemon.core->state();
    const wal_branch& own = wal_.at(h.pg.place.branch);
    if (value == nullptr || !value->forced || h.pg.half_rewound || own.by_person) return;
    if ((returned_ & bit_of(hosts_[own.writer])) != 0 && own.last_answer > *boots_at_)
        find(checker::era, h.name + " discards writes of the earlier era without consent");
}

}  // namespace repld::sim
