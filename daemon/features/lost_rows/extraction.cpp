#include "features/lost_rows/extraction.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>

#include "core/restored.hpp"
#include "features/lost_rows/report_builder.hpp"
#include "features/lost_rows/report_store.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/rewind/rewind_branch.hpp"
#include "postgres/rewind/rewind_source.hpp"
#include "postgres/server/control/unborn_timeline.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::lost {
namespace {

namespace fs = std::filesystem;

// If the extraction itself brings the daemon down, the rejoin must still get past it.
constexpr int attempts_max = 2;
constexpr duration history_limit = std::chrono::seconds(10);
// Times lost_rows_timeout: the bound of the whole, including the transfer of rows.
constexpr int transfer_factor = 10;
// A row takes about this much in memory, and more in the report.
constexpr std::uint64_t bytes_per_entry = 100;
constexpr std::uint64_t entries_least = 100'000;
constexpr std::size_t lookup_files_max = 1000;

// The files in pg_wal of one timeline and its ancestors. Blocks on the disk.
class wal_files {
public:
    wal_files(fs::path directory, postgres::server_history history, std::uint64_t segment_size)
        : directory_(std::move(directory)),
          history_(std::move(history)),
          segment_size_(segment_size) {}

    bool open(lsn at) {
        const postgres::segment_number number = at.value / segment_size_;
        if (number == number_) return file_.valid();
        number_ = number;
        // The first segment of a timeline begins with a copy of its parent's last one.
        timeline_id timeline = history_.timeline;
        for (auto parent = history_.earlier.rbegin(); parent != history_.earlier.rend(); ++parent)
            if (parent->end.value / segment_size_ > number) timeline = parent->timeline;
        const fs::path path =
            directory_ / postgres::segment_name({timeline, number}, segment_size_);
        file_ = platform::unique_fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
        return file_.valid();
    }

    bool read(lsn at, postgres::wal_page& into) {
        const auto offset = static_cast<off_t>(at.value % segment_size_);
        return open(at) && ::pread(file_.get(), into.data(), into.size(), offset) ==
                               static_cast<ssize_t>(into.size());
    }

private:
    fs::path directory_;
    postgres::server_history history_;
    std::uint64_t segment_size_;
    std::optional<postgres::segment_number> number_;
    platform::unique_fd file_;
};

result<lost_changes> find_changes_of(const wal_source& wal,
                                     const std::shared_ptr<lost_commits>& lost) {
    return find_changes(wal, *lost);
}

// Where two promotions were given one number, the histories part at its beginning.
std::optional<lsn> fork_of(const postgres::server_history& own,
                           const postgres::server_history& source) {
    if (const timeline_id twice = postgres::other_promotion(own, source); twice != 0)
        for (auto parent = own.earlier.rbegin(); parent != own.earlier.rend(); ++parent)
            if (parent->timeline < twice && parent->end.valid()) return parent->end;
    const auto fork = postgres::find_fork(own, source);
    return fork ? std::optional(fork->at) : std::nullopt;
}

// For a data directory that pg_controldata cannot read. False if it is missing or empty, an
// unfinished copy, another cluster's, or from before a major upgrade. Blocks on the disk.
result<bool> may_have_own_commits(const fs::path& data, std::uint64_t identifier) {
    std::error_code failed;
    if (fs::is_empty(data, failed) || failed == std::errc::no_such_file_or_directory) return false;
    if (const auto stored = postgres::stored_system_identifier(data)) return *stored == identifier;
    return !fs::exists(data / "backup_label", failed) &&
           !fs::exists(data / "global" / "pg_control.old", failed);
}

note report_event(const api::lost_report& report) {
    std::uint64_t rows = 0;
    for (const api::lost_table& table : report.tables)
        rows += table.inserted + table.updated + table.deleted;
    const char* const status =
        wire_names(report.status).at(static_cast<std::size_t>(report.status));
    return {severity::warning,
            "lost_rows",
            fmt::format("saved {} rows of {} transactions that the primary does not have, not "
                        "counting repld's own writes (report {}: {}); run \"replctl cluster lost\"",
                        rows, report.transactions, report.id, status),
            {{"incident", report.id},
             {"status", status},
             {"transactions", fmt::to_string(report.transactions)},
             {"rows", fmt::to_string(rows)}}};
}

// One attempt to write the report of one incident.
class extraction {
public:
    extraction(const node_services& services, temporary_server& temporary,
               async::disk_worker& worker, const rejoin_server& rejoin,
               const cluster_settings& settings)
        : services_(services),
          server_(services.server->instance()),
          temporary_(temporary),
          worker_(worker),
          rejoin_(rejoin),
          settings_(settings),
          deadline_(begun_ + settings.lost_rows_timeout),
          directory_(report_directory(services.host.config.paths.state)) {}

