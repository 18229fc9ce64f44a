// The layouts are those of xlogrecord.h, heapam_xlog.h, xact.h, storage_xlog.h, standbydefs.h and
// pg_control.h. They are the same in PostgreSQL 13 to 19 unless a version is named.
#include "features/lost_rows/wal_changes.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <boost/pending/disjoint_sets.hpp>
#include <cstring>

namespace repld::lost {
namespace {

using postgres::wal_record;

enum resource_manager : std::uint8_t {
    rm_xlog = 0,
    rm_xact = 1,
    rm_smgr = 2,
    rm_standby = 8,
    rm_heap2 = 9,
    rm_heap = 10,
    rm_generic = 20,
    rm_first_custom = 128
};

constexpr unsigned operation_mask = 0x70;
constexpr unsigned xact_commit = 0x00;
constexpr unsigned xact_prepare = 0x10;
constexpr unsigned xact_commit_prepared = 0x30;
constexpr unsigned xact_abort_prepared = 0x40;
constexpr unsigned xact_has_info = 0x80;
constexpr unsigned heap_insert = 0x00;
constexpr unsigned heap_delete = 0x10;
constexpr unsigned heap_update = 0x20;
constexpr unsigned heap_hot_update = 0x40;
constexpr unsigned heap2_multi_insert = 0x50;
constexpr unsigned heap_init_page = 0x80;
constexpr unsigned heap_partition_move = 0x10;  // in xl_heap_delete.flags
constexpr unsigned smgr_create = 0x10;
constexpr unsigned standby_running_xacts = 0x10;
constexpr unsigned xlog_shutdown_checkpoint = 0x00;

constexpr std::uint64_t step_back = std::uint64_t{1} << 20U;  // the smallest segment size

// Reads zeros beyond the end.
class byte_reader {
public:
    explicit byte_reader(std::string_view bytes) : rest_(bytes) {}

