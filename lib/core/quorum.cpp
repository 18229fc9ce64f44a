#include "core/quorum.hpp"

#include <vector>

namespace repld {

tally count_votes(const voter_set& voters, const std::function<ballot_answer(node_id)>& answer) {
    if (voters.empty()) return tally::lost;
    std::size_t yes = 0;
    std::size_t no = 0;
    for (const node_id id : voters) {
        const auto said = answer(id);
        if (said == ballot_answer::yes) ++yes;
        if (said == ballot_answer::no) ++no;
    }
    if (yes >= majority_of(voters.size())) return tally::won;
    if (voters.size() - no < majority_of(voters.size())) return tally::lost;
    return tally::pending;
}

tally count_votes(const cluster_state& state, const std::function<ballot_answer(node_id)>& answer) {
    const tally present = count_votes(state.voters, answer);
    if (!state.next_voters) return present;
    const tally next = count_votes(*state.next_voters, answer);
    if (present == tally::lost || next == tally::lost) return tally::lost;
    return present == tally::won && next == tally::won ? tally::won : tally::pending;
}

std::optional<boot_time> majority_moment(
    const voter_set& voters, const std::function<std::optional<boot_time>(node_id)>& moment) {
    std::vector<boot_time> moments;
    for (const node_id id : voters)
        if (const auto m = moment(id)) moments.push_back(*m);
    const std::size_t needed = majority_of(voters.size());
    if (voters.empty() || moments.size() < needed) return std::nullopt;
    std::sort(moments.begin(), moments.end(), std::greater<>());
    return moments[needed - 1];
}

std::optional<boot_time> majority_moment(
    const cluster_state& state, const std::function<std::optional<boot_time>(node_id)>& moment) {
    const auto present = majority_moment(state.voters, moment);
    if (!state.next_voters || !present) return present;
    const auto next = majority_moment(*state.next_voters, moment);
    if (!next) return std::nullopt;
    return std::min(*present, *next);
}

voter_set wanted_voters(const cluster_state& state, const std::function<bool(node_id)>& answers) {
    voter_set voters;
    bool chosen = false;             // by a person; the number may be even then
    std::vector<node_id> additions;  // in the order of joining
    std::vector<node_id> automatic;
    for (const member& m : state.members) {
        if (m.leaving || m.votes == voter_choice::never) continue;
        if (m.votes == voter_choice::always) {
            voters.insert(m.id);
            chosen = true;
        } else if (state.voters.contains(m.id)) {
            voters.insert(m.id);
            automatic.push_back(m.id);
        } else if (answers(m.id)) {
            additions.push_back(m.id);
        }
    }
    // Voters keep their vote. Members are added only to make their number odd.
    auto next = additions.begin();
    if (voters.size() % 2 == 0 && next != additions.end()) voters.insert(*next++);
    if (voters.size() % 2 == 1)
        for (; additions.end() - next >= 2; next += 2) voters.insert({*next, *(next + 1)});
    if (voters.size() % 2 == 0 && !chosen) {
        // The leader keeps its own vote, which costs no round trip. A witness is kept before a data
        // node, whose vote also depends on its server.
        auto drop = automatic.rend();
        for (auto it = automatic.rbegin(); it != automatic.rend(); ++it) {
            if (*it == state.leader) continue;
            const bool better =
                drop == automatic.rend() || (state.find(*drop)->role == node_role::witness &&
                                             state.find(*it)->role == node_role::data);
            if (better) drop = it;
        }
        if (drop != automatic.rend()) voters.erase(*drop);
    }
    // A single vote belongs to the primary. Anywhere else it makes the primary depend on two hosts.
    const member* leader = state.find(state.leader);
    if (voters.size() == 1 && !chosen && leader != nullptr && !leader->leaving &&
        leader->votes == voter_choice::automatic)
        return {state.leader};
    return voters;
}

bool single_vote_is_moving(const cluster_state& state) {
    return state.voters.size() == 1 && !state.voters.contains(state.leader) &&
           wanted_voters(state).contains(state.leader);
}

}  // namespace repld
