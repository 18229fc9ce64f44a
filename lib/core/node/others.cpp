#include "core/node/others.hpp"

#include "core/assert.hpp"

namespace repld {

namespace {

constexpr duration contact_age_max = std::chrono::seconds(10);

}  // namespace

std::optional<duration> others::silent_for(node_id id) const {
    const auto heard = heard_.find(id);
    if (heard == heard_.end()) return std::nullopt;
    return out_.now() - heard->second;
}

// --- the leader ---------------------------------------------------------------------------------

bool others::follow(const contact& now) {
    const bool news = !contact_ || contact_->under != now.under;
    contact_ = now;
    if (now.report.writable) last_primary_ = now;
    led_at_ = out_.now();
    expects_primary_ = false;
    unsent_.reset();
    expect_wal(false);
    return news;
}

void others::hear_claim(const ballot& under) {
    claimed_leader_ = under.node;
    claimed_at_ = out_.now();
}

bool others::leader_claims() const {
    if (claimed_leader_ == 0 || durable_.state() == nullptr) return false;
    const duration interval = durable_.state()->settings.heartbeat_interval;
    return out_.now() - claimed_at_ < 2 * interval + interval / 2;
}

bool others::fell_silent_as_leader(node_id id) const {
    return claimed_at_ != boot_time{} &&
           heard_.at(id) <= claimed_at_ + durable_.state()->settings.heartbeat_interval;
}

node_id others::leader_to_follow() const {
    if (!contact_ || contact_->leader == durable_.id || !contact_->report.writable ||
        out_.now() - contact_->at > contact_age_max)
        return 0;
    if (in_force(rule::no_thaw) && contact_->under < durable_.promise.to) return 0;
    return contact_->leader;
}

bool others::knows_its_value() const {
    REPLD_ASSERT(contact_.has_value());
    return durable_.accepted && durable_.accepted->under == contact_->under &&
           durable_.accepted->value.version >= contact_->version;
}

void others::forget_closed(const ballot& closed) {
    if (contact_ && durable_.is_closed(contact_->under)) contact_.reset();
    if (claimed_leader_ == closed.node) claimed_leader_ = 0;
}

void others::hear_unsent(const unsent_wal& told) {
    if (!unsent_ || unsent_->at != told.at || unsent_->end != told.end) unsent_ = told;
}

void others::ask_no_more_for_unsent() {
    if (unsent_) unsent_->tried = true;
}

void others::hear_value(const accepted_value& told) {
    if (!shown_ || shown_->older_than(told)) shown_ = told;
}

// --- pauses -------------------------------------------------------------------------------------

bool others::says_removed(node_id own) const {
    const accepted_value& known = newest();
    return known.value.find(own) == nullptr ||
           std::pair(known.under, known.value.version) <
               std::pair(removed_by_.under, removed_by_.version);
}

void others::hear_no_pause(const ballot& under) {
    past_pause_of_ = {};
    if (seen_pause_of_ <= under) seen_pause_of_ = {};
}

// No node is elected during a pause, unless the paused primary is known to be fenced.
bool others::pause_forbids(const accepted_value& newest_value) const {
    if (!newest_value.value.paused || !in_force(rule::paused_elects_nobody)) return false;
    return past_pause_of_.node != newest_value.under.node || past_pause_of_ < newest_value.under;
}

// The leader whose pause prevents elections; 0: none. This node may have missed the pause, and so
// may the paused leader, if it crashed before its own write. Then the answers to a pre-vote have
// told of it.
node_id others::paused_leader() const {
    const cluster_state* known = durable_.state();
    if (known == nullptr) return 0;
    if (!seen_pause_of_.none() && durable_.accepted->under <= seen_pause_of_)
        return seen_pause_of_.node;
    return known->paused ? known->leader : 0;
}

term_number others::paused_term_of(node_id leader) const {
    return seen_pause_of_.node == leader ? seen_pause_of_.term : 0;
}

void others::forget() {
    forget_era();
    heard_.clear();
    last_primary_.reset();
}

void others::forget_era() {
    contact_.reset();
    unsent_.reset();
    shown_.reset();
    removed_by_ = {};
    claimed_leader_ = 0;
    seen_pause_of_ = past_pause_of_ = {};
}

}  // namespace repld
