// On a primary whose commits wait for standbys: keeps a recent commit_mark in "commit-mark.json" in
// the state directory, and a very recent one while the standbys do not answer.
#pragma once

#include "features/lost_rows/commit_mark.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld::lost {

class commit_watch {
public:
    explicit commit_watch(const node_services& node) : node_(node) {}
    void add_jobs(scheduler& jobs);

    // The last mark of this node's server as the primary of that timeline; empty: there is none.
    task<commit_mark> mark_of(timeline_id timeline);

private:
    [[nodiscard]] bool commits_wait() const;
    [[nodiscard]] bool is_stalled() const;
    // True: a run is due at once.
    bool follow_server();
    task<void> load();
    task<void> renew();
    task<log_place> find_log();
    task<void> store(commit_mark mark);

    node_services node_;
    async::disk_worker worker_;  // a log that is slow to sync delays nothing else
    commit_mark mark_{};
    bool loaded_ = false;
    boot_time marked_at_{};
    timeline_id watched_ = 0;  // 0: commits do not wait here
    lsn confirmed_{};
    boot_time confirmed_at_{};  // when it last advanced, or was the end of WAL
    bool stalled_ = false;
    timeline_id held_ = 0;  // commits were waiting when the primary of this timeline was last seen
};

}  // namespace repld::lost