    template <class T>
    T take() {
        T value{};
        if (rest_.size() >= sizeof value) std::memcpy(&value, rest_.data(), sizeof value);
        skip(sizeof value);
        return value;
    }
    byte_reader& skip(std::size_t count) {
        rest_.remove_prefix(std::min(count, rest_.size()));
        return *this;
    }
    void skip_array(std::size_t item_size) { skip(take<std::uint32_t>() * item_size); }
    api::relation_file take_file() {
        api::relation_file file;
        file.tablespace = take<std::uint32_t>();
        file.database = take<std::uint32_t>();
        file.number = take<std::uint32_t>();
        return file;
    }
    [[nodiscard]] std::size_t left() const { return rest_.size(); }

private:
    std::string_view rest_;
};

struct record_parts {
    std::optional<api::relation_file> file{};  // of block reference 0
    std::uint32_t block = 0;
    std::optional<std::uint32_t> second_block{};
    std::string_view main_data{};
};

// Returns the length of the image.
std::size_t skip_image_header(byte_reader& in, int major_version) {
    const auto length = in.take<std::uint16_t>();
    const unsigned flags = in.skip(2).take<std::uint8_t>();
    const bool has_hole = (flags & 0x01U) != 0;
    const bool compressed = (flags & (major_version >= 15 ? 0x1CU : 0x02U)) != 0;
    if (has_hole && compressed) in.skip(2);
    return length;
}

record_parts split_record(const wal_record& record, int major_version) {
    constexpr unsigned short_data = 255;
    constexpr unsigned long_data = 254;
    constexpr unsigned origin = 253;
    constexpr unsigned top_level_xid = 252;
    constexpr unsigned has_image = 0x10;
    constexpr unsigned same_relation = 0x80;
    record_parts parts;
    byte_reader in(record.body);
    for (std::size_t payload = 0; in.left() > payload;) {
        const unsigned id = in.take<std::uint8_t>();
        if (id == short_data || id == long_data) {
            const std::size_t length =
                id == short_data ? in.take<std::uint8_t>() : in.take<std::uint32_t>();
            parts.main_data = record.body.substr(record.body.size() - std::min(length, in.left()));
            break;
        }
        if (id == origin || id == top_level_xid) {
            in.skip(id == origin ? 2 : 4);
            continue;
        }
        const unsigned flags = in.take<std::uint8_t>();
        payload += in.take<std::uint16_t>();
        if ((flags & has_image) != 0) payload += skip_image_header(in, major_version);
        if ((flags & same_relation) == 0) {
            const api::relation_file file = in.take_file();
            if (id == 0) parts.file = file;
        }
        const auto block = in.take<std::uint32_t>();
        if (id == 0) parts.block = block;
        if (id == 1) parts.second_block = block;
    }
    return parts;
}

bool is_record(const wal_record& record, resource_manager manager, unsigned operation) {
    const unsigned mask = manager == rm_xlog ? 0xF0U : operation_mask;
    return record.manager == manager && (record.info & mask) == operation;
}

bool is_commit(const wal_record& record) {
    return is_record(record, rm_xact, xact_commit) ||
           is_record(record, rm_xact, xact_commit_prepared);
}

// Also for an abort record, which has the same layout.
commit parse_commit(const wal_record& record, int major_version) {
    constexpr unsigned has_database = 1U << 0U;
    constexpr unsigned has_subtransactions = 1U << 1U;
    constexpr unsigned has_files = 1U << 2U;
    constexpr unsigned has_invalidations = 1U << 3U;
    constexpr unsigned has_twophase = 1U << 4U;
    constexpr unsigned has_statistics = 1U << 8U;
    byte_reader in(split_record(record, major_version).main_data);
    commit found;
    found.time = in.take<std::int64_t>();
    const unsigned info = (record.info & xact_has_info) != 0 ? in.take<std::uint32_t>() : 0;
    if ((info & has_database) != 0) in.skip(8);
    if ((info & has_subtransactions) != 0)
        for (auto count = in.take<std::uint32_t>(); count > 0 && in.left() > 0; --count)
            found.subtransactions.push_back(in.take<transaction_id>());
    if ((info & has_files) != 0) in.skip_array(12);
    if ((info & has_statistics) != 0) in.skip_array(major_version >= 18 ? 16 : 12);
    if ((info & has_invalidations) != 0) in.skip_array(16);
    found.xid = (info & has_twophase) != 0 ? in.take<transaction_id>() : record.xid;
    return found;
}

bool precedes(transaction_id a, transaction_id b) {
    return static_cast<std::int32_t>(a - b) < 0;
}

// A record before which no transaction from `next` on has written anything. PostgreSQL holds
// XidGenLock while it inserts a running-transactions record.
struct xid_horizon {
    transaction_id next = 0;
    transaction_id latest_completed = 0;
};

std::optional<xid_horizon> parse_horizon(const wal_record& record, int major_version) {
    const bool running = is_record(record, rm_standby, standby_running_xacts);
    if (!running && !is_record(record, rm_xlog, xlog_shutdown_checkpoint)) return std::nullopt;
    byte_reader in(split_record(record, major_version).main_data);
    if (!running) {
        in.skip(major_version >= 19 ? 32 : 24);
        const auto next = static_cast<transaction_id>(in.take<std::uint64_t>());
        return xid_horizon{next, next - 1};
    }
    const auto next = in.skip(12).take<transaction_id>();
    return xid_horizon{next, in.skip(4).take<transaction_id>()};
}

// Visits the records that start in [from, to). Returns the end of the last one, or `from`.
result<lsn> scan_range(const wal_source& wal, lsn from, lsn to,
                       const std::function<void(const wal_record&)>& visit) {
    lsn end = from;
    bool late = false;
    postgres::read_records(wal.pages, {wal.fork.timeline, from}, wal.segment_size,
                           [&](const wal_record& record) {
                               late = wal.out_of_time();
                               if (late || record.start >= to) return false;
                               if (record.start < from) return true;
                               visit(record);
                               end = record.end;
                               return true;
                           });
    if (late) return error{errc::timed_out, "could not read the WAL within lost_rows_timeout"};
    return end;
}

struct shared_history {
    lsn begin{};  // of the WAL that is needed, as far as it is available
    std::optional<transaction_id> horizon{};  // the oldest one that was found
    // The new primary has replayed a record with this ID, so it has not assigned it again.
    transaction_id newest_xid = 0;