    task<void> run(bool strayed) {
        const auto control = co_await postgres::read_control_data(server_.settings().bin_directory,
                                                                  server_.settings().data_directory,
                                                                  postgres::file_limit);
        if (!control) co_return co_await report_unreadable_control(control.error());
        // Data from before a major upgrade shares no WAL with the primary, and must not be started
        // once its files are linked to the upgraded data.
        const cluster_state* const state = services_.cluster.state();
        if (state == nullptr || control->system_identifier != state->data_identifier()) co_return;
        control_ = *control;
        result<void> done = co_await find_lost_commits(strayed);
        if (done && lost_->commits.empty() && report_.omissions.empty()) {
            if (report_.fork.valid()) tail_ = api::tail_facts{.counted = true};
            co_return;
        }
        if (strayed) unanswered_.reset();  // no answer would locate its fork
        if (unanswered_) co_return;
        if (!done && !strayed) {
            const bool superseded = co_await was_located_earlier();
            if (superseded) co_return;
        }
        report_.id = id_for(report_.fork);
        const bool reported = co_await is_reported();
        if (reported) co_return;
        if (done) done = co_await find_lost_changes();
        const bool scanned = done.has_value();
        const bool reads_rows = done && settings_.lost_rows && needs_server();
        if (reads_rows)
            done = co_await extract_rows();
        else
            declare_remaining(done);
        describe_tail(scanned);
        if (!settings_.lost_rows ||
            (!reads_rows && done && report_.transactions == 0 && report_.omissions.empty()))
            co_return;
        tail_->incident = report_.id;
        co_await finish(done);
    }

    // Nothing: this attempt has not read the WAL beyond the fork, or has found nothing new.
    [[nodiscard]] const std::optional<api::tail_facts>& tail() const { return tail_; }
    [[nodiscard]] wal_position fork() const { return {report_.timeline, report_.fork}; }
    // The transactions that certainly are not repld's own.
    [[nodiscard]] std::vector<transaction_id> user_transactions() const {
        std::set<transaction_id> found;
        for (const auto& [file, relation] : changes_.relations) {
            const api::relation_kind kind = identities_.at(file).kind;
            if (kind == api::relation_kind::ignored || kind == api::relation_kind::unknown)
                continue;
            for (const commit_index each : relation.commits) found.insert(lost_->commits[each].xid);
        }
        return {found.begin(), found.end()};
    }
    // Of its report; empty: it has found no need for one.
    [[nodiscard]] const std::string& id() const { return report_.id; }
    // Why the primary did not tell a fork that only it knows. There is no report then.
    [[nodiscard]] const std::optional<error>& unanswered() const { return unanswered_; }

private:
    [[nodiscard]] std::string id_for(lsn fork) const {
        return fmt::format("{}-{:X}", report_.timeline, fork.value);
    }

    void describe_tail(bool scanned) {
        const bool is_certain = !user_transactions().empty() ||
                                (report_.transactions == 0 && report_.omissions.empty());
        tail_ = api::tail_facts{.transactions = report_.transactions,
                                .counted = scanned && is_certain && is_whole_};
    }

