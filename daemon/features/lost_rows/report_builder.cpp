#include "features/lost_rows/report_builder.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <bit>

#include "features/lost_rows/report_store.hpp"
#include "platform/time_text.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"
#include "protocol/json_text.hpp"

namespace repld::lost {
namespace {

using api::omission_kind;
using api::relation_kind;

constexpr std::size_t first_batch_rows = 64;
constexpr std::size_t batch_rows_max = 4000;
// Each is locked, and a message has room for only so many columns.
constexpr std::size_t batch_tables_max = 64;
constexpr std::size_t batch_columns_max = 4000;
constexpr std::uint64_t smallest_row_limit = 512;
// No row's text is this much shorter than its estimate.
constexpr std::uint64_t overestimate_max = 4 * api::row_size_factor;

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

struct row_lines {
    std::string text{};
    std::size_t count = 0;
};

// As many of the first rows as fit.
std::shared_ptr<row_lines> encode_rows(const std::shared_ptr<std::vector<api::lost_row>>& rows,
                                       std::uint64_t room) {
    auto lines = std::make_shared<row_lines>();
    for (const api::lost_row& row : *rows) {
        const std::size_t start = lines->text.size();
        protocol::append_json_text(lines->text, api::encode(row));
        lines->text += '\n';
        if (lines->text.size() > room) {
            lines->text.resize(start);
            break;
        }
        ++lines->count;
    }
    return lines;
}

result<void> write_lines(const std::filesystem::path& directory, const std::string& id,
                         std::uint64_t offset, const std::shared_ptr<row_lines>& lines) {
    return write_rows(directory, id, offset, lines->text);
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

void row_collector::omit(omission_kind kind, const api::lost_table& table,
                         std::span<const row_change> rows, const std::string& detail) {
    add_omission(c_.report, kind, rows.size(), table.name, detail);
    for (const row_change& row : rows) {
        c_.incomplete[row.last] = kind;
        if (row.before == 0) c_.report.incomplete_tables.insert(table.root);
        if (row.after == 0) parents_.note_omitted_delete(table);
    }
}

void row_collector::omit(omission_kind kind, row_span rows, const std::string& detail) {
    for (const pending_row& row : rows)
        omit(kind, tables_[row.table].table, {&row.change, 1}, detail);
}

const std::string& row_collector::why_no_old_versions(const collected_table& table) const {
    return table.no_old_versions.empty() ? c_.primary_unusable : table.no_old_versions;
}

std::uint64_t row_collector::room() const {
    return c_.bytes_max - std::min(c_.bytes_max, c_.report.rows_bytes);
}

task<result<row_collector::versions>> row_collector::ask(side which, collected_table& first,
                                                         const api::row_versions_request& wanted) {
    if (which == side::after) {
        auto answer = co_await former_primary_.read_versions(wanted);
        if (!answer) co_return answer.error();
        co_return std::move(answer->versions);
    }
    // The primary limits its own query, and the link ends when no bytes arrive.
    const boot_time asked = platform::boot_now();
    auto answer = co_await c_.peers.call(c_.primary, wanted, postgres::until(c_.last_deadline));
    if (answer) {
        c_.deadline = std::min(c_.last_deadline, c_.deadline + (platform::boot_now() - asked));
        former_primary_.set_deadline(c_.deadline);
        co_return std::move(answer->versions);
    }
    first.no_old_versions =
        fmt::format("could not read it on the primary: {}", answer.error().message);
    if (!answer.answered) c_.primary_unusable = first.no_old_versions;
    co_return versions(wanted.first.tuples.size());
}

// Only the first row of an answer comes in pieces. One that exceeds a limit stays incomplete.
task<result<void>> row_collector::complete(side which, collected_table& table,
                                           api::row_versions_request wanted,
                                           std::optional<api::row_version>& version) {
    wanted.further.clear();
    wanted.first.tuples.resize(1);
    while (is_too_large(version) && version->size <= std::min(*wanted.limit, *wanted.room)) {
        version->text.bytes.reserve(version->size);
        wanted.offset = version->text.bytes.size();
        auto answer = co_await ask(which, table, wanted);
        if (!answer) co_return answer.error();
        answer->resize(1);
        const std::optional<api::row_version>& piece = answer->front();
        if (piece && piece->xmin == version->xmin && piece->size == version->size &&
            !piece->text.bytes.empty())
            version->text.bytes += piece->text.bytes;
        else
            version.reset();
    }
    co_return result<void>();
}

task<result<row_collector::versions>> row_collector::read(side which, row_span rows,
                                                          std::vector<tuple_id> tuples,
                                                          std::uint64_t limit) {
    std::vector<api::table_tuples> parts;
    std::vector<std::size_t> asked;  // positions in `rows`
    std::size_t end = 0;
    for (std::size_t columns = 0; end < rows.size(); ++end) {
        if (tuples[end] == 0) continue;
        const collected_table& table = tables_[rows[end].table];
        if (parts.empty() || parts.back().file != table.file) {
            if (parts.size() == batch_tables_max || columns > batch_columns_max) break;
            parts.push_back({table.file, table.table.columns});
            columns += table.table.columns.size();
        }
        parts.back().tuples.push_back(tuples[end]);
        asked.push_back(end);
    }
    if (asked.empty()) co_return versions(rows.size());
    api::row_versions_request wanted{parts.front(), {parts.begin() + 1, parts.end()}};
    if (which == side::before) wanted.first_unshared_xid = c_.first_unshared_xid;
    wanted.limit = limit;
    wanted.room = room();
    collected_table& first = tables_[rows[asked.front()].table];
    auto answer = co_await ask(which, first, wanted);
    if (answer && (answer->empty() || answer->size() > asked.size()))
        answer = error{errc::protocol, "the primary sent an invalid number of rows"};
    if (answer) {
        const auto whole = co_await complete(which, first, std::move(wanted), answer->front());
        if (!whole) answer = whole.error();
    }
    // The rows before the failure do not depend on it.
    if (!answer && asked.front() > 0) co_return versions(asked.front());
    if (!answer) co_return answer.error();
    versions found(answer->size() < asked.size() ? asked[answer->size()] : end);
    for (std::size_t i = 0; i < answer->size(); ++i) found[asked[i]] = std::move((*answer)[i]);
    co_return found;
}

std::optional<api::lost_row> row_collector::make_row(const pending_row& pending,
                                                     std::uint64_t limit,
                                                     std::optional<api::row_version> before,
                                                     std::optional<api::row_version> after) {
    const row_change& change = pending.change;
    const std::uint64_t size = std::max(before ? before->size : 0, after ? after->size : 0);
    if (size > limit && size / overestimate_max <= room()) {
        queues_[std::bit_ceil(size)].push_back(pending);
        return std::nullopt;
    }
    if (size > limit || is_too_large(before) || is_too_large(after)) {
        omit(omission_kind::size_limit, {&pending, 1});
        return std::nullopt;
    }
    if (change.after != 0 && (!after || after->xmin != change.xmin)) {
        omit(omission_kind::unreadable, {&pending, 1}, "the row is not where the WAL says");
        return std::nullopt;
    }
    if (change.before != 0 && !before) {
        std::string detail = why_no_old_versions(tables_[pending.table]);
        if (change.moved)
            detail += fmt::format("{}{}", detail.empty() ? "" : "; ", api::moved_row_warning);
        omit(omission_kind::overwritten_version, {&pending, 1}, detail);
        if (!after) return std::nullopt;
    }
    if (before && after && before->text == after->text) return std::nullopt;
    api::lost_row row;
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

task<void> row_collector::save(std::vector<api::lost_row> rows, std::vector<pending_row> sources) {
    // A table enters the report with its first saved row.
    std::map<std::size_t, std::size_t> entering;
    for (std::size_t i = 0; i < rows.size(); ++i) {
        const std::optional<std::size_t> known = tables_[sources[i].table].position;
        const std::size_t next = c_.report.tables.size() + entering.size();
        rows[i].table = known ? *known : entering.try_emplace(sources[i].table, next).first->second;
    }
    // Encoded off the event loop: one row may be as large as the whole report.
    const auto made = std::make_shared<std::vector<api::lost_row>>(std::move(rows));
    const duration limit = std::max(postgres::file_limit, postgres::until(c_.deadline));
    const auto lines = co_await encoder_.run(async::job(encode_rows, made, room()), limit);
    if (!lines) co_return omit(omission_kind::time_limit, sources);
    const auto written = co_await c_.worker.run(
        async::job(write_lines, c_.directory, c_.report.id, c_.report.rows_bytes, *lines),
        report_write_limit);
    if (!written) co_return omit(omission_kind::unreadable, sources, written.error().message);
    const std::size_t count = (*lines)->count;
    c_.report.rows_bytes += (*lines)->text.size();
    for (std::size_t i = 0; i < count; ++i) {
        const api::lost_row& row = (*made)[i];
        collected_table& source = tables_[sources[i].table];
        if (!source.position) c_.report.tables.push_back(source.table);
        source.position = row.table;
        api::lost_table& table = c_.report.tables.at(row.table);
        ++(!row.after                                    ? table.deleted
           : row.operation == api::row_operation::update ? table.updated
                                                         : table.inserted);
    }
    omit(omission_kind::size_limit, row_span(sources).subspan(count));
    if (count < made->size()) c_.bytes_max = 0;
}

task<result<std::size_t>> row_collector::add_batch(row_span rows, std::uint64_t limit) {
    std::vector<tuple_id> tuples;
    for (const pending_row& row : rows) tuples.push_back(row.change.after);
    auto after = co_await read(side::after, rows, tuples, limit);
    if (!after) co_return after.error();
    rows = rows.first(after->size());
    for (std::size_t i = 0; i < rows.size(); ++i) {
        const bool needed =
            !is_too_large((*after)[i]) && why_no_old_versions(tables_[rows[i].table]).empty();
        tuples[i] = needed ? rows[i].change.before : 0;
    }
    auto before = co_await read(side::before, rows, tuples, limit);
    if (!before) co_return before.error();

    std::vector<api::lost_row> made;
    std::vector<pending_row> sources;
    for (std::size_t i = 0; i < before->size(); ++i) {
        auto row = make_row(rows[i], limit, std::move((*before)[i]), std::move((*after)[i]));
        if (!row) continue;
        parents_.note_row(tables_[rows[i].table].table, *row);
        made.push_back(std::move(*row));
        sources.push_back(rows[i]);
    }
    if (!made.empty()) co_await save(std::move(made), std::move(sources));
    co_return before->size();
}

task<void> row_collector::add_rows(row_span rows, std::uint64_t limit) {
    const std::size_t most =
        std::clamp<std::uint64_t>(row_answer_bytes_max / limit, 1, batch_rows_max);
    std::size_t batch = first_batch_rows;
    while (!rows.empty() && !postgres::passed(c_.deadline) && c_.bytes_max > 0) {
        batch = std::min({batch, most, rows.size()});
        const auto done = co_await add_batch(rows.first(batch), limit);
        if (done) {
            rows = rows.subspan(*done);
            batch = 2 * *done;
        } else if (is_data_error(done.error()) && batch > 1) {
            batch /= 2;  // one value that cannot be converted to UTF-8 must not cost the others
        } else if (!postgres::passed(c_.deadline)) {
            std::size_t count = 1;
            while (!is_data_error(done.error()) && count < rows.size() &&
                   rows[count].table == rows.front().table)
                ++count;
            omit(omission_kind::unreadable, rows.first(count), done.error().message);
            rows = rows.subspan(count);
        }
    }
    omit(c_.bytes_max == 0 ? omission_kind::size_limit : omission_kind::time_limit, rows);
}

void row_collector::enqueue(std::size_t table, const api::relation_identity& identity,
                            const relation_changes& changes) {
    const collected_table& of = tables_[table];
    const bool new_file = has_new_file(of.file, identity, changes);
    for (const row_change& row : changes.rows) {
        // A rewrite inserts every existing row again, and the WAL does not tell those from new
        // ones.
        if (new_file && row.before == 0 && row.first == changes.created_by)
            omit(omission_kind::unreadable, of.table, {&row, 1},
                 "written by the transaction that truncated or rewrote the table");
        else if (row.before != 0 && !of.table.has_key)
            omit(omission_kind::no_key, of.table, {&row, 1},
                 row.moved ? api::moved_row_warning : "");
        else
            queues_[smallest_row_limit].push_back({table, row});
    }
}

// Precondition: the tables are of one database.
task<void> row_collector::describe(std::span<collected_table> tables,
                                   const relation_identities& identities,
                                   const lost_changes& changes) {
    std::vector<api::relation_file> files;
    for (const collected_table& each : tables) files.push_back(each.file);
    const bool late = postgres::passed(c_.deadline);
    result<std::vector<table_facts>> found = error{errc::timed_out, ""};
    if (!late) found = co_await former_primary_.describe(files, catalog_depth::everything);
    for (std::size_t i = 0; i < tables.size(); ++i) {
        collected_table& each = tables[i];
        const relation_changes& relation = changes.relations.at(each.file);
        if (late) {
            omit(omission_kind::time_limit, each.table, relation.rows);
        } else if (!found && tables.size() > 1) {
            co_await describe(tables.subspan(i, 1), identities, changes);  // one may be locked
        } else if (!found) {
            omit(omission_kind::unreadable, each.table, relation.rows, found.error().message);
        } else if (const auto& refusal = (*found)[i].refusal) {
            omit(omission_kind::unreadable, each.table, relation.rows, refusal->message);
        } else {
            each.table = std::move((*found)[i].table);
            enqueue(static_cast<std::size_t>(&each - tables_.data()), identities.at(each.file),
                    relation);
        }
    }
}

task<void> row_collector::add_tables(std::vector<api::relation_file> files,
                                     const relation_identities& identities,
                                     const lost_changes& changes) {
    for (const api::relation_file& file : files) {
        const api::relation_identity& identity = identities.at(file);
        const relation_changes& relation = changes.relations.at(file);
        if (has_new_file(file, identity, relation))
            add_omission(c_.report, omission_kind::truncate, 1, identity.name);
        add_omission(c_.report, omission_kind::size_limit, relation.skipped, identity.name);
        if (relation.skipped > 0) c_.report.incomplete_tables.insert(identity.root());
        if (relation.rows.empty()) continue;
        tables_.push_back({file, {identity.name, identity.root()}});
        if (relation.created_after_fork)
            tables_.back().no_old_versions = "the table was rewritten before the change";
    }
    for (std::span rest(tables_); !rest.empty();) {
        std::size_t count = 1;
        while (count < std::min(batch_tables_max, rest.size()) &&
               rest[count].file.database == rest.front().file.database)
            ++count;
        co_await describe(rest.first(count), identities, changes);
        rest = rest.subspan(count);
    }
    // A row that exceeds the limit of its queue moves to a later one.
    while (!queues_.empty()) {
        const std::uint64_t limit = queues_.begin()->first;
        std::vector<pending_row> rows = std::move(queues_.begin()->second);
        queues_.erase(queues_.begin());
        std::ranges::stable_sort(rows, {}, &pending_row::table);
        co_await add_rows(rows, limit);
    }
    co_await parents_.add_to(c_.report, former_primary_);
}

}  // namespace repld::lost