    void add_xid(transaction_id xid) {
        if (xid != 0 && (newest_xid == 0 || precedes(newest_xid, xid))) newest_xid = xid;
    }
};

result<shared_history> search_backward(const wal_source& wal, transaction_id oldest) {
    shared_history found{wal.fork.end};
    bool enough = false;
    for (lsn to = wal.fork.end; !enough && to.valid() && !wal.stop_going_back();) {
        const lsn from{(to.value - 1) / step_back * step_back};
        if (!wal.has_segment(from)) break;
        const auto end = scan_range(wal, from, to, [&](const wal_record& record) {
            if (!enough) found.begin = std::min(found.begin, record.start);
            found.add_xid(record.xid);
            if (is_commit(record))
                for (const auto xid : parse_commit(record, wal.major_version).subtransactions)
                    found.add_xid(xid);
            const auto horizon = parse_horizon(record, wal.major_version);
            if (!horizon) return;
            found.add_xid(horizon->latest_completed);
            if (!found.horizon || precedes(horizon->next, *found.horizon))
                found.horizon = horizon->next;
            if (precedes(oldest, horizon->next)) return;
            enough = true;
            found.begin = record.start;
        });
        if (!end) return end.error();
        to = from;
    }
    return found;
}

// Follows each row through the records of the lost transactions. A tuple that one of them inserted
// keeps its line pointer until one of them removes it, so pruning and reuse need no tracking.
class change_collector {
public:
    change_collector(const wal_source& wal, const lost_commits& lost)
        : wal_(wal), groups_(lost.commits.size()) {
        for (commit_index i = 0; i < lost.commits.size(); ++i) {
            const commit& each = lost.commits[i];
            if (each.excluded) continue;
            commit_of_[each.xid] = i;
            for (const transaction_id xid : each.subtransactions) commit_of_[xid] = i;
        }
    }

    void add(const wal_record& record) {
        const auto found = commit_of_.find(record.xid);
        const bool is_lost = found != commit_of_.end();
        if (is_record(record, rm_smgr, smgr_create)) {
            byte_reader in(split_record(record, wal_.major_version).main_data);
            const api::relation_file file = in.take_file();
            if (in.take<std::uint32_t>() != 0) return;  // not the main fork
            if (record.start >= wal_.fork.end) created_after_fork_.insert(file);
            if (is_lost) relations_[file].changes.created_by = found->second;
        } else if (is_lost) {
            xid_ = record.xid;
            commit_ = found->second;
            add_lost(record);
        }
    }

    std::map<api::relation_file, relation_changes> finish() {
        std::map<api::relation_file, relation_changes> all;
        for (auto& [file, relation] : relations_) {
            relation_changes& changes = all[file] = std::move(relation.changes);
            changes.created_after_fork = created_after_fork_.contains(file);
            if (changes.created_by) changes.commits.insert(*changes.created_by);
            std::erase_if(changes.rows,
                          [](const row_change& row) { return row.before == 0 && row.after == 0; });
            std::stable_sort(changes.rows.begin(), changes.rows.end(),
                             [](const auto& a, const auto& b) { return a.last < b.last; });
        }
        return all;
    }

    commit_index group_of(commit_index commit) {
        return static_cast<commit_index>(groups_.find_set(std::size_t{commit}));
    }

private:
    struct tracked_relation {
        relation_changes changes{};
        std::unordered_map<tuple_id, std::size_t> live{};  // positions in changes.rows
    };

    static tuple_id tuple_at(std::uint32_t block, unsigned line) {
        return std::uint64_t{block} << 16U | line;
    }

    void add_lost(const wal_record& record) {
        const bool inserts = is_record(record, rm_heap, heap_insert);
        const bool deletes = is_record(record, rm_heap, heap_delete);
        const bool updates =
            is_record(record, rm_heap, heap_update) || is_record(record, rm_heap, heap_hot_update);
        const bool copies = is_record(record, rm_heap2, heap2_multi_insert);
        // Other table access methods write these. Their tables are only named.
        const bool opaque = record.manager == rm_generic || record.manager >= rm_first_custom;
        if (!inserts && !deletes && !updates && !copies && !opaque) return;
        const record_parts parts = split_record(record, wal_.major_version);
        if (!parts.file) return;
        tracked_relation& relation = relations_[*parts.file];
        relation.changes.commits.insert(commit_);
        if (wal_.untracked.contains(*parts.file)) return;
        byte_reader in(parts.main_data);
        if (inserts) replace(relation, 0, tuple_at(parts.block, in.take<std::uint16_t>()));
        if (deletes) {
            const auto line = in.skip(4).take<std::uint16_t>();
            const bool moved = (in.skip(1).take<std::uint8_t>() & heap_partition_move) != 0;
            replace(relation, tuple_at(parts.block, line), 0, moved);
        }
        if (updates) {
            const auto old_line = in.skip(4).take<std::uint16_t>();
            replace(relation, tuple_at(parts.second_block.value_or(parts.block), old_line),
                    tuple_at(parts.block, in.skip(6).take<std::uint16_t>()));
        }
        if (!copies) return;
        const bool new_page = (record.info & heap_init_page) != 0;
        const unsigned count = in.skip(2).take<std::uint16_t>();
        for (unsigned i = 1; i <= count; ++i)
            replace(relation, 0, tuple_at(parts.block, new_page ? i : in.take<std::uint16_t>()));
    }

