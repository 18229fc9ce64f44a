#include "features/archive/archive_audit.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <fstream>
#include <iterator>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "async/disk_worker.hpp"
#include "node/damage_record.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/segment_check.hpp"
#include "postgres/format/wal_file.hpp"
#include "server/archived_copy.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

constexpr duration audit_interval = 5s;
constexpr duration audit_disk_limit = 5s;
constexpr duration repeat_interval = 2s;
constexpr duration suspect_interval = 9s;
constexpr duration sound_interval = 2min;
constexpr duration search_limit = 30s;
constexpr std::size_t kept_reported_max = 3;

bool is_damaged(archived_copy there) {
    return there == archived_copy::half || there == archived_copy::other;
}

// The oldest files in `folder`, without a copy in progress.
result<std::vector<std::string>> kept_files(const fs::path& folder, timeline_id from) {
    std::vector<std::string> names;
    std::error_code failed;
    for (fs::directory_iterator it(folder, failed), end; !failed && it != end; it.increment(failed))
        if (it->path().extension() != ".new") names.push_back(it->path().filename().string());
    std::erase_if(names, [&](const auto& name) { return postgres::timeline_of_file(name) < from; });
    std::sort(names.begin(), names.end());
    names.resize(std::min(names.size(), kept_reported_max));
    return names;
}

// For a segment that is still being written. A backup server that streams WAL may serve its
// beginning, padded with zeros.
result<archived_copy> judge_unfinished(const fs::path& own, const fs::path& got) {
    std::ifstream ours(own, std::ios::binary);
    std::ifstream theirs(got, std::ios::binary);
    if (!ours || !theirs || !postgres::is_wal_file(got, own.filename().native()))
        return archived_copy::unknown;
    using bytes = std::istreambuf_iterator<char>;
    const auto ends =
        std::mismatch(bytes(theirs), bytes(), bytes(ours), bytes(),
                      [](char their, char our) { return their == our || their == 0; });
    if (ends.first != bytes()) return archived_copy::other;
    // A standby ignores a file that is too short.
    return ends.second == bytes() ? archived_copy::same : archived_copy::unknown;
}

diagnostic unsafe_restore(const std::string& name, archived_copy there, std::string hint,
                          cause_id check = cause_id::archive_contents) {
    const char* const problem = there == archived_copy::half    ? "is truncated"
                                : there == archived_copy::other ? "differs from this server's"
                                                                : "could not be verified";
    return {fmt::format("a restore is unsafe: \"{}\" in the archive {}", name, problem),
            std::move(hint), check};
}

// Without the gate, recovery renames such a file over its own when its stream breaks.
diagnostic partial_segments_served() {
    return {
        "restore_command returns unfinished segments, which can replace WAL that a standby has "
        "confirmed; a failover may then lose commits, even in synchronous mode",
        "On every data node, make restore_command return only complete segments: remove "
        "Barman's -P or --partial, or the fallback to %f.partial. Use that for restores only.",
        cause_id::archive_contents};
}

class archive_audit {
public:
    archive_audit(server_service& server, const fs::path& state) : server_(server), state_(state) {}

    task<std::vector<diagnostic>> run(audit_subject subject) {
        if ((subject.synchronous && !now_.synchronous) ||
            (!subject.is_protected && now_.is_protected) ||
            subject.restore_command != now_.restore_command)
            next_unfinished_ = {};
        now_ = std::move(subject);
        segment_size_ = server_.last().wal_segment_size;
        std::erase_if(answers_, [](const auto& each) { return !each.second.used; });
        for (auto& each : answers_) each.second.used = false;
        if (std::exchange(reign_, now_.timeline) != now_.timeline) {
            unfinished_.clear();
            next_unfinished_ = {};
        }
        co_await check_kept();
        foreign_ = false;
        if (now_.timeline != 0 && segment_size_ != 0) {
            co_await check_rejected();
            co_await check_timeline();
        } else if (now_.serves_writes && segment_size_ != 0 && !now_.is_protected) {
            co_await check_streamed_wal();
        }
        if (now_.serves_writes && serves_partial_ && !now_.is_protected)
            found_.push_back(partial_segments_served());
        reported_.clear();
        co_return std::exchange(found_, {});
    }