    // An attempt that cannot locate the fork adds nothing to the report of one that could. A server
    // that was promoted outside repld has its fork where its timeline begins.
    task<bool> was_located_earlier() {
        lsn fork = rejoin_.fork;
        if (!fork.valid() && !branch_.own.earlier.empty()) fork = branch_.own.earlier.back().end;
        if (!fork.valid() || fork == report_.fork) co_return false;
        const auto earlier = co_await worker_.run(async::job(read_report, directory_, id_for(fork)),
                                                  postgres::file_limit);
        co_return earlier.has_value() && earlier->status != api::report_status::interrupted;
    }

    task<void> report_unreadable_control(error why) {
        const cluster_state* const state = services_.cluster.state();
        if (state == nullptr || !settings_.lost_rows) co_return;
        const std::uint64_t identifier = state->data_identifier();
        report_.node = services_.host.config.node.name;
        report_.timeline = rejoin_.own.timeline;
        if (report_.timeline == 0) report_.timeline = state->last_timeline();
        report_.id = fmt::format("{}-0", report_.timeline);
        const auto at_risk = co_await worker_.run(
            async::job(may_have_own_commits, server_.settings().data_directory, identifier),
            postgres::file_limit);
        if (at_risk && !*at_risk) co_return;
        const bool reported = co_await is_reported();
        if (reported) co_return;
        why.message =
            fmt::format("could not read pg_control, so the fork is not known: {}", why.message);
        const result<void> outcome = std::move(why);
        co_await finish(outcome);
    }

    // A stopped server may have WAL on a timeline that pg_control does not name yet.
    task<result<void>> check_later_timeline() {
        if (rejoin_.own.end.valid()) co_return result<void>();
        const auto newest = co_await worker_.run(
            async::job(postgres::newest_with_wal, server_.settings().data_directory),
            postgres::file_limit);
        if (!newest) co_return newest.error();
        if (*newest <= report_.timeline || *newest == branch_.source.timeline)
            co_return result<void>();
        co_return error{errc::refused,
                        fmt::format("the server has WAL on timeline {}, but pg_control names "
                                    "timeline {}, so its fork is not known",
                                    *newest, report_.timeline)};
    }

    task<result<void>> locate_fork() {
        const fs::path data = server_.settings().data_directory;
        branch_.own.timeline = report_.timeline =
            std::max({control_.timeline, control_.min_recovery_end_timeline, rejoin_.own.timeline});
        branch_.own_end = std::max(control_.checkpoint, control_.min_recovery_end);
        branch_.segment_size = control_.wal_segment_size;
        if (report_.timeline > 1) {
            auto own =
                co_await worker_.run(async::job(postgres::timeline_history, data, report_.timeline),
                                     postgres::file_limit);
            if (!own) co_return own.error();
            branch_.own.earlier = std::move(*own);
        }
        const cluster_state* const state = services_.cluster.state();
        if (state == nullptr) co_return services_.cluster.not_in_a_cluster();
        branch_.source.timeline = state->last_timeline();
        const lineage known = locate(*state, rejoin_.own);
        auto source = co_await postgres::read_history(primary_login(), branch_.source.timeline,
                                                      history_limit);
        if (source) {
            branch_.source.earlier = std::move(*source);
            report_.fork = fork_of(branch_.own, branch_.source).value_or(lsn{});
        } else if (known.is == lineage::relation::diverged) {
            report_.fork = known.counts.end;
            for (const postgres::timeline_switch& line : branch_.own.earlier)
                if (line.timeline < known.counts.timeline) branch_.source.earlier.push_back(line);
            branch_.source.earlier.push_back({known.counts.timeline, known.counts.end});
        } else if (!rejoin_.afresh && !rejoin_.clone_only) {
            unanswered_ = source.error();
            co_return source.error();
        } else if (!rejoin_.own.end.valid() && report_.timeline != branch_.source.timeline) {
            co_return source.error();  // a stopped server on another timeline may have diverged
        }
        branch_.fork = report_.fork;
        co_return co_await check_later_timeline();
    }

