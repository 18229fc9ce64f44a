// Keeps the archive whole across failovers. On the primary: every timeline number up to its own has
// a history file in the archive, and no file that the archive refuses holds up the others. On a
// former primary: archives the rest of its WAL before that is lost (docs/decisions/0011).
#pragma once

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "archive/archive_marks.hpp"
#include "archive/archive_record.hpp"
#include "archive/archive_round.hpp"
#include "archive/archived_copy.hpp"
#include "archive/foreign_timeline.hpp"
#include "async/asio.hpp"
#include "core/action.hpp"
#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/archive/archive_order.hpp"
#include "postgres/server/server.hpp"
#include "services/services.hpp"
#include "services/scheduler.hpp"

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
        return serves_writes() ? foreign_.above(local_.last().timeline) : 0;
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

    // The server's settings and statistics of archiving.
    struct archiver_facts {
        std::string mode{};
        std::string command{};
        std::string failed_on{};
        bool works = false;
        std::string archived{};
        std::uint64_t failures = 0;
        std::string counted_since{};
        bool cleans_up = false;  // archive_cleanup_command is set
        std::uint64_t slot_bytes_max = UINT64_MAX;
    };
    [[nodiscard]] const archiver_facts& facts() const { return facts_; }
    task<bool> ask();
    // The archiver may be failing although no file waits for it, because all are withdrawn.
    [[nodiscard]] bool suspects_outage() const { return order_.suspects_outage(facts_.failed_on); }
    // restore_command has fetched a file of the present archive_command.
    [[nodiscard]] bool is_readable() const { return fetchable_with_ == facts_.command; }
    task<std::string> restore_command();
    task<bool> mark(std::string name, postgres::archive_state wanted);
    // The server is the cluster's writable primary, and nobody is about to stop it.
    [[nodiscard]] bool serves_writes() const;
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
    static constexpr duration look_limit = std::chrono::seconds(5);
    // The pauses while the archiver works on a file that it was offered: longer and longer.
    static constexpr duration shortest_wait = std::chrono::milliseconds(20);
    static constexpr duration soon = std::chrono::milliseconds(500);
    static constexpr duration seldom = std::chrono::seconds(5);
    static constexpr duration down_pause = std::chrono::seconds(10);

    // Nothing is being done to the server.
    [[nodiscard]] bool is_idle() const;
    [[nodiscard]] timeline_maker origin_of(timeline_id timeline) const;

    task<void> recall();
    task<void> serve();
    task<duration> serve_primary();
    task<void> prove_fetchable();
    duration patience_for(const postgres::archive_step& step);
    void forget_other_data();
    task<void> carry_out(postgres::archive_step step, timeline_id living);
    task<duration> archive_leftovers(boot_time deadline, duration renewal);
    task<void> withhold_discarded(std::vector<std::string>& waiting, bool last_chance);
    task<void> leave_out_foreign(std::vector<std::string>& waiting);
    task<archive_answer> archive_one(std::string name);
    task<void> settle_refused(std::vector<std::string> refused, boot_time deadline);
    task<void> settle_last(std::vector<std::string> refused, bool undecided, boot_time deadline);
    task<bool> settle(std::string name, archived_copy there);
    task<archived_copy> compare(std::string name);
    task<bool> skip_if_filled(std::string name);
    task<std::optional<bool>> inquire(std::string name);
    task<bool> give_marks_back();
    task<void> settle_same(std::string name, bool tell);
    task<result<bool>> keep_if_half(std::string name, archived_copy there);
    [[nodiscard]] bool is_over(boot_time deadline) const;
    void say(severity level, const char* name, std::string text) const;

    cluster_service& cluster_;
    server_service& local_;
    event_service& events_;
    host_service& host_;
    postgres::local_server& server_;
    archive_attempts attempts_;
    archive_marks marks_;
    archive_store store_;
    archive_trials trials_{};
    archiver_facts facts_{};
    std::uint64_t segment_size_ = 0;  // like facts_, kept while the server is stopped
    postgres::archive_order order_{};
    timeline_id reign_ = 0;  // the timeline that the order is for
    timeline_id known_ = 0;
    std::uint64_t known_of_ = 0;  // its data
    copy_inquiry inquiry_{};
    foreign_timeline foreign_{};
    std::optional<std::string>
        fetchable_with_{};  // a file of this archive_command was fetched back
    boot_time fetch_again_{};
    duration fetch_pause_ = std::chrono::seconds(2);
    std::string unfetched_{};  // the newest archived file at the last attempt
    duration patience_ = shortest_wait;
    std::string offered_{};
    std::set<std::string> withheld_{};  // by the last archive_leftovers()
    bool led_ = false;                  // before the present pause
    bool busy_ = false;
    duration pause_ = soon;
};

}  // namespace repld