    // Of the last run. An archive that is down has not been cleaned up.
    task<audit_verdict> verdict() {
        audit_verdict found{now_.timeline};
        for (const auto& [own, said] : answers_)
            if (said.used && said.damaged() && own == in_wal(own.filename()))
                found.wrong[own.filename()] = said.checksum;
        if (foreign_) found.tainted = true;
        const bool answered_before = std::exchange(answered_, false);
        if (foreign_ || !now_.tainted) co_return found;
        std::vector<std::string> known{now_.archived};
        if (now_.timeline > 1) known.push_back(postgres::history_name(now_.timeline));
        const auto answers = co_await archive_answers(server_.instance(), now_.restore_command,
                                                      std::move(known), search_limit);
        // Before and after a run, or it may have come back in between.
        if (answered_before && answers.value_or(false)) found.tainted = false;
        answered_ = answers.value_or(false);
        co_return found;
    }

private:
    struct answer {
        archived_copy there = archived_copy::same;
        bool repeated = false;  // the first fetch may have met a copy in progress
        std::optional<boot_time> at{};
        std::uint32_t checksum = 0;
        bool used = true;  // in this run
        [[nodiscard]] bool damaged() const { return repeated && is_damaged(there); }
    };

    [[nodiscard]] fs::path in_wal(const std::string& name) const {
        return server_.instance().settings().data_directory / "pg_wal" / name;
    }

    task<examined_copy> fetch(std::string name, copy_judge judge) {
        // A rewind may have begun since this run did; see await_fetches().
        std::string command = server_.busy() && now_.timeline == 0 ? "" : now_.restore_command;
        return examine_archived(server_.instance(), std::move(command), std::move(name),
                                segment_size_, std::move(judge));
    }

    // Fetches the file unless the last answer is recent. `judge` empty: compares it with `own`.
    task<answer> ask(fs::path own, duration interval, copy_judge judge) {
        answer& last = answers_[own];
        last.used = true;
        if (is_damaged(last.there)) interval = last.repeated ? suspect_interval : repeat_interval;
        const bool may_clear = now_.tainted && last.there == archived_copy::unknown;
        if (last.at && platform::boot_now() < *last.at + interval && !may_clear) co_return last;
        if (!judge) judge = std::bind_front(compare_copies, own);
        const examined_copy copy = co_await fetch(own.filename().string(), std::move(judge));
        last.repeated = std::exchange(last.there, copy.is) == copy.is;
        last.checksum = copy.checksum;
        last.at = platform::boot_now();
        co_return last;
    }

    // The keeper has given up on these, and saved this server's copy.
    task<void> check_kept() {
        const fs::path folder = state_ / "unarchived";
        const auto names = co_await server_.instance().read_disk(
            async::job(kept_files, folder, now_.acknowledged), audit_disk_limit);
        if (!names) co_return;
        for (const std::string& name : *names) {
            const fs::path file = folder / name;
            const answer said = co_await ask(file, suspect_interval, nullptr);
            if (said.there == archived_copy::same) {
                const auto removed = co_await server_.instance().on_disk(
                    async::job(platform::remove_file_durably, file), audit_disk_limit);
                static_cast<void>(removed.has_value());  // the next run tries again
                continue;
            }
            const char* const condition =
                said.there == archived_copy::half
                    ? "Replace it"
                    : "The archive's file may be the good one; if a test restore shows that, "
                      "delete the saved copy. Otherwise keep both, and try again";
            report(name, unsafe_restore(name, said.there,
                                        fmt::format(R"({} with the copy "{}" on that node.)",
                                                    condition, file.string())));
        }
    }