    wal_source own_wal(int major_version) const {
        postgres::server_history history = branch_.own;
        std::erase_if(history.earlier, [](const auto& line) { return !line.end.valid(); });
        const auto files = std::make_shared<wal_files>(server_.settings().data_directory / "pg_wal",
                                                       history, control_.wal_segment_size);
        wal_source wal;
        wal.pages = [files](lsn at, postgres::wal_page& into) { return files->read(at, into); };
        wal.has_segment = [files](lsn at) { return files->open(at); };
        wal.fork = {report_.timeline, report_.fork};
        wal.segment_size = control_.wal_segment_size;
        wal.major_version = major_version;
        wal.entries_max = std::max(entries_least, settings_.lost_rows_max_bytes / bytes_per_entry);
        wal.out_of_time = std::bind_front(postgres::passed, deadline_);
        // The same WAL is read again in the other direction, and the rows are still to be read.
        wal.stop_going_back = std::bind_front(
            postgres::passed, platform::boot_now() + postgres::until(deadline_) / 3);
        return wal;
    }

    task<result<void>> find_lost_commits(bool strayed) {
        report_.node = services_.host.config.node.name;
        const auto located = co_await locate_fork();
        if (strayed || !located) report_.fork = report_.wal_end = branch_.own_end;
        if (strayed)
            co_return error{errc::refused,
                            "the server wrote without a promotion, so its fork is not known"};
        if (!located || !report_.fork.valid()) co_return located;
        const auto version = co_await worker_.run(
            async::job(postgres::data_directory_version, server_.settings().data_directory),
            postgres::file_limit);
        if (!version) co_return version.error();
        wal_ = own_wal(*version);
        auto found = co_await worker_.run(async::job(find_commits, wal_), scan_limit());
        if (!found) co_return found.error();
        *lost_ = std::move(*found);
        report_.wal_end = lost_->end;
        is_whole_ = lost_->end >= branch_.own_end;
        if (!is_whole_)
            add_omission(report_, api::omission_kind::unreadable, 1, {},
                         fmt::format("the WAL from {} to at least {} is missing or damaged",
                                     to_string(lost_->end), to_string(branch_.own_end)));
        add_omission(report_, api::omission_kind::prepared, lost_->still_prepared, {},
                     "prepared after the fork and not yet committed");
        add_omission(report_, api::omission_kind::size_limit, lost_->skipped, {},
                     "whole transactions, not rows");
        co_return result<void>();
    }

    // A rewind that is refused is tried again and again.
    task<bool> is_reported() {
        const auto earlier = co_await worker_.run(async::job(read_report, directory_, report_.id),
                                                  postgres::file_limit);
        report_.attempts = 1;
        if (!earlier) co_return false;
        report_.attempts += earlier->attempts;
        // Only a later commit replaces a report. An attempt to rewind may add a checkpoint.
        if (earlier->wal_end < lost_->last_commit_end) co_return false;
        co_return earlier->status != api::report_status::interrupted ||
            earlier->attempts >= attempts_max;
    }

    // A transaction that was prepared before the fork may have been committed on both sides.
    task<void> resolve_prepared() {
        api::lost_lookup_request wanted;
        for (const commit& each : lost_->commits)
            if (each.prepared_before_fork) wanted.prepared.push_back(each.xid);
        if (wanted.prepared.empty()) co_return;
        const auto answer = co_await ask_primary(wanted);
        const bool known = answer && answer->prepared.size() == wanted.prepared.size();
        std::size_t next = 0;
        for (commit& each : lost_->commits) {
            if (!each.prepared_before_fork) continue;
            each.excluded = !known || answer->prepared[next].committed;
            if (known) each.xid8 = answer->prepared[next++].xid8;
        }
        if (!known)
            add_omission(report_, api::omission_kind::prepared, wanted.prepared.size(), {},
                         "committed after the fork, and the outcome on the primary is not known");
    }

    // The relations that satisfy `wanted`, in batches of one database each.
    template <class Predicate>
    std::vector<std::vector<api::relation_file>> batches(Predicate wanted) const {
        std::vector<std::vector<api::relation_file>> all;
        for (const auto& [file, relation] : changes_.relations) {
            if (!wanted(relation)) continue;
            if (all.empty() || all.back().front().database != file.database ||
                all.back().size() == lookup_files_max)
                all.emplace_back();
            all.back().push_back(file);
        }
        return all;
    }

