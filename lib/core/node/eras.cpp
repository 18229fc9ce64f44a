#include "core/node/eras.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/assert.hpp"

namespace repld {

namespace {

constexpr duration notice_interval = std::chrono::seconds(1);

// The value that an answer carries, if its kind has one.
std::optional<accepted_value>* value_in(message& body) {
    if (auto* m = std::get_if<prevote_answer>(&body)) return &m->newer;
    if (auto* m = std::get_if<promise_answer>(&body)) return &m->accepted;
    if (auto* m = std::get_if<readmit_answer>(&body)) return &m->accepted;
    return nullptr;
}

// A vote from another era counts. What its sender has accepted or heard there does not.
void strip(message& body) {
    if (auto* value = value_in(body)) value->reset();
    if (auto* m = std::get_if<prevote_answer>(&body)) {
        m->written.reset();
        m->could_lead = m->can_serve = false;
    }
    if (auto* m = std::get_if<grant_answer>(&body)) {
        m->accepted_under = {};
        m->version = 0;
        m->accepted_leader = 0;
    }
}

era_id overridden_by(const message& body) {
    std::optional<waiver> waived;
    if (const auto* m = std::get_if<prevote_request>(&body)) waived = m->waived;
    if (const auto* m = std::get_if<prepare>(&body)) waived = m->waived;
    return waived ? waived->overrides : era_id{};
}

}  // namespace

std::string describe_other_era(const durable_state& state) {
    REPLD_ASSERT(state.other_era.has_value());
    const std::string& other = state.other_era->leader;
    if (includes(state.other_era->era, state.era()))
        return fmt::format(
            "a quorum was forced without this node, and the cluster continues with \"{}\"", other);
    return fmt::format(
        "a quorum was forced both here and on the side of \"{}\"; neither side accepts writes "
        "until an operator chooses one",
        other);
}

eras::eras(outbox& out, standing& role, others& heard, const rounds& rounds, reign& reign)
    : out_(out),
      durable_(out.durable()),
      standing_(role),
      others_(heard),
      rounds_(rounds),
      reign_(reign) {}

era_notice eras::notice_from(const cluster_state* value, node_id id, era_id era) const {
    if (const member* m = value->find(id)) return {std::move(era), m->name, m->address};
    return {std::move(era), quoted_name(nullptr, id), {}};
}

bool eras::admits(message_received& m) {
    if (const auto* notice = std::get_if<era_notice>(&m.body)) {
        learn(*notice, false);
        if (m.from.era != durable_.era() && includes(notice->era, durable_.era()))
            others_.hear_later_era();
        return false;
    }
    const cluster_state* own = durable_.state();
    if (own == nullptr || !in_force(rule::eras)) return true;
    const auto* offer = std::get_if<accept>(&m.body);
    era_id theirs = offer != nullptr ? offer->value.era() : m.from.era;
    const era_id mine = own->era();
    if (theirs == mine && !durable_.other_era) return true;
    learn(notice_from(offer != nullptr ? &offer->value : own, m.from.from, theirs),
          offer != nullptr || std::holds_alternative<heartbeat>(m.body));
    if (value_in(m.body) != nullptr || std::holds_alternative<grant_answer>(m.body)) {
        // R24: a node whose state went back may have forgotten a value of the later era.
        const bool catches_up =
            std::holds_alternative<readmit_answer>(m.body) && includes(theirs, mine);
        if (theirs != mine && !catches_up) strip(m.body);
        return true;
    }
    if (std::holds_alternative<readmit_request>(m.body)) return true;
    theirs.merge(overridden_by(m.body));
    if (!includes(theirs, mine))
        out_.post(m.from.from, notice_from(own, own->leader, mine));
    else if (durable_.other_era && !includes(theirs, durable_.other_era->era))
        out_.post(m.from.from, *durable_.other_era);
    else
        return true;
    return false;
}

void eras::hear(const replaced_after_force& e) {
    if (durable_.state() == nullptr) return;
    era_id later = durable_.era();
    later.insert(unknown_era);
    learn(notice_from(durable_.state(), e.by, std::move(later)), false);
    others_.hear_later_era();
}

void eras::hear(const era_notice& notice) {
    learn(notice, false);
    if (notice.era != durable_.era() && includes(notice.era, durable_.era()))
        others_.hear_later_era();
}

// `expected`: its leader is about to send the value that brings the era, so there is no alarm.
void eras::learn(const era_notice& heard, bool expected) {
    if (durable_.state() == nullptr || durable_.has_left() || !in_force(rule::eras)) return;
    era_notice other = heard;
    if (durable_.other_era) {
        if (includes(durable_.other_era->era, heard.era)) return;
        other.era.insert(durable_.other_era->era.begin(), durable_.other_era->era.end());
    }
    if (includes(durable_.era(), heard.era)) return;
    out_.change().other_era = std::move(other);
    out_.write();
    others_.forget_era();
    standing_.give_way();
    if (!expected || !includes(heard.era, durable_.era()))
        out_.say(severity::error, "era_ended", describe_other_era(durable_));
}

void eras::time_passes() {
    if (durable_.other_era && standing_.leads() && rounds_.sent_value().era() == durable_.era())
        reign_.stop(describe_other_era(durable_), out_.now());
    const cluster_state* own = durable_.state();
    if (own == nullptr || !own->forced || out_.now() < next_notice_ || durable_.has_left()) return;
    next_notice_ = out_.now() + notice_interval;
    for (const member& m : own->lost_members())
        out_.post(m.id, notice_from(own, own->leader, own->era()));
}

}  // namespace repld