    void replace(tracked_relation& relation, tuple_id removed, tuple_id added, bool moved = false) {
        std::vector<row_change>& rows = relation.changes.rows;
        std::size_t position = rows.size();
        if (const auto known = relation.live.find(removed); known != relation.live.end()) {
            position = known->second;
            relation.live.erase(known);
            groups_.union_set(std::size_t{rows[position].last}, std::size_t{commit_});
        } else if (row_count_ < wal_.entries_max) {
            ++row_count_;
            rows.push_back({.before = removed, .first = commit_});
        } else {
            ++relation.changes.skipped;
            relation.changes.skipped_commits.insert(commit_);
            return;
        }
        rows[position].after = added;
        rows[position].xmin = xid_;
        rows[position].last = commit_;
        rows[position].moved = moved;
        if (added != 0) relation.live[added] = position;
    }

    const wal_source& wal_;
    boost::disjoint_sets_with_storage<> groups_;
    std::unordered_map<transaction_id, commit_index> commit_of_;
    std::map<api::relation_file, tracked_relation> relations_;
    std::set<api::relation_file> created_after_fork_;
    std::size_t row_count_ = 0;
    transaction_id xid_ = 0;  // of the current record
    commit_index commit_ = 0;
};

}  // namespace

result<void> check_wal_layout(int major_version) {
    if (major_version >= 13 && major_version <= 19) return {};
    return error{errc::refused, fmt::format("this version of repld does not know the WAL layout of "
                                            "PostgreSQL {}",
                                            major_version)};
}

result<lost_commits> find_commits(const wal_source& wal) {
    if (auto known = check_wal_layout(wal.major_version); !known) return known.error();
    lost_commits lost;
    std::set<transaction_id> prepared;
    std::size_t xids = 0;
    const auto end = scan_range(wal, wal.fork.end, lsn{UINT64_MAX}, [&](const wal_record& record) {
        if (is_record(record, rm_xact, xact_prepare)) prepared.insert(record.xid);
        if (is_record(record, rm_xact, xact_abort_prepared))
            prepared.erase(parse_commit(record, wal.major_version).xid);
        if (!is_commit(record)) return;
        commit found = parse_commit(record, wal.major_version);
        found.prepared_before_fork =
            is_record(record, rm_xact, xact_commit_prepared) && prepared.erase(found.xid) == 0;
        lost.last_commit_end = record.end;
        xids += 1 + found.subtransactions.size();
        if (xids > wal.entries_max)
            ++lost.skipped;
        else
            lost.commits.push_back(std::move(found));
    });
    if (!end) return end.error();
    lost.end = *end;
    lost.still_prepared = prepared.size();
    return lost;
}

result<lost_changes> find_changes(const wal_source& wal, const lost_commits& lost) {
    std::optional<transaction_id> oldest;
    for (const commit& each : lost.commits)
        if (!each.excluded && (!oldest || precedes(each.xid, *oldest))) oldest = each.xid;
    lost_changes changes;
    if (!oldest) return changes;
    auto shared = search_backward(wal, *oldest);
    if (!shared) return shared.error();
    for (commit_index i = 0; i < lost.commits.size(); ++i) {
        const commit& each = lost.commits[i];
        if (each.prepared_before_fork)
            for (const transaction_id xid : each.subtransactions) shared->add_xid(xid);
        if (!each.excluded && (!shared->horizon || precedes(each.xid, *shared->horizon)))
            changes.incomplete.insert(i);
    }
    if (shared->newest_xid != 0) changes.first_unshared_xid = shared->newest_xid + 1;

    change_collector collector(wal, lost);
    const auto end = scan_range(wal, shared->begin, lost.last_commit_end,
                                [&](const wal_record& record) { collector.add(record); });
    if (!end) return end.error();
    if (*end < lost.last_commit_end)
        return error{errc::corrupt, fmt::format("could not read the WAL at {}", to_string(*end))};
    changes.relations = collector.finish();
    for (commit_index i = 0; i < lost.commits.size(); ++i)
        changes.groups.push_back(collector.group_of(i));
    return changes;
}

}  // namespace repld::lost