    // A file of the current timeline that blocks the archiver, or that the keeper has withdrawn.
    task<void> check_rejected() {
        const std::string history = postgres::history_name(now_.timeline);
        std::function<result<std::string>()> find =
            [data = server_.instance().settings().data_directory, history, now = now_] {
                using postgres::archive_state;
                const auto state = postgres::archive_state_of(data, history);
                const bool fails = now.failed_on == history && state == archive_state::ready;
                if (now.timeline > 1 && (fails || state == archive_state::open))
                    return result<std::string>(history);
                const bool blocks =
                    postgres::is_own_segment(now.failed_on, now.timeline) &&
                    postgres::archive_state_of(data, now.failed_on) == archive_state::ready;
                return result<std::string>(blocks ? now.failed_on : std::string());
            };
        const auto name = co_await server_.instance().read_disk(std::move(find), audit_disk_limit);
        if (!name || name->empty()) co_return;
        const answer said = co_await ask(in_wal(*name), suspect_interval, nullptr);
        foreign_ = foreign_ || said.there == archived_copy::other;
        if (said.damaged() && *name != history)
            report(*name, unsafe_restore(*name, said.there,
                                         "Move it out of the archive, and make sure that no other "
                                         "server archives there. "
                                         "Archiving is blocked until then.",
                                         cause_id::archive));
        if (said.there == archived_copy::same && *name != history &&
            !server_.instance().settings().file_edits())
            report(*name,
                   {fmt::format("archiving is blocked: archive_command fails on \"{}\", which the "
                                "archive already has, and file_edits is off",
                                *name),
                    "If every destination of archive_command works, remove that file from the "
                    "archive; this server then archives it again.",
                    cause_id::archive});
        if (now_.restore_command.empty() && *name == history && said.repeated)
            report(*name, unsafe_restore(*name, said.there,
                                         "The archive rejects this server's file. If it has one of "
                                         "that name, move it away. "
                                         "Set restore_command so that repld can compare them."));
    }

    // Another server was promoted to the same number, or is a copy of this one. Its history file
    // may be identical, but this server cannot have archived the segment that it is still writing.
    task<void> check_timeline() {
        const std::string history = postgres::history_name(now_.timeline);
        const boot_time begun = platform::boot_now();
        const auto last = answers_.find(in_wal(unfinished_));
        const bool stands = last != answers_.end() && is_damaged(last->second.there);
        const bool due = !stands && (now_.tainted || begun >= next_unfinished_);
        // Its removal says nothing about the segments after it.
        foreign_ = foreign_ || stands;
        if (due) {
            unfinished_ = segment_ahead(0);
            answers_.erase(in_wal(unfinished_));
        }
        for (const std::string& name : std::vector{unfinished_, history}) {
            if (name == history && now_.timeline == 1) continue;
            copy_judge judge;
            if (name != history) judge = std::bind_front(judge_unfinished, in_wal(name));
            const answer said = co_await ask(in_wal(name), sound_interval, std::move(judge));
            foreign_ = foreign_ || said.there == archived_copy::other;
            if (name != history && due) {
                next_unfinished_ =
                    begun + unfinished_pause(said.there, platform::boot_now() - begun);
                co_await note_unfinished(name, said.there);
            }
            if (!said.damaged() || reported_.contains(name)) continue;
            report_twin(name, said.there);
        }
        if (!now_.tainted || foreign_) co_return;
        const std::string next = segment_ahead(1);
        const auto there =
            co_await archive_has(server_.instance(), now_.restore_command, next, search_limit);
        co_await server_.observe();
        foreign_ = there.value_or(true);
        if (there.value_or(false) && next == segment_ahead(1))
            report_twin(next, archived_copy::other);
    }

    // Without archiving, restore_command may still read what a backup server has streamed.
    task<void> check_streamed_wal() {
        const boot_time begun = platform::boot_now();
        if (begun < next_unfinished_) co_return;
        const std::string name = current_segment();
        copy_judge judge = std::bind_front(judge_unfinished, in_wal(name));
        const examined_copy copy = co_await fetch(name, std::move(judge));
        next_unfinished_ = begun + unfinished_pause(copy.is, platform::boot_now() - begun);
        co_await note_unfinished(name, copy.is);
    }

