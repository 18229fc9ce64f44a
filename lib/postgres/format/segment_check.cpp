#include "postgres/format/segment_check.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <fstream>
#include <iomanip>
#include <limits>

#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

constexpr std::uint64_t switch_record_bytes = 24;

bool is_switch(const wal_record& record) {
    return record.manager == 0 && (record.info & 0xF0U) == 0x40;
}

// The rest of a record that began in the previous segment, as far as its pages are there.
std::uint64_t continuation_end(const wal_pages& pages, const segment_header& first) {
    constexpr std::uint64_t short_header = 24;
    std::uint64_t left = first.continued_bytes;
    std::uint64_t end = 0;
    for (wal_page page{}; left > 0 && pages(lsn{first.address + end}, page);) {
        segment_header header{};
        std::memcpy(static_cast<void*>(&header), page.data(), short_header);
        if (header.address != first.address + end || header.continued_bytes != left) break;
        const std::uint64_t header_bytes = end == 0 ? sizeof first : short_header;
        const std::uint64_t part = std::min(left, wal_page_size - header_bytes);
        end += header_bytes + part;
        left -= part;
    }
    return std::min<std::uint64_t>(end, first.segment_size);
}

}  // namespace

bool is_wal_file(const std::filesystem::path& file, std::string_view name) {
    std::ifstream in(file, std::ios::binary);
    if (name.ends_with(".history")) {
        std::string line;
        while (in >> std::ws && in.peek() == '#') std::getline(in, line);
        timeline_id parent = 0;
        return in >> parent >> std::setw(32) >> line && parse_lsn(line).has_value();
    }
    segment_header header{};
    std::array<char, sizeof header> bytes{};
    in.read(bytes.data(), bytes.size());
    std::memcpy(static_cast<void*>(&header), bytes.data(), sizeof header);
    return in && (name.ends_with(".backup") ||
                  (valid_segment_size(header.segment_size) && header.page_size == wal_page_size));
}

segment_contents check_segment(const std::filesystem::path& file,
                               const std::filesystem::path& following) {
    std::ifstream own(file, std::ios::binary);
    std::ifstream next(following, std::ios::binary);
    wal_page first{};
    own.read(first.data(), first.size());
    segment_header header{};
    std::memcpy(static_cast<void*>(&header), first.data(), sizeof header);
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
    found.valid_bytes = continuation_end(pages, header);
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
