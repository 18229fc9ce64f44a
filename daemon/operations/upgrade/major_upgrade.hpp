// The major upgrade of PostgreSQL (R40) on the primary's host: carried out step by step, each on
// disk before it begins, and ended in one way or the other by the next daemon when this one dies.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "operations/lock.hpp"
#include "operations/upgrade/upgrade_journal.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/upgrade_run.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"

namespace repld {

class local_node;

struct upgrade_wish {
    int to = 0;
    std::string named_programs{};
    std::filesystem::path programs{};
    std::vector<std::string> column_options{};  // that the databases use
    std::string by{};
};

// Where the logs of the latest pg_upgrade of each kind are kept: "check", "upgrade", "measure".
[[nodiscard]] std::filesystem::path upgrade_logs(const local_node& here, const char* kind);

class major_upgrade {
public:
    explicit major_upgrade(local_node& here) : here_(here) {}

    // Finds an upgrade that an earlier daemon did not finish. Call this before the core starts:
    // until finish() nothing else touches the server.
    task<void> find_unfinished();
    task<void> finish();

    // The new data directory, made and judged by pg_upgrade while the old server runs. After an
    // error nothing is left of it. Errors: refused (an upgrade is under way), those of pg_upgrade.
    task<result<void>> prepare(upgrade_wish wish);
    // Removes the new data. The next prepare() removes the rest if some of them stay.
    task<void> forget();
    // Precondition: prepared. Returns when the new server is the cluster's primary. An error: the
    // old one serves as before, unless its code is needs_person.
    task<result<void>> carry_out();

    [[nodiscard]] bool under_way() const { return unread_ || (journal_ && !remains_); }
    // R32: it starts this very server at this moment, and has asked whether it may.
    [[nodiscard]] bool starts(const std::string& system_identifier) const {
        return starting_ != 0 && system_identifier == std::to_string(starting_);
    }
    // The present step, for people; the time without writes.
    [[nodiscard]] const std::string& doing() const { return doing_; }
    [[nodiscard]] duration interrupted() const { return interrupted_; }
    // The warnings of the latest run of pg_upgrade.
    [[nodiscard]] const std::vector<std::string>& warnings() const { return warnings_; }
    // `cluster abort` was run for the upgrade that is under way.
    [[nodiscard]] bool aborted() const { return aborted_; }

private:
    void update_lock();
    task<void> interrupt();
    task<result<void>> enter(upgrade_step step);
    task<result<void>> write_down();
    task<result<void>> make_place();
    task<result<void>> judge_columns(std::vector<std::string> options);
    using unknown_settings = std::vector<postgres::unknown_setting>;
    task<result<void>> stop_old(unknown_settings unknown);
    task<result<void>> link();
    // upgrade_link.cpp
    task<result<void>> find_subscriptions();
    task<result<void>> run_pg_upgrade();
    task<void> keep_interrupted_logs();
    // upgrade_standbys.cpp
    task<void> note_old_end();
    task<result<void>> seed_standbys();
    void tell_clones(const error& why);
    task<result<void>> call_off(error why);
    [[nodiscard]] result<void> still_wanted() const;
    task<result<void>> serve_new();
    task<result<void>> take_over(duration limit);
    task<result<void>> start_as_it_was();
    task<result<void>> resume();
    task<result<void>> go_back();
    task<result<void>> keep_remains(error why);
    task<void> end(error why);
    task<result<void>> read_left();
    task<void> read_at_last();
    task<void> gather_statistics();
    task<result<void>> end_programs();
    task<result<void>> on_disk(std::function<result<void>()> work);
    [[nodiscard]] postgres::disk_runner disk_of_server();
    [[nodiscard]] postgres::upgrade_request request_of();

    // Removes only the new data. The old ones serve, or are about to. Errors: io, timed_out.
    task<result<void>> drop_new(int version);
    [[nodiscard]] static result<void> carry(const upgrade_journal& journal,
                                            const unknown_settings& unknown);
    task<result<unknown_settings>> unknown_in_copy();
    void tell_left_out(const std::string& name);
    // The place where the new data grow, with their configuration.
    [[nodiscard]] postgres::server_home growing() const;

    static constexpr duration end_old_limit = std::chrono::seconds(30);
    // A majority that is away for longer leaves the new server in service, and the cluster paused.
    static constexpr duration agree_limit = std::chrono::minutes(5);
    static constexpr duration agree_again = std::chrono::milliseconds(200);
    // A version without folders in tablespaces: before pg_upgrade links files, those of the new
    // version belong to somebody else's server.
    static constexpr int nothing_in_tablespaces = 0;

    local_node& here_;
    operation_guard lock_;
    std::optional<upgrade_journal> journal_;
    bool remains_ = false;         // only files that could not be removed are left
    bool aborted_ = false;         // a person wants the old server back
    std::optional<error> unread_;  // why the journal cannot be read
    postgres::old_properties properties_;
    // The end of the old server, and its time; nothing: the standbys are cloned.
    std::optional<std::pair<stopped_server, postgres::file_moment>> old_end_;
    duration old_end_clock_{};  // the wall clock then, beside that of the boot
    bool subscribes_ = false;   // the old server has subscriptions or other replication origins
    std::vector<std::string> warnings_;
    std::string by_;
    std::string doing_;
    boot_time stopped_at_{};
    std::uint64_t starting_ = 0;  // the identifier of its data
    duration interrupted_{};
};

}  // namespace repld
