#include "features/lost_rows/report_builder.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "features/lost_rows/report_store.hpp"
#include "platform/time_text.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::lost {
namespace {

using api::omission_kind;
using api::relation_kind;

constexpr std::size_t first_batch_rows = 64;
constexpr std::size_t batch_rows_max = 1000;

std::string commit_time_text(std::int64_t since_2000) {
    constexpr std::chrono::seconds year_2000(946'684'800);
    return platform::iso_time_text(year_2000 + std::chrono::microseconds(since_2000));
}

// TRUNCATE and every rewrite give a table a new file. Its first one is numbered after its OID.
bool has_new_file(const api::relation_file& file, const api::relation_identity& identity,
                  const relation_changes& changes) {
    return changes.created_by && file.number != identity.oid;
}

bool is_too_large(const std::optional<api::row_version>& version) {
    return version && version->text.bytes.size() < version->size;
}

bool is_data_error(const error& e) {
    return postgres::sqlstate_of(e).starts_with("22");
}

}  // namespace

void add_omission(api::lost_report& report, omission_kind kind, std::uint64_t count,
                  const api::table_name& where, const std::string& detail) {
    if (count == 0) return;
    const auto same =
        std::find_if(report.omissions.rbegin(), report.omissions.rend(), [&](const auto& o) {
            return o.kind == kind && o.where == where && o.detail.bytes == detail;
        });
    if (same != report.omissions.rend())
        same->count += count;
    else
        report.omissions.push_back({kind, where, count, {detail}});
}

void summarize(api::lost_report& report, const lost_commits& lost, const lost_changes& changes,
               const relation_identities& identities) {
    std::set<commit_index> counted = changes.incomplete;
    std::map<std::pair<omission_kind, api::db_text>, std::set<commit_index>> by_database;
    for (const auto& [file, relation] : changes.relations) {
        const api::relation_identity& identity = identities.at(file);
        if (identity.kind == relation_kind::ignored) continue;
        counted.insert(relation.commits.begin(), relation.commits.end());
        if (identity.kind == relation_kind::catalog ||
            identity.kind == relation_kind::large_object) {
            const auto kind = identity.kind == relation_kind::catalog ? omission_kind::ddl
                                                                      : omission_kind::large_object;
            by_database[{kind, identity.name.database}].insert(relation.commits.begin(),
                                                               relation.commits.end());
        }
        if (identity.kind == relation_kind::unsupported)
            add_omission(report, omission_kind::unsupported_table, relation.commits.size(),
                         identity.name);
    }
    for (const auto& [key, commits] : by_database)
        add_omission(report, key.first, commits.size(), {key.second});
    add_omission(report, omission_kind::earlier_wal_missing, changes.incomplete.size());
    report.transactions = counted.size() + lost.skipped;
    if (counted.empty()) return;
    const auto [first, last] =
        std::minmax_element(counted.begin(), counted.end(), [&](commit_index a, commit_index b) {
            return lost.commits[a].time < lost.commits[b].time;
        });
    report.first_commit = commit_time_text(lost.commits[*first].time);
    report.last_commit = commit_time_text(lost.commits[*last].time);
}

void add_groups(api::lost_report& report, const lost_commits& lost, const lost_changes& changes,
                const relation_identities& identities, incomplete_commits incomplete) {
    const auto mark = [&incomplete](const std::set<commit_index>& commits, omission_kind kind) {
        for (const commit_index each : commits) incomplete[each] = kind;
    };
    mark(changes.incomplete, omission_kind::earlier_wal_missing);
    for (const auto& [file, relation] : changes.relations) {
        const api::relation_identity& identity = identities.at(file);
        if (identity.kind == relation_kind::ignored) continue;
        mark(relation.skipped_commits, omission_kind::size_limit);
        if (identity.kind == relation_kind::catalog) mark(relation.commits, omission_kind::ddl);
        if (identity.kind == relation_kind::large_object)
            mark(relation.commits, omission_kind::large_object);
        if (identity.kind == relation_kind::unsupported)
            mark(relation.commits, omission_kind::unsupported_table);
        // Later transactions rely on the table having been emptied.
        if (identity.kind == relation_kind::table && has_new_file(file, identity, relation))
            mark(relation.commits, omission_kind::truncate);
    }
    std::map<commit_index, api::lost_group> groups;
    for (commit_index i = 0; i < changes.groups.size(); ++i) {
        api::lost_group& group = groups[changes.groups[i]];
        group.transactions.push_back(lost.commits[i].xid);
        if (const auto why = incomplete.find(i); why != incomplete.end())
            group.omitted = why->second;
    }
    report.first_unshared_xid = changes.first_unshared_xid;
    report.groups.emplace();
    for (auto& [root, group] : groups)
        if (group.omitted || group.transactions.size() > 1)
            report.groups->push_back(std::move(group));
}