    task<result<void>> find_lost_changes() {
        co_await resolve_prepared();
        auto found = co_await worker_.run(async::job(find_changes_of, wal_, lost_), scan_limit());
        if (!found) co_return found.error();
        changes_ = std::move(*found);
        for (const auto& entry : changes_.relations) identities_[entry.first] = {};
        // The primary can tell that only repld's own tables have changed, which saves a start.
        for (auto& files : batches([](const auto& r) { return !r.created_after_fork; })) {
            const api::lost_lookup_request wanted{std::move(files)};
            const auto answer = co_await ask_primary(wanted);
            if (!answer.answered) break;
            if (!answer || answer->relations.size() != wanted.relations.size()) continue;
            for (std::size_t i = 0; i < wanted.relations.size(); ++i)
                identities_[wanted.relations[i]] = answer->relations[i];
        }
        co_await make_room_for_rows();
        co_return result<void>();
    }

    // The TOAST chunks of large values must not crowd out the rows that follow them.
    task<void> make_room_for_rows() {
        bool crowded = false;
        for (const auto& [file, relation] : changes_.relations) {
            if (identities_.at(file).kind != api::relation_kind::ignored)
                crowded = crowded || relation.skipped > 0;
            else if (!relation.rows.empty())
                wal_.untracked.insert(file);
        }
        if (!crowded || wal_.untracked.empty()) co_return;
        auto found = co_await worker_.run(async::job(find_changes_of, wal_, lost_), scan_limit());
        // A search for earlier WAL that ran out of time would find less.
        if (found && found->incomplete == changes_.incomplete &&
            found->first_unshared_xid == changes_.first_unshared_xid &&
            std::ranges::equal(found->relations, identities_,
                               [](const auto& a, const auto& b) { return a.first == b.first; }))
            changes_ = std::move(*found);
    }

    [[nodiscard]] bool needs_server() const {
        return std::ranges::any_of(identities_, [](const auto& entry) {
            return entry.second.kind == api::relation_kind::table ||
                   entry.second.kind == api::relation_kind::unknown;
        });
    }

    // Declares the rows that no row_collector has dealt with.
    void declare_remaining(const result<void>& outcome) {
        summarize(report_, *lost_, changes_, identities_);
        if (!outcome && changes_.relations.empty()) report_.transactions += lost_->commits.size();
        for (const auto& [file, identity] : identities_) {
            const bool has_rows = identity.kind == api::relation_kind::table ||
                                  identity.kind == api::relation_kind::unknown;
            if (has_rows && !handled_.contains(file))
                omit_all(file, api::omission_kind::unreadable);
        }
        add_groups(report_, *lost_, changes_, identities_, incomplete_);
    }

    void omit_all(const api::relation_file& file, api::omission_kind kind) {
        const relation_changes& relation = changes_.relations.at(file);
        const api::relation_identity& identity = identities_.at(file);
        add_omission(report_, kind, relation.rows.size() + relation.skipped, identity.name);
        for (const commit_index each : relation.commits) incomplete_[each] = kind;
        report_.incomplete_tables.insert(identity.root());
    }

    // Returns the tables that the former primary has.
    task<std::vector<api::relation_file>> identify_locally(table_reader& reader) {
        std::vector<api::relation_file> tables;
        for (const auto& files : batches([](const auto&) { return true; })) {
            const auto found = co_await reader.identify(files);
            for (std::size_t i = 0; found && i < files.size(); ++i) {
                api::relation_identity& identity = identities_[files[i]];
                if ((*found)[i].kind != api::relation_kind::unknown) {
                    identity = (*found)[i];
                    if (identity.kind == api::relation_kind::table) tables.push_back(files[i]);
                } else if (identity.kind == api::relation_kind::table ||
                           identity.kind == api::relation_kind::unknown) {
                    handled_.insert(files[i]);
                    omit_all(files[i], api::omission_kind::dropped_table);
                }
            }
        }
        co_return tables;
    }