    // The segment may have been finished and archived since the last observation.
    task<void> note_unfinished(std::string name, archived_copy there) {
        if (there == archived_copy::same) co_await server_.observe();
        if (name == current_segment()) serves_partial_ = there == archived_copy::same;
    }

    [[nodiscard]] std::string current_segment() const {
        const postgres::observation& seen = server_.last();
        return postgres::segment_name({seen.timeline, seen.wal_end.value / segment_size_},
                                      segment_size_);
    }

    [[nodiscard]] std::string segment_ahead(postgres::segment_number by) const {
        return postgres::segment_name(
            {now_.timeline, server_.last().wal_end.value / segment_size_ + by}, segment_size_);
    }

    void report_twin(const std::string& name, archived_copy there) {
        std::string hint = fmt::format(
            "Stop any other server that archives timeline {} there, remove all its files, and take "
            "a new base backup. Until they are gone, standbys do not read the archive.",
            now_.timeline);
        if (now_.timeline > 1)
            hint += fmt::format(R"( Make sure that the archive has "{}" of that node.)",
                                in_wal(postgres::history_name(now_.timeline)).string());
        report(name, unsafe_restore(name, there, std::move(hint)));
    }

    // Until such a segment is found, it can replace confirmed WAL on a standby without the gate. So
    // synchronous mode then asks more often, for up to 1 % of the time.
    [[nodiscard]] duration unfinished_pause(archived_copy there, duration took) const {
        const bool often =
            now_.synchronous && !now_.is_protected && there == archived_copy::unknown;
        return often ? std::min(100 * took, sound_interval) : sound_interval;
    }

    void report(const std::string& file, diagnostic finding) {
        reported_.insert(file);
        found_.push_back(std::move(finding));
    }

    server_service& server_;
    fs::path state_;
    audit_subject now_{};
    std::uint64_t segment_size_ = 0;
    std::vector<diagnostic> found_{};
    std::set<std::string> reported_{};  // the files that they concern
    std::map<fs::path, answer> answers_{};
    bool foreign_ = false;   // this run has found another server's file of the current timeline
    bool answered_ = false;  // after the last run

    timeline_id reign_ = 0;  // the members below are for this timeline
    std::string unfinished_{};
    boot_time next_unfinished_{};
    bool serves_partial_ = false;
};

// The audit covers only the current timeline, and cannot tell later that the files are gone.
void record_tainted_timeline(const node_services& node, timeline_id current) {
    const cluster_state* const state = node.cluster.state();
    if (state == nullptr || state->tainted == 0 || state->tainted >= current) return;
    node.events.damage.raise(
        {.kind = api::damage_kind::archive_left,
         .subject = fmt::format("tainted {}", state->tainted),
         .timeline = state->tainted,
         .text = fmt::format("a restore from a backup of timeline {} or earlier is unsafe: another "
                             "server has archived files under that timeline's names",
                             state->tainted),
         .hint = fmt::format("Stop that server and take a new base backup. Then run \"replctl "
                             "cluster settings gap_acknowledged {}\".",
                             state->tainted + 1)});
}

task<void> run_audit(const node_services& node, const std::shared_ptr<archive_audit>& audit,
                     const std::function<task<audit_subject>()>& subject, audit_verdict* verdict) {
    if (node.server->last().server_version == 0) co_return;
    audit_subject now = co_await subject();
    record_tainted_timeline(node, now.timeline);
    auto found = co_await audit->run(std::move(now));
    node.events.health.set("archive audit", std::move(found));
    *verdict = co_await audit->verdict();
}

}  // namespace

void add_audit_job(scheduler& jobs, const node_services& node,
                   std::function<task<audit_subject>()> subject, audit_verdict& verdict) {
    auto audit = std::make_shared<archive_audit>(*node.server, node.host.config.paths.state);
    jobs.add(
        {.name = "archive audit",
         .runs_in = situation::non_member,
         .interval = every(audit_interval),
         .runs_at_start = false,
         .run = std::bind_front(run_audit, node, std::move(audit), std::move(subject), &verdict)});
}

}  // namespace repld
