// R24: which nodes may speak, and how a node whose state went back is admitted again.
#include "core/node/identity.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>

#include "core/quorum.hpp"

namespace repld {

namespace {

constexpr std::size_t starts_max = 32;
constexpr duration readmit_interval = std::chrono::milliseconds(500);
// A daemon that took its guard over waits so long for its peers; they answer within milliseconds.
constexpr duration peers_say_limit = std::chrono::milliseconds(150);

// Ballots are compared only within an era (R41).
bool supersedes(const accepted_value& told, const accepted_value& own) {
    const era_id theirs = told.value.era();
    return theirs == own.value.era() ? own.older_than(told) : includes(theirs, own.value.era());
}

}  // namespace

identity::identity(const node_config& config, outbox& out, standing& role, own_server& postgres,
                   const others& heard, voter& votes, rounds& rounds, reign& reign)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      others_(heard),
      voter_(votes),
      rounds_(rounds),
      reign_(reign),
      unadmitted_(in_force(rule::identity) && durable_.machine_id != config.machine_id),
      started_(now_),
      began_outside_(!durable_.accepted) {}

void identity::start() {
    started_ = now_;  // no message could arrive between the reading of the state and this
    count_start();
    // The generation stays: raised by a start, it would hide that the state went back.
    out_.write_as_it_is();
    if (durable_.went_back) begin_readmission();
    asks_until_ = now_ + std::max<duration>(durable_.grant_max, std::chrono::seconds(1));
}

void identity::count_start() {
    durable_state& kept = out_.change();
    if (kept.boot != 0) {
        kept.starts.push_back({kept.boot, kept.start, kept.generation});
        if (kept.starts.size() > starts_max) kept.starts.erase(kept.starts.begin());
    }
    ++kept.boot;
    kept.start = out_.random();
}

void identity::time_passes() {
    if (readmission_) ask_for_readmission();
    ask_what_is_remembered();
}

void identity::wake(alarm& next) const {
    if (readmission_) next.at(readmission_->ask_again);
    if (now_ < asks_until_) next.at(ask_again_);
    if (standing_.leads() && reign_.is_reclaiming()) next.at(started_ + peers_say_limit);
}

// For a node that has left: another cluster starts without anything of the previous one. The
// numbers that identify this installation go on.
void identity::leave_cluster() {
    durable_state fresh;
    fresh.id = durable_.id;
    fresh.identity = durable_.identity;
    fresh.machine_id = durable_.machine_id;
    fresh.boot = durable_.boot;
    fresh.generation = durable_.generation;
    fresh.starts = durable_.starts;
    fresh.start = durable_.start;
    out_.change() = std::move(fresh);
    readmission_.reset();
}

bool identity::admits(const envelope& from, const message& body) {
    if (from.from == 0 || from.from == config_.id || from.cluster != durable_.cluster ||
        from.system_identifier != durable_.system_identifier)
        return false;
    if (in_force(rule::identity) && durable_.state() != nullptr) {
        const member* known = durable_.state()->find(from.from);
        if (known != nullptr && known->identity != from.identity) return false;
    }
    peer_memory& memory = out_.change().peers[from.from];
    const bool same = memory.identity == from.identity;
    // A node that asks to be admitted again admits that its numbers went back. They do not count
    // yet.
    const bool asks = std::holds_alternative<readmit_request>(body) ||
                      std::holds_alternative<readmit_answer>(body);
    if (same && in_force(rule::generation) && !asks &&
        (from.boot < memory.boot || from.generation < memory.generation ||
         (from.boot == memory.boot && from.start != memory.start && memory.start != 0))) {
        // The message is late, or its sender's state went back. A sender whose state went back
        // learns that from the numbers in an answer. Without an answer it would ask for ever.
        const bool question = std::holds_alternative<prevote_request>(body) ||
                              std::holds_alternative<prepare>(body) ||
                              std::holds_alternative<accept>(body) ||
                              std::holds_alternative<heartbeat>(body);
        if (question) hear(from, readmit_request{});
        // R19: the opinion binds nobody. A candidate whose question is late would wait for it.
        return std::holds_alternative<prevote_request>(body) && from.boot == memory.boot &&
               from.start == memory.start;
    }
    const bool news = !same || from.boot > memory.boot;  // another start, not a count alone
    if (news || from.generation > memory.generation) {
        if (!same || from.boot >= memory.boot) memory.start = from.start;
        memory.boot = same ? std::max(memory.boot, from.boot) : from.boot;
        memory.generation = same ? std::max(memory.generation, from.generation) : from.generation;
        memory.identity = from.identity;
        if (news)
            out_.write_later();
        else
            out_.write_at_leisure();
    }
    if (in_force(rule::generation) && !durable_.went_back && went_back(from))
        note_own_rollback(from);
    return true;
}

// Does the sender remember a write of this node that this node's state does not contain? Compared
// within the daemon start of that write, so that later writes cannot hide the loss.
bool identity::went_back(const envelope& from) const {
    if (from.remembers > durable_.generation || from.remembers_boot > durable_.boot) return true;
    if (from.remembers_boot == 0) return false;
    if (from.remembers_boot == durable_.boot) return from.remembers_start != durable_.start;
    for (const start_record& known : durable_.starts)
        if (known.boot == from.remembers_boot)
            return known.start != from.remembers_start || from.remembers > known.generation;
    return false;  // older than the starts that are kept
}

void identity::note_own_rollback(const envelope& from) {
    // A state that had no value at the start is no backup: the peer remembers the replaced host.
    if (began_outside_)
        out_.say(severity::info, "",
                 "this node replaces a member, and will not vote until a majority has responded "
                 "and one lease has passed");
    else
        out_.say(
            severity::error, "state_went_back",
            fmt::format(
                "the state directory is older than {} remembers, as after a restore from backup; "
                "this node will not vote until a majority has responded and one lease has passed",
                durable_.name_of(from.from)),
            {{"own_generation", std::to_string(durable_.generation)},
             {"remembered", std::to_string(from.remembers)}});
    out_.change().went_back = true;
    out_.write();
    begin_readmission();
    // It took its lead up from a state that may be older than the agreed one.
    if (standing_.leads()) reign_.stop("the state directory of this node is outdated", now_);
}

// --- the memory of the others ------------------------------------------------------------------

// R24: the numbers in any answer show whether this state is the one that the others remember. This
// node asks, because otherwise it might hear from them too late.
void identity::ask_what_is_remembered() {
    if (now_ >= asks_until_ || now_ < ask_again_ || !in_force(rule::generation)) return;
    ask_again_ = now_ + readmit_interval;
    std::set<node_id> silent;
    for (const node_id id : rounds_.everybody()) silent.insert(id);
    for (const auto& [id, memory] : durable_.peers) silent.insert(id);
    silent.erase(config_.id);
    std::erase_if(silent, [this](node_id id) { return others_.silent_for(id); });
    if (silent.empty()) asks_until_ = now_;
    for (const node_id id : silent) out_.post(id, readmit_request{});
}

bool identity::peers_had_their_say() const {
    if (!in_force(rule::generation) || now_ - started_ >= peers_say_limit) return true;
    const auto all = rounds_.everybody();
    return std::all_of(all.begin(), all.end(),
                       [this](node_id id) { return id == config_.id || others_.silent_for(id); });
}

void identity::hear(const envelope& from, const readmit_request& m) {
    readmit_answer answer;
    answer.attempt = m.attempt;
    if (const auto it = durable_.peers.find(from.from); it != durable_.peers.end()) {
        answer.boot = it->second.boot;
        answer.generation = it->second.generation;
    }
    answer.promised = std::max(durable_.promise.to, durable_.floor);
    answer.longest_lease = std::max(durable_.grant_max, voter_.granted_figure());
    answer.accepted = durable_.accepted;
    out_.post(from.from, answer, voter_.newest_write());
}

// --- admitted again -----------------------------------------------------------------------------

void identity::begin_readmission() {
    const duration lease = std::max(
        durable_.grant_max, durable_.state() != nullptr ? durable_.state()->settings.lease_duration
                                                        : cluster_settings{}.lease_duration);
    readmission_ = readmission{};
    readmission_->attempt = out_.random();
    readmission_->since = now_;
    readmission_->not_before = now_ + lease;
    standing_.give_way();
}

void identity::hear(const envelope& from, const readmit_answer& m) {
    if (!readmission_ || m.attempt != readmission_->attempt) return;
    readmission_->told[from.from] = m;
    // The lease that this node forgot to have granted may be longer than the one it remembers.
    readmission_->not_before =
        std::max(readmission_->not_before, readmission_->since + m.longest_lease);
}

// R25: a restore of the state file may have restored older data too, and the lost state may have
// recorded a replaced data directory. So the data do not count. The exception is the leader when
// all of S must promise: S then guarantees only the leader's data, and without this node no
// election would ever succeed. Then all data nodes are asked for WAL that it may lack
// (vote_count::judge_unsure).
bool identity::data_may_have_gone_back() const {
    if (config_.role != node_role::data || !in_force(rule::void_in_s)) return false;
    if (!durable_.accepted || !durable_.accepted->value.sync) return true;
    const synchronous_set& set = *durable_.accepted->value.sync;
    if (!set.members.contains(config_.id) || set.slack() > 0) return true;
    return in_force(rule::unsure_asks_everybody) && durable_.accepted->value.leader != config_.id;
}

void identity::ask_for_readmission() {
    if (now_ >= readmission_->ask_again) {
        readmission_->ask_again = now_ + readmit_interval;
        const readmit_request question{readmission_->attempt};
        out_.post_all(rounds_.everybody(), question);
        // The state may be older than this node's membership.
        std::set<node_id> strangers;
        for (const auto& [id, memory] : durable_.peers) strangers.insert(id);
        for (const auto& [id, answer] : readmission_->told)
            if (answer.accepted)
                for (const member& m : answer.accepted->value.members) strangers.insert(m.id);
        strangers.erase(config_.id);
        for (const node_id id : strangers)
            if (durable_.state() == nullptr || durable_.state()->find(id) == nullptr)
                out_.post(id, question);
    }
    if (now_ < readmission_->not_before) return;
    accepted_value basis = durable_.accepted.value_or(accepted_value{});
    for (const auto& [id, answer] : readmission_->told)
        if (answer.accepted && supersedes(*answer.accepted, basis)) basis = *answer.accepted;
    // A majority without this node itself. A candidate that got a forgotten promise needed a
    // majority too, so at least one of these nodes knows that ballot.
    const auto told = [this](node_id id) {
        return readmission_->told.contains(id) ? ballot_answer::yes : ballot_answer::none;
    };
    voter_set asked = basis.value.voters;
    if (basis.value.next_voters)
        asked.insert(basis.value.next_voters->begin(), basis.value.next_voters->end());
    asked.erase(config_.id);
    if (now_ < forced_until_) {
        // R39: the operator has declared the silent nodes lost.
    } else if (asked.empty()) {
        // This node is the only voter: the others never promised or granted anything, but they have
        // accepted values.
        std::size_t members = 0;
        for (const member& m : basis.value.members) members += m.id != config_.id ? 1 : 0;
        const auto members_told =
            std::count_if(readmission_->told.begin(), readmission_->told.end(),
                          [&](const auto& t) { return basis.value.find(t.first) != nullptr; });
        if (members > 0 && static_cast<std::size_t>(members_told) < majority_of(members)) return;
    } else if (count_votes(basis.value, told) != tally::won) {
        return;
    }
    for (const auto& [id, answer] : readmission_->told) {
        out_.change().boot = std::max(durable_.boot, answer.boot + 1);
        out_.change().generation = std::max(durable_.generation, answer.generation);
        // A floor, not a promise: nothing below it passes, and a ballot at or above it needs a
        // promise like any other (R7, R13, R14).
        out_.change().floor = std::max(durable_.floor, answer.promised);
        out_.change().own_term = std::max(durable_.own_term, answer.promised.term);
        // This node may have forgotten a value that it helped to commit. At least one of the
        // answering nodes has it. If this node did not take it over, a later majority with this
        // node's promise might not know that value.
        if (answer.accepted && in_force(rule::readmitted_takes_value) &&
            (!durable_.accepted || supersedes(*answer.accepted, *durable_.accepted)))
            voter_.adopt(*answer.accepted);
    }
    postgres_.hear_value();
    out_.change().grant_max = std::max(durable_.grant_max, voter_.granted_figure());
    if (data_may_have_gone_back()) postgres_.void_data();
    if (config_.role == node_role::data && in_force(rule::unsure_asks_everybody))
        postgres_.doubt_data();
    readmission_.reset();
    out_.change().went_back = false;
    out_.change().starts.clear();  // earlier starts do not matter any more
    voter_.readmit();
    out_.say(severity::notice, "state_readmitted",
             "this node has been readmitted and is voting again");
}

// R24: a person declares that this machine is the node from now on. Its state may be old, so it is
// admitted like a state that went back.
void identity::adopt(std::uint64_t id) {
    if (!unadmitted_) return out_.put(reply{id, {}});
    unadmitted_ = false;
    out_.change().machine_id = config_.machine_id;
    out_.change().went_back = true;
    count_start();
    out_.say(severity::warning, "node_adopted", "this machine has taken over the node's identity");
    const auto written = out_.write();
    begin_readmission();
    out_.when_durable(written, reply{id, {}});
}

}  // namespace repld
