// Finds the end of valid WAL as recovery does: record by record, chained by xl_prev and
// checksummed. The record format is the same in 13 to 18. Pure: a function supplies the pages.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "core/types.hpp"

namespace repld::postgres {

// XLOG_BLCKSZ in the builds of every distribution.
inline constexpr std::size_t wal_page_size = 8192;
using wal_page = std::array<char, wal_page_size>;

// Fills `into` with the page that begins at `at`. False: there is none.
using wal_pages = std::function<bool(lsn at, wal_page& into)>;

// The end of the last valid record at or after the page of `from`. If no record ends there, the end
// of the last one before it. Nothing: no record was found. Preconditions: all WAL before `from` was
// written; valid_segment_size(segment_size).
[[nodiscard]] std::optional<lsn> end_of_records(const wal_pages& pages, const wal_position& from,
                                                std::uint64_t segment_size);

struct wal_record {
    lsn start{};
    lsn end{};
    std::uint32_t xid = 0;
    std::uint8_t info = 0;
    std::uint8_t manager = 0;
    std::string_view body{};  // after XLogRecord; valid only during the visit
    lsn previous{};           // the start of the record before it
};
// Returns false to stop.
using record_visitor = std::function<bool(const wal_record&)>;

// Visits the valid records that start on the page of `from` or later, until the WAL ends.
void read_records(const wal_pages& pages, const wal_position& from, std::uint64_t segment_size,
                  const record_visitor& visit);

// CRC-32C (Castagnoli), as PostgreSQL computes it; `so_far` continues an earlier piece.
[[nodiscard]] std::uint32_t crc32c(std::string_view bytes, std::uint32_t so_far = 0);

}  // namespace repld::postgres