void row_collector::omit(omission_kind kind, std::span<const row_change> rows,
                         const std::string& detail) {
    add_omission(c_.report, kind, rows.size(), table_.name, detail);
    for (const row_change& row : rows) {
        c_.incomplete[row.last] = kind;
        if (row.before == 0) c_.report.incomplete_tables.insert(table_.root);
        if (row.after == 0) parents_.note_omitted_delete(table_);
    }
}

task<result<api::row_versions_response>> row_collector::read_piece(
    side which, const api::row_versions_request& wanted) {
    if (which == side::after) co_return co_await former_primary_.read_versions(wanted);
    // The primary limits its own query, and the link ends when no bytes arrive.
    const boot_time asked = platform::boot_now();
    auto answer = co_await c_.peers.call(c_.primary, wanted, postgres::until(c_.last_deadline));
    if (answer) {
        c_.deadline = std::min(c_.last_deadline, c_.deadline + (platform::boot_now() - asked));
        former_primary_.set_deadline(c_.deadline);
        co_return std::move(*answer);
    }
    no_old_versions_ = fmt::format("could not read it on the primary: {}", answer.error().message);
    if (!answer.answered) c_.primary_unusable = no_old_versions_;
    api::row_versions_response none;
    none.versions.resize(wanted.tuples.size());
    co_return none;
}

// Returns versions for at least the first row. One that exceeds the size limit stays incomplete.
task<result<row_collector::versions>> row_collector::read(side which,
                                                          std::span<const row_change> rows) {
    api::row_versions_request wanted{file_, table_.columns};
    for (const row_change& row : rows)
        wanted.tuples.push_back(which == side::before ? row.before : row.after);
    if (which == side::before) wanted.first_unshared_xid = c_.first_unshared_xid;
    const bool needed = std::ranges::any_of(wanted.tuples, [](tuple_id t) { return t != 0; });
    if (!needed || (which == side::before && !no_old_versions_.empty()))
        co_return versions(rows.size());
    auto answer = co_await read_piece(which, wanted);
    if (!answer) co_return answer.error();
    versions found = std::move(answer->versions);
    if (found.empty() || found.size() > rows.size())
        co_return error{errc::protocol, "the primary sent an invalid number of rows"};

    // Only a row that is alone in its answer comes in pieces.
    std::optional<api::row_version>& large = found.front();
    wanted.tuples.resize(1);
    while (large && large->text.bytes.size() < large->size &&
           c_.report.rows_bytes + large->size <= c_.bytes_max) {
        wanted.offset = large->text.bytes.size();
        answer = co_await read_piece(which, wanted);
        if (!answer) co_return answer.error();
        answer->versions.resize(1);
        const std::optional<api::row_version>& piece = answer->versions.front();
        if (piece && piece->xmin == large->xmin && !piece->text.bytes.empty())
            large->text.bytes += piece->text.bytes;
        else
            large.reset();
    }
    co_return found;
}

std::optional<api::lost_row> row_collector::make_row(const row_change& change,
                                                     std::optional<api::row_version> before,
                                                     std::optional<api::row_version> after) {
    if (is_too_large(before) || is_too_large(after)) {
        omit(omission_kind::size_limit, {&change, 1});
        return std::nullopt;
    }
    if (change.after != 0 && (!after || after->xmin != change.xmin)) {
        omit(omission_kind::unreadable, {&change, 1}, "the row is not where the WAL says");
        return std::nullopt;
    }
    if (change.before != 0 && !before) {
        std::string detail = no_old_versions_;
        if (change.moved)
            detail += fmt::format("{}{}", detail.empty() ? "" : "; ", api::moved_row_warning);
        omit(omission_kind::overwritten_version, {&change, 1}, detail);
        if (!after) return std::nullopt;
    }
    if (before && after && before->text == after->text) return std::nullopt;
    api::lost_row row;
    row.table = c_.report.tables.size();
    if (change.before != 0)
        row.operation = after ? api::row_operation::update : api::row_operation::remove;
    row.xid = c_.lost.commits[change.last].xid;
    row.committed_at = commit_time_text(c_.lost.commits[change.last].time);
    row.prepared = c_.lost.commits[change.first].xid8;
    row.moved = change.moved;
    if (before) row.before = std::move(before->text);
    if (after) row.after = std::move(after->text);
    return row;
}

