#include "postgres/rewind/replayed_wal.hpp"

#include <algorithm>

#include "async/disk_worker.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/rewind/rewind_source.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

// The header of a record, with its checksum, and up to a page before it.
struct wal_sample {
    lsn from{};
    std::string bytes{};
    lsn record_end{};
};

// Samples the last record that begins before `own.end`.
result<wal_sample> sample_wal(const std::filesystem::path& data, const replayed_wal& own) {
    constexpr std::uint64_t record_header_bytes = 24;
    const timeline_id timeline = own.end.timeline;
    const std::uint64_t end = own.end.end.value;
    std::uint64_t segment = (end - 1) / own.segment_size * own.segment_size;
    const wal_pages pages = [&](lsn at, wal_page& into) {
        const auto page =
            read_wal(data, {timeline, at}, lsn{at.value + into.size()}, own.segment_size);
        return page && page->copy(into.data(), into.size()) == into.size();
    };
    wal_record last;
    const record_visitor keep = [&](const wal_record& record) {
        if (record.start.value < end) last = record;
        return record.end.value < end;
    };
    // A large record, or a WAL switch, begins long before its end, even in the previous segment.
    for (std::uint64_t from = end, back = wal_page_size; !last.end.valid(); back *= 4) {
        if (from == segment && end - segment <= own.segment_size && segment != 0)
            segment -= own.segment_size;
        if (from == segment) return error{errc::refused, "pg_wal lacks the last replayed record"};
        from = end - std::min(back, end - segment);
        read_records(pages, {timeline, lsn{from}}, own.segment_size, keep);
    }
    segment = last.start.value / own.segment_size * own.segment_size;
    const lsn from{std::max(segment, last.start.value - wal_page_size)};
    auto bytes = read_wal(data, {timeline, from}, lsn{last.start.value + record_header_bytes},
                          own.segment_size);
    if (!bytes) return bytes.error();
    return wal_sample{from, std::move(*bytes), last.end};
}

// Fails on a standby.
constexpr const char* primary_position_sql =
    "SELECT flushed, pg_catalog.pg_walfile_name(flushed) AS segment, system_identifier "
    "FROM pg_catalog.pg_current_wal_flush_lsn() flushed, pg_catalog.pg_control_system()";

}  // namespace

task<result<bool>> has_replayed_same_wal(local_server& server, std::string conninfo_text,
                                         replayed_wal own, boot_time deadline) {
    const auto ours = co_await server.read_disk(
        async::job(sample_wal, server.settings().data_directory, own), until(deadline));
    if (!ours) co_return ours.error();
    auto primary = co_await open_source(std::move(conninfo_text), until(deadline));
    if (!primary) co_return primary.error();
    const auto rows = co_await (*primary)->query_simple(primary_position_sql, until(deadline));
    if (!rows) co_return rows.error();
    const auto flushed = parse_lsn(rows->text(0, "flushed"));
    if (!flushed || timeline_of_file(rows->text(0, "segment")) != own.branch.front().timeline ||
        rows->text(0, "system_identifier") != std::to_string(own.system_identifier))
        co_return error{errc::refused, "another server answers at the primary's address"};
    if (ours->from.value + ours->bytes.size() > flushed->value) co_return false;
    // A timeline's first segment begins with a copy of its parent's, which may be incomplete.
    wal_segment segment = segment_of(own.end.timeline, ours->from, own.segment_size);
    for (const timeline_entry& each : own.branch)
        if (each.fork.value / own.segment_size <= segment.number)
            segment.timeline = std::max(segment.timeline, each.timeline);
    const auto theirs =
        co_await read_source_wal(**primary, segment_name(segment, own.segment_size),
                                 ours->from.value % own.segment_size, ours->bytes.size(), deadline);
    if (!theirs) co_return theirs.error();
    if (!*theirs) co_return error{errc::refused, "the primary no longer has that WAL"};
    // A walreceiver overwrites the segment from its beginning. Replay of other WAL has then ended
    // in the middle of one of the primary's records.
    co_return ours->bytes == theirs->value() && ours->record_end <= own.end.end;
}

}  // namespace repld::postgres
