#include "operations/restore/archive_end.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "features/archive/archive_ledger.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_fetch.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {

namespace {

constexpr duration archive_probe_limit = std::chrono::minutes(2);
constexpr const char* archive_probe_file = "pg_wal/repld.fetched";
// Segments after the first missing one. A gap that none of these reaches across is not noticed.
constexpr std::array probe_distances{1U, 2U, 3U, 4U, 6U, 8U, 16U, 32U, 64U, 128U, 256U};
constexpr timeline_id later_timelines_probed = 4;
constexpr duration restored_query_limit = std::chrono::seconds(10);

struct archive_access {
    std::string command{};
    timeline_id target = 0;
    std::vector<postgres::timeline_switch> history{};  // of the target
    std::vector<timeline_id> seen{};                   // the history files that recovery fetched
};

result<archive_access> read_access(const std::filesystem::path& data, timeline_id wanted) {
    const auto command = postgres::read_users_entry(data, postgres::restore_parameter);
    if (!command) return command.error();
    archive_access found{command->value_or(""),
                         wanted != 0 ? wanted : postgres::newest_history(data) - 1};
    found.history = postgres::timeline_history(data, found.target).value_or(found.history);
    found.seen = postgres::later_histories(data, 0);
    return found;
}

// Only a leader writes repld.status, so every timeline up to this one was the cluster's. 0: the
// restored data does not tell.
task<timeline_id> last_led_timeline(staging_server s) {
    auto link = co_await postgres::connection::open(s.conninfo(), restored_query_limit);
    if (!link) co_return 0;
    const auto databases = co_await (*link)->query_simple(
        "SELECT datname FROM pg_catalog.pg_database WHERE datallowconn ORDER BY datname <> 'repld'",
        restored_query_limit);
    for (std::size_t row = 0; databases && row < databases->size(); ++row) {
        link = co_await postgres::connection::open(s.conninfo(databases->text(row, "datname")),
                                                   restored_query_limit);
        if (!link) continue;
        // Any user may have made a view of that name.
        auto rows = co_await (*link)->query_simple(
            "SELECT 1 FROM pg_catalog.pg_tables t JOIN pg_catalog.pg_roles r ON r.rolname = "
            "t.tableowner "
            "WHERE schemaname = 'repld' AND tablename = 'status' AND rolsuper",
            restored_query_limit);
        if (!rows || rows->empty()) continue;
        rows = co_await (*link)->query_simple(
            "SELECT timeline FROM repld.status WHERE role = 'primary'", restored_query_limit);
        if (rows && !rows->empty())
            co_return static_cast<timeline_id>(rows->number(0, "timeline").value_or(0));
    }
    co_return 0;
}

class end_check {
public:
    end_check(async::disk_worker& disk, staging_server s, archive_access archive, wal_position end,
              std::uint64_t segment_size)
        : disk_(disk),
          server_(std::move(s)),
          archive_(std::move(archive)),
          end_(end),
          path_(archive_.history, archive_.target, segment_size),
          last_((end.end.value - 1) / segment_size) {}

    task<result<bool>> run(timeline_id backup) {
        auto checked = co_await check_later_wal();
        // A cluster knows its own timeline, and an operator may choose any.
        const bool guessed = server_.target.timeline == 0;
        if (checked && guessed) checked = co_await check_later_timelines();
        if (checked && guessed) checked = co_await check_forks(backup);
        if (!checked) co_return checked.error();
        const bool grown = co_await has(path_.name(last_ + 1));
        // Last, since an archive that has gone away seems to have no later segment either. Recovery
        // stays on the parent of a timeline that has archived nothing.
        for (auto leg = path_.legs().rbegin(); leg != path_.legs().rend(); ++leg) {
            if (leg->begin > last_) continue;
            const bool there = co_await has(name_of(leg->timeline, last_));
            if (there) co_return grown;
        }
        co_return incomplete(hangs_ ? "and restore_command hangs"
                                    : "and restore_command does not deliver segment " +
                                          path_.name(last_));
    }

private:
    [[nodiscard]] std::string name_of(timeline_id timeline, postgres::segment_number number) const {
        return postgres::segment_name({timeline, number}, path_.segment_size());
    }

    [[nodiscard]] error refusal(const std::string& detail, std::string hint) const {
        return {errc::refused, "could not restore to the end of the archive",
                fmt::format("Recovery ended at {}, {}.", to_string(end_), detail), std::move(hint)};
    }

    [[nodiscard]] error incomplete(const std::string& detail) const {
        const timeline_id reached = path_.segment(last_).timeline;
        return refusal(detail, fmt::format("Check the archive and try again. To accept the data up "
                                           "to there, {}use --to with a "
                                           "time before the last transaction in the log.",
                                           reached < archive_.target
                                               ? fmt::format("add --timeline {}, or ", reached)
                                               : ""));
    }