    // Why a tuple on the primary cannot be proved to be the one that a lost transaction replaced.
    task<std::string> why_no_old_versions() {
        if (changes_.first_unshared_xid == 0) co_return "the WAL before the fork is missing";
        const auto same =
            co_await postgres::check_same_branch(server_, primary_login(), branch_, deadline_);
        if (same) co_return "";
        add_omission(report_, api::omission_kind::unverified_history, 1, {},
                     postgres::words_of(same.error()));
        co_return "the history before the fork could not be verified";
    }

    task<result<void>> read_tables() {
        // Replaying them would cost a delayed standby its delay, and make a rewind necessary.
        const postgres::observation& seen = services_.server->last();
        if (seen.core.state == server_state::standby && seen.replay.valid() &&
            seen.replay <= report_.fork)
            co_return error{errc::refused, "this standby has received but not replayed the WAL"};
        if (seen.closed)
            co_return error{errc::refused,
                            "PostgreSQL does not open on its own WAL, as when a transaction with "
                            "more than 64 subtransactions was in progress"};
        const wal_position needed{report_.timeline, lost_->last_commit_end};
        const auto login = co_await temporary_.start(needed, wal_.major_version, deadline_);
        if (!login) co_return login.error();
        const auto room =
            co_await worker_.run(async::job(room_for_rows, directory_), postgres::file_limit);
        if (!room) co_return room.error();
        table_reader reader(*login, metadata_database(services_.host), deadline_);
        const std::vector<api::relation_file> tables = co_await identify_locally(reader);
        row_collector::context c{report_,         *lost_,  incomplete_,
                                 services_.peers, worker_, directory_};
        c.primary = rejoin_.upstream;
        c.first_unshared_xid = changes_.first_unshared_xid;
        c.bytes_max = std::min(settings_.lost_rows_max_bytes, *room);
        c.deadline = deadline_;
        c.last_deadline = begun_ + transfer_factor * settings_.lost_rows_timeout;
        c.primary_unusable = co_await why_no_old_versions();
        row_collector collector(std::move(c), reader);
        co_await collector.add_tables(tables, identities_, changes_);
        handled_.insert(tables.begin(), tables.end());
        co_return result<void>();
    }

    task<result<void>> extract_rows() {
        // Stays in place if the daemon dies or the rejoin is cancelled.
        api::lost_report interrupted = report_;
        summarize(interrupted, *lost_, changes_, identities_);
        auto done = co_await worker_.run(async::job(write_report, directory_, interrupted),
                                         postgres::file_limit);
        if (done) done = co_await read_tables();
        declare_remaining(done);
        co_return done;
    }

    task<void> finish(result<void> outcome) {
        report_.status = !outcome                    ? api::report_status::failed
                         : report_.omissions.empty() ? api::report_status::complete
                                                     : api::report_status::partial;
        if (!outcome) report_.failure = {postgres::words_of(outcome.error())};
        report_.seconds = std::chrono::duration<double>(platform::boot_now() - begun_).count();
        const auto written =
            co_await worker_.run(async::job(write_report, directory_, report_), report_write_limit);
        if (!written)
            co_return services_.events.record(
                {severity::error, "lost_rows",
                 fmt::format("could not save the rows of {} transactions that the primary does "
                             "not have: {}",
                             report_.transactions, written.error().message)});
        if (!outcome || report_.transactions > 0 || !report_.omissions.empty())
            services_.events.record(report_event(report_));
    }

    task<api::reply_to<api::lost_lookup_request>> ask_primary(
        const api::lost_lookup_request& wanted) {
        return services_.peers.call(
            rejoin_.upstream, wanted,
            std::min(api::lost_lookup_request::command.limit, postgres::until(deadline_) / 3));
    }
    [[nodiscard]] std::string primary_login() const {
        return services_.host.conninfo.upstream(rejoin_.upstream);
    }
    // A scan ends by itself at the deadline, unless the disk hangs.
    [[nodiscard]] duration scan_limit() const {
        return postgres::until(deadline_) + std::chrono::seconds(1);
    }

