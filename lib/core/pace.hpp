// R53: how slow the links and disks are, as measured. A time limit is a constant for a local
// network and fast disks, plus an allowance from here. No safety rule depends on these figures.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

class pace {
public:
    // The constants cover shorter times, which count as zero.
    static constexpr duration long_link = std::chrono::milliseconds(20);
    static constexpr duration slow_answer = std::chrono::milliseconds(100);

    // `now` outlives this object.
    explicit pace(const boot_time& now) : now_(now) {}

    void note_round_trip(node_id peer, duration time);
    // One write of the state file, which is two fsyncs.
    void note_write(node_id peer, duration time);
    void note_own_write(duration time);
    // Answers are measured even if they are too late for their attempt.
    void note_question(nonce attempt);
    void note_opinion(node_id peer, nonce attempt) { measure(peers_[peer].opinion, attempt); }
    void note_promise(node_id peer, nonce attempt) { measure(peers_[peer].promise, attempt); }
    // Of a change to the own server, whose disk need not be that of the state file.
    void note_timeout(duration waited);
    // Its link is down: a silent node gets no allowance.
    void forget(node_id peer) { peers_.erase(peer); }

    [[nodiscard]] duration round_trip(node_id peer) const;
    [[nodiscard]] duration write_time() const { return write_; }

    // For an answer from memory.
    [[nodiscard]] duration for_reply(node_id peer) const;
    // For an answer that waits for that node's disk.
    [[nodiscard]] duration for_vote(node_id peer) const;
    // The same for the slowest member, this one included.
    [[nodiscard]] duration for_any_vote() const;
    // For a login to that node's PostgreSQL, and the first statements.
    [[nodiscard]] duration for_login(node_id peer) const {
        return 6 * std::min<duration>(for_reply(peer), std::chrono::seconds(2));
    }
    // For a change of the own server's files or settings.
    [[nodiscard]] duration for_own_disk() const;

private:
    // Nothing measures these again between elections, so they expire.
    struct sample {
        duration time{};
        boot_time at{};
    };
    struct speed {
        duration round_trip{};
        duration write{};
        sample opinion{};
        sample promise{};
    };
    void measure(sample& into, nonce attempt) const;
    [[nodiscard]] duration current(const sample& taken) const;
    [[nodiscard]] speed of(node_id peer) const;

    const boot_time& now_;
    std::map<node_id, speed> peers_;
    std::deque<std::pair<nonce, boot_time>> questions_;
    duration write_{};
    sample timeout_{};
};

}  // namespace repld