    task<bool> has(std::string name) {
        if (hangs_) co_return false;
        const std::filesystem::path data = server_.place.data();
        const auto got = co_await postgres::fetch_archived(archive_.command, data, std::move(name),
                                                           archive_probe_file, archive_probe_limit);
        static_cast<void>(
            co_await disk_.run(async::job(platform::remove_file_durably, data / archive_probe_file),
                               postgres::file_limit));
        hangs_ = !got;
        co_return got.value_or(false);
    }

    // The nearest segment of that timeline that the probes find, from `number` on; empty: none.
    task<std::string> find_segment(timeline_id timeline, postgres::segment_number number,
                                   bool backward = false) {
        for (const unsigned distance : probe_distances) {
            if (backward && distance >= number) break;
            std::string name =
                name_of(timeline, backward ? number - distance : number + distance - 1);
            const bool there = co_await has(name);
            if (there) co_return name;
        }
        co_return std::string();
    }

    task<result<void>> check_later_wal() {
        const postgres::segment_number fork = path_.legs().back().begin;
        if (last_ + 1 < fork)
            co_return incomplete(
                fmt::format("but timeline {} begins later: segment {} is missing or damaged",
                            archive_.target, path_.name(last_ + 1)));
        const std::string later = co_await find_segment(archive_.target, last_ + 2);
        if (later.empty()) co_return result<void>();
        co_return incomplete(fmt::format(
            "but the archive has the later segment {}: one before it is missing or damaged",
            later));
    }

    // PostgreSQL's search for the newest timeline ends at the first missing history file.
    task<result<void>> check_later_timelines() {
        const timeline_id next = archive_.target + 1;
        for (timeline_id later = next + later_timelines_probed; later > next; --later) {
            const bool there = co_await has(postgres::history_name(later));
            if (there)
                co_return refusal(fmt::format(R"(but the archive has timeline {} and lacks "{}")",
                                              later, postgres::history_name(next)),
                                  fmt::format("Choose with --timeline {} or --timeline {}.", later,
                                              archive_.target));
        }
        std::string orphan = co_await find_segment(next, last_);
        // Recovery may have followed a diverged tail.
        if (orphan.empty()) orphan = co_await find_segment(next, last_, true);
        if (orphan.empty()) co_return result<void>();
        co_return refusal(
            fmt::format(R"(but the archive has segment {} and lacks "{}")", orphan,
                        postgres::history_name(next)),
            fmt::format(
                "Put that file into the archive, or add --timeline {} to do without the later WAL.",
                archive_.target));
    }

    // A parent's last segment is archived under its own name only if that server went on writing.
    task<result<void>> check_forks(timeline_id backup) {
        if (archive_.target <= backup) co_return result<void>();
        const timeline_id led = co_await last_led_timeline(server_);
        const auto& legs = path_.legs();
        for (std::size_t at = 1; at < legs.size(); ++at) {
            const api::segment_range parent = legs[at - 1];
            const timeline_id child = legs[at].timeline;
            if (child <= std::max(led, backup)) continue;
            timeline_id other = parent.timeline;
            for (const timeline_id each : archive_.seen)
                if (each > other && path_.leg_of(each) == nullptr && each < archive_.target)
                    other = each;
            if (other == parent.timeline) {
                const std::string continued = co_await find_segment(other, parent.end);
                if (continued.empty()) continue;
                // If the child has no WAL, recovery has read the parent's.
                std::string unread = co_await find_segment(archive_.target, legs.back().begin);
                if (unread.empty()) unread = co_await find_segment(other, last_ + 1);
                if (unread.empty() && child == archive_.target) continue;
            }
            co_return refusal(
                fmt::format("but the archive has two branches: timeline {} continues past the "
                            "start of timeline {}, "
                            "and nothing shows that the cluster ever ran on the latter",
                            other, child),
                fmt::format("Add --timeline {} if timeline {} comes from a test restore or a "
                            "drill, or else --timeline {}.",
                            other, child, archive_.target));
        }
        co_return result<void>();
    }

    async::disk_worker& disk_;
    staging_server server_;
    archive_access archive_;
    wal_position end_;
    recovery_path path_;
    postgres::segment_number last_;  // that recovery has read
    bool hangs_ = false;
};

}  // namespace

task<result<bool>> check_archive_end(async::disk_worker& disk, staging_server s, wal_position end,
                                     postgres::control_data backup) {
    const auto archive = co_await disk.run(
        async::job(read_access, s.place.data(), s.target.timeline), postgres::file_limit);
    if (!archive) co_return archive.error();
    end_check check(disk, std::move(s), *archive, end, backup.wal_segment_size);
    co_return co_await check.run(backup.timeline);
}

}  // namespace repld
