// Keeps the archive whole across failovers. On the primary: every timeline number up to its own has
// a history file in the archive, and no file that the archive refuses holds up the others. On a
// standby it gives leftover_wal its turn (docs/decisions/0011).
#pragma once

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "features/archive/archive_proof.hpp"
#include "features/archive/archive_record.hpp"
#include "features/archive/leftover_wal.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "postgres/server/server.hpp"
#include "server/archived_copy.hpp"
#include "server/foreign_timeline.hpp"

namespace repld {

class archive_keeper {
public:
    explicit archive_keeper(const node_services& node);
    void add_jobs(scheduler& jobs);
    // Before a person stops the primary, or restores from the archive. True: it has every history
    // file.
    task<bool> complete(duration limit);

    // The history files up to this timeline's are in the archive; 0: not known.
    [[nodiscard]] timeline_id known() const { return known_; }
    // On the primary: a restore would follow this timeline of another server; 0: none.
    [[nodiscard]] timeline_id foreign() const {
        return archiver_.serves_writes() ? foreign_.above(local_.last().timeline) : 0;
    }
    [[nodiscard]] archive_observation observation() const;
    void suspect_foreign(timeline_id timeline) { foreign_.suspect(timeline); }
    // Takes the number that another member has told.
    void learn(timeline_id known);

    // Before pg_wal is changed: archives the WAL that a former primary has not archived yet, and
    // reports files that it could not archive. Each file that the archive takes renews the limit,
    // up to four times in all. Returns by then plus the limit of one archive_command, and none runs
    // then. The result names those files; empty: there are none.
    task<std::string> finish(duration limit);

    [[nodiscard]] bool is_readable() const { return proof_.is_readable(); }
    [[nodiscard]] archive_proof& proof() { return proof_; }
    [[nodiscard]] local_archiver& archiver() { return archiver_; }
    [[nodiscard]] archive_store& store() { return store_; }

private:
    // Only one of serve() and finish() works on pg_wal at a time, also when the caller is ended.
    struct turn {
        explicit turn(archive_keeper& k) : keeper(k) { keeper.busy_ = true; }
        ~turn() { keeper.busy_ = false; }
        turn(const turn&) = delete;
        turn& operator=(const turn&) = delete;
        archive_keeper& keeper;
    };
    // The first pause while the archiver works on a file that it was offered.
    static constexpr duration shortest_wait = std::chrono::milliseconds(20);

    [[nodiscard]] timeline_id followed() const;
    task<void> recall();
    task<void> serve();
    task<duration> serve_primary();
    duration patience_for(const postgres::archive_step& step);
    void forget_other_data();
    task<void> carry_out(postgres::archive_step step, timeline_id living);
    task<std::optional<bool>> inquire(std::string name);
    task<void> settle_same(std::string name, bool tell);

    cluster_service& cluster_;
    server_service& local_;
    host_service& host_;
    postgres::local_server& server_;
    local_archiver archiver_;
    archive_store store_;
    timeline_id reign_ = 0;  // the timeline that the order is for
    timeline_id known_ = 0;
    std::uint64_t known_of_ = 0;  // its data
    leftover_wal leftovers_;
    archive_proof proof_;
    copy_inquiry inquiry_{};
    foreign_timeline foreign_{};
    duration patience_ = shortest_wait;
    std::string offered_{};
    timeline_id followed_ = 0;  // followed() before the present pause
    timeline_id released_ = 0;  // the primary's timeline when it released the withheld WAL
    bool led_ = false;          // before the present pause
    bool busy_ = false;
    duration pause_ = archive_pause::soon;
};

}  // namespace repld