    const node_services& services_;
    postgres::local_server& server_;
    temporary_server& temporary_;
    async::disk_worker& worker_;
    const rejoin_server rejoin_;
    const cluster_settings settings_;
    const boot_time begun_ = platform::boot_now();
    const boot_time deadline_;
    const fs::path directory_;

    postgres::control_data control_;
    postgres::branch_question branch_;
    wal_source wal_;
    const std::shared_ptr<lost_commits> lost_ = std::make_shared<lost_commits>();
    lost_changes changes_;
    relation_identities identities_;
    std::set<api::relation_file> handled_;
    incomplete_commits incomplete_;
    api::lost_report report_;
    std::optional<error> unanswered_;
    bool is_whole_ = false;  // no WAL is missing beyond the fork
    std::optional<api::tail_facts> tail_;
};

}  // namespace

std::string metadata_database(const host_service& host) {
    const auto own = postgres::conninfo::parse(host.config.postgres->conninfo);
    return own ? own->get("dbname").value_or("repld") : "repld";
}

void extractor::add_jobs(scheduler& jobs) {
    commits_.add_jobs(jobs);
    empty_tail_.add_jobs(jobs);
}

task<void> extractor::record(wal_position fork, api::tail_facts tail,
                             std::vector<std::uint32_t> xids) {
    if (!xids.empty()) {
        const commit_mark mark = co_await commits_.mark_of(fork.timeline);
        const auto returned =
            co_await worker_.run(async::job(find_early_return, mark, xids), postgres::file_limit);
        tail.returned = returned.value_or(api::early_return::unknown);
        tail.held = mark.held;
    }
    co_await record_tail(services_, fork, std::move(tail));
}

task<result<std::string>> extractor::run(rejoin_server rejoin, bool strayed) {
    const cluster_state* const state = services_.cluster.state();
    const std::string unsaved =
        rejoin.fork.valid() || strayed ? "rows that only this node has are not saved" : "";
    // "cluster restore" discards later changes on purpose.
    if (state == nullptr || left_by_restore(*state, rejoin.own)) co_return unsaved;
    const bool saves = state->settings.lost_rows;
    extraction attempt(services_, server_, worker_, rejoin, state->settings);
    co_await attempt.run(strayed);
    if (attempt.tail()) {
        api::tail_facts tail = *attempt.tail();
        tail.synchronous = !strayed;
        std::vector<std::uint32_t> xids = attempt.user_transactions();
        co_await record(attempt.fork(), std::move(tail), std::move(xids));
    } else if (const auto failover = unsettled_failover(services_);
               failover && !attempt.unanswered()) {
        const wal_position unknown_fork{failover->timeline, lsn{}};
        const api::tail_facts unexamined;
        co_await record_tail(services_, unknown_fork, unexamined);
    }
    co_await clean_up();
    if (!saves) co_return unsaved;
    if (const auto& why = attempt.unanswered())
        co_return error{why->code,
                        fmt::format("could not ask the primary where this server diverged, so its "
                                    "lost rows cannot be saved yet: {}",
                                    why->message),
                        why->detail};
    if (attempt.id().empty()) co_return std::string();
    const auto report = co_await worker_.run(
        async::job(read_report, report_directory(services_.host.config.paths.state), attempt.id()),
        postgres::file_limit);
    if (!report) co_return report.error().code == errc::refused ? "" : report.error().message;
    co_return fmt::format(R"({} of the rows that only this node has are saved; )"
                          R"(see "replctl cluster lost --incident {}")",
                          report->status == api::report_status::complete  ? "all"
                          : report->status == api::report_status::partial ? "ONLY SOME"
                                                                          : "NONE",
                          report->id);
}

task<void> extractor::clean_up() {
    const auto removed = co_await server_.remove();
    if (!removed)
        services_.events.log.warning(fmt::format("could not clean up after reading lost rows: {}",
                                                 postgres::words_of(removed.error())));
}

}  // namespace repld::lost