task<result<std::size_t>> row_collector::add_batch(std::span<const row_change> rows) {
    auto after = co_await read(side::after, rows);
    if (!after) co_return after.error();
    auto before = co_await read(side::before, rows.first(after->size()));
    if (!before) co_return before.error();

    // Encoded off the event loop: one row may be as large as the whole report.
    const auto made = std::make_shared<std::vector<api::lost_row>>();
    std::vector<row_change> sources;
    for (std::size_t i = 0; i < before->size(); ++i) {
        auto row = make_row(rows[i], std::move((*before)[i]), std::move((*after)[i]));
        if (!row) continue;
        parents_.note_row(table_, *row);
        made->push_back(std::move(*row));
        sources.push_back(rows[i]);
    }
    using rows_and_bytes = std::pair<std::size_t, std::uint64_t>;
    std::function<result<rows_and_bytes>()> write =
        [made, directory = c_.directory, id = c_.report.id, offset = c_.report.rows_bytes,
         bytes_max = c_.bytes_max]() -> result<rows_and_bytes> {
        std::string lines;
        std::size_t count = 0;
        for (; count < made->size(); ++count) {
            const std::string line = api::encode((*made)[count]).dump() + '\n';
            if (offset + lines.size() + line.size() > bytes_max) break;
            lines += line;
        }
        if (auto written = write_rows(directory, id, offset, lines); !written)
            return written.error();
        return rows_and_bytes(count, lines.size());
    };
    const auto written = co_await c_.worker.run(std::move(write), postgres::file_limit);
    if (!written) {
        omit(omission_kind::unreadable, sources, written.error().message);
        co_return before->size();
    }
    c_.report.rows_bytes += written->second;
    for (const api::lost_row& row : std::span(*made).first(written->first))
        ++(!row.after                                    ? table_.deleted
           : row.operation == api::row_operation::update ? table_.updated
                                                         : table_.inserted);
    omit(omission_kind::size_limit, std::span(sources).subspan(written->first));
    if (written->first < made->size()) c_.bytes_max = 0;
    co_return before->size();
}

std::vector<row_change> row_collector::reportable_rows(const api::relation_identity& identity,
                                                       const relation_changes& changes) {
    const bool new_file = has_new_file(file_, identity, changes);
    std::vector<row_change> rows;
    for (const row_change& row : changes.rows) {
        // A rewrite inserts every existing row again, and the WAL does not tell those from new
        // ones.
        if (new_file && row.before == 0 && row.first == changes.created_by)
            omit(omission_kind::unreadable, {&row, 1},
                 "written by the transaction that truncated or rewrote the table");
        else if (row.before != 0 && !table_.has_key)
            omit(omission_kind::no_key, {&row, 1}, row.moved ? api::moved_row_warning : "");
        else
            rows.push_back(row);
    }
    return rows;
}

task<void> row_collector::add_table(api::relation_file file, const api::relation_identity& identity,
                                    const relation_changes& changes) {
    file_ = file;
    table_ = {identity.name, identity.root()};
    no_old_versions_ = c_.primary_unusable;
    if (changes.created_after_fork) no_old_versions_ = "the table was rewritten before the change";
    if (has_new_file(file, identity, changes))
        add_omission(c_.report, omission_kind::truncate, 1, table_.name);
    add_omission(c_.report, omission_kind::size_limit, changes.skipped, table_.name);
    if (changes.skipped > 0) c_.report.incomplete_tables.insert(table_.root);
    if (changes.rows.empty()) co_return;
    if (postgres::passed(c_.deadline)) co_return omit(omission_kind::time_limit, changes.rows);
    auto described = co_await former_primary_.describe(file);
    if (!described)
        co_return omit(omission_kind::unreadable, changes.rows, described.error().message);
    table_ = std::move(*described);

    const std::vector<row_change> rows = reportable_rows(identity, changes);
    std::span<const row_change> rest = rows;
    std::size_t batch = first_batch_rows;
    while (!rest.empty() && !postgres::passed(c_.deadline) && c_.bytes_max > 0) {
        batch = std::min(batch, rest.size());
        const auto done = co_await add_batch(rest.first(batch));
        if (done) {
            rest = rest.subspan(*done);
            batch = std::min(batch_rows_max, 2 * *done);
        } else if (is_data_error(done.error()) && batch > 1) {
            batch /= 2;  // one value that cannot be converted to UTF-8 must not cost the others
        } else if (!postgres::passed(c_.deadline)) {
            const std::size_t count = is_data_error(done.error()) ? 1 : rest.size();
            omit(omission_kind::unreadable, rest.first(count), done.error().message);
            rest = rest.subspan(count);
        }
    }
    omit(c_.bytes_max == 0 ? omission_kind::size_limit : omission_kind::time_limit, rest);
    if (table_.inserted + table_.updated + table_.deleted > 0)
        c_.report.tables.push_back(std::move(table_));
}

}  // namespace repld::lost
