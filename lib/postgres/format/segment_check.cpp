#include "postgres/format/segment_check.hpp"

#include <algorithm>
#include <cstring>
#include <fstream>
#include <limits>

#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

// XLogLongPageHeaderData
struct long_page_header {
    std::uint32_t magic_and_flags;
    std::uint32_t timeline;
    std::uint64_t address;
    std::uint32_t continued_bytes;
    std::uint64_t system_identifier;
    std::uint32_t segment_size;
    std::uint32_t page_size;
};

constexpr std::uint64_t switch_record_bytes = 24;

bool is_switch(const wal_record& record) {
    return record.manager == 0 && (record.info & 0xF0U) == 0x40;
}

}  // namespace

segment_contents check_segment(const std::filesystem::path& file,
                               const std::filesystem::path& following) {
    std::ifstream own(file, std::ios::binary);
    std::ifstream next(following, std::ios::binary);
    wal_page first{};
    own.read(first.data(), first.size());
    long_page_header header{};
    std::memcpy(&header, first.data(), sizeof header);
    const std::uint64_t size = header.segment_size;
    if (!own || !valid_segment_size(size) || header.address % size != 0) return {};
    segment_contents found{lsn{header.address}};
    // The end of a switch record that began in the previous segment.
    if (const std::uint32_t rest = header.continued_bytes;
        rest != 0 && rest < switch_record_bytes &&
        std::all_of(first.begin() + sizeof header + rest, first.end(),
                    [](char byte) { return byte == 0; }))
        return {found.start, sizeof header + rest, true};
    const wal_pages pages = [&](lsn at, wal_page& into) {
        const std::uint64_t offset = at.value - header.address;
        if (offset >= (next.is_open() ? 2 * size : size)) {
            found = {found.start, size, true};
            return false;
        }
        std::ifstream& source = offset < size ? own : next;
        source.seekg(static_cast<std::streamoff>(offset % size));
        return static_cast<bool>(source.read(into.data(), wal_page_size));
    };
    const auto visit = [&](const wal_record& record) {
        const std::uint64_t end =
            is_switch(record) ? record.start.value + switch_record_bytes : record.end.value;
        found.valid_bytes = std::min(size, end - header.address);
        found.complete = record.end.value - header.address >= size;
        return !found.complete;
    };
    read_records(pages, {std::numeric_limits<timeline_id>::max(), found.start}, size, visit);
    return found;
}

}  // namespace repld::postgres
