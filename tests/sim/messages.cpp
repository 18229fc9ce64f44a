// Messages between daemons. They are addressed to a node id: the machines that bear it, the copy of
// a host too, all get them.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

void world::send_message(host& from, send s) {
    check_answer(from, s.body);
    if (ended_) return;
    std::size_t receivers = 0;
    for (const host& to : hosts_) receivers += to.id == s.to && to.on ? 1 : 0;
    for (host& to : hosts_) {
        if (to.id != s.to || !to.on || &to == &from) continue;
        auto fate = network_.route(from.index, to.index, s.body.index(), quiet_network_);
        if (fate.copies != 0 && direction_ != nullptr && direction_->route) {
            const auto takes = direction_->route(from.id, to.id, s.body);
            fate = {{takes.value_or(duration::zero())}, takes ? 1U : 0U};
        }
        for (unsigned i = 0; i < fate.copies; ++i) {
            const bool last = receivers == 1 && i + 1 == fate.copies;
            auto parcel = last ? message_received{std::move(s.from), std::move(s.body)}
                               : message_received{s.from, s.body};
            push(happening::message_arrives, now_ + fate.after[i] + round_trip(from, to) / 2,
                 to.index, messages_.put({from.index, std::move(parcel)}));
        }
    }
}

// R4, R17: after a positive answer under one ballot there is none under a lower one, with
// any events in between, as long as nobody put an older state file back.
void world::check_answer(host& h, const message& body) {
    ballot under{};
    if (const auto* granted = std::get_if<grant_answer>(&body); granted && granted->granted)
        under = granted->under;
    else if (const auto* promise = std::get_if<promise_answer>(&body); promise && promise->promised)
        under = promise->under;
    if (under.none()) return;
    if (const auto* granted = std::get_if<grant_answer>(&body);
        granted != nullptr && h.asked_closed.contains({under, granted->round}))
        return find(
            checker::register_promise_back,
            h.name + " grants under ballot " + to_string(under) + ", which it has closed before");
    if (under < h.answered)
        return find(checker::register_promise_back, h.name + " answers ballot " + to_string(under) +
                                                        " after it has answered " +
                                                        to_string(h.answered));
    h.answered = under;
}

// R10: a round after its ballot was closed here is not to be granted. An answer may still wait
// for the disk meanwhile, so the round counts, not the moment of the answer.
void world::note_round(host& to, const message& body) {
    ballot under{};
    round_number round = 0;
    if (const auto* a = std::get_if<accept>(&body)) {
        under = a->under;
        round = a->round;
    } else if (const auto* b = std::get_if<heartbeat>(&body)) {
        under = b->under;
        round = b->round;
    } else {
        return;
    }
    round_number& open = to.asked_open[under];
    if (!to.daemon.core->durable().is_closed(under))
        open = std::max(open, round);
    else if (round > open)
        to.asked_closed.emplace(under, round);
}

void world::message_arrives(host& to, const entry& e) {
    const auto [from, parcel] = messages_.take(e.slot);
    if (!to.on || !to.daemon.core || !network_.passes(from, to.index)) return;
    note_round(to, parcel.body);
    feed(to, parcel);
}

}  // namespace repld::sim
