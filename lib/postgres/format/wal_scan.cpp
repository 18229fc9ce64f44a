#include "postgres/format/wal_scan.hpp"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

namespace repld::postgres {
namespace {

using crc_tables = std::array<std::array<std::uint32_t, 256>, 8>;

constexpr crc_tables make_tables() {
    constexpr std::uint32_t polynomial = 0x82F63B78U;  // reflected
    crc_tables t{};
    for (std::uint32_t i = 0; i < 256; ++i) {
        std::uint32_t c = i;
        for (int bit = 0; bit < 8; ++bit) c = (c & 1U) != 0 ? c >> 1U ^ polynomial : c >> 1U;
        t[0][i] = c;
    }
    for (std::size_t k = 1; k < t.size(); ++k)
        for (std::size_t i = 0; i < 256; ++i)
            t[k][i] = t[k - 1][i] >> 8U ^ t[0][t[k - 1][i] & 0xFFU];
    return t;
}

constexpr crc_tables crc_table = make_tables();

template <class T>
T number_at(const char* bytes) {
    T n{};
    std::memcpy(&n, bytes, sizeof n);
    return n;
}

constexpr std::uint16_t continues_record = 0x0001;  // XLP_FIRST_IS_CONTRECORD

// XLP_FIRST_IS_OVERWRITE_CONTRECORD. From 19 on it has a bit that meant something else before.
constexpr std::uint16_t replaces_record(std::uint16_t page_magic) {
    constexpr std::uint16_t magic_of_18 = 0xD118;
    return page_magic > magic_of_18 ? 0x0004 : 0x0008;
}
constexpr std::size_t page_header = 24;
constexpr std::size_t first_page_header = 40;  // of the first page of a segment

constexpr std::size_t record_header = 24;
constexpr std::size_t checksummed_header = 20;  // the bytes before xl_crc
constexpr std::size_t previous_end = 16;        // of xl_prev
constexpr std::uint8_t xlog_manager = 0;
constexpr std::uint8_t switch_record = 0x40;

constexpr std::uint64_t wal_aligned(std::uint64_t n) {
    return (n + 7) / 8 * 8;
}
constexpr lsn page_of(lsn at) {
    return lsn{at.value / wal_page_size * wal_page_size};
}

class scanner {
public:
    scanner(const wal_pages& pages, timeline_id timeline, std::uint64_t segment_size,
            record_visitor visit = {})
        : pages_(pages),
          timeline_(timeline),
          segment_size_(segment_size),
          visit_(std::move(visit)) {}

    // The end of the last record that begins after the first page's remainder of an earlier one.
    std::optional<lsn> last_end_from(lsn first_page) {
        auto at = first_record(first_page);
        std::optional<lsn> end;
        std::uint64_t previous = 0;  // not known yet
        while (at) {
            const lsn start = behind_header(*at);
            const auto [what, next] = read(start, previous);
            if (what == outcome::invalid) break;
            if (what == outcome::valid) {
                previous = start.value;
                end = next;
                if (visit_ && !visit_(last_)) break;
            }
            at = next;
        }
        return end;
    }

private:
    enum class outcome { valid, replaced, invalid };
    struct record {
        outcome what = outcome::invalid;
        lsn next{};
    };

    [[nodiscard]] std::size_t header_at(lsn page) const {
        return page.value % segment_size_ == 0 ? first_page_header : page_header;
    }
    // If a record ends with its page, the next one begins after the next page's header.
    [[nodiscard]] lsn behind_header(lsn at) const {
        return at == page_of(at) ? lsn{at.value + header_at(at)} : at;
    }
    [[nodiscard]] std::uint16_t flags() const { return number_at<std::uint16_t>(page_.data() + 2); }
    [[nodiscard]] std::uint32_t remaining() const {
        return number_at<std::uint32_t>(page_.data() + 16);
    }

    // A recycled segment has older pages under a new name. Their address shows that.
    bool load(lsn page) {
        if (loaded_ && *loaded_ == page) return true;
        loaded_.reset();
        if (!pages_(page, page_)) return false;
        const auto magic = number_at<std::uint16_t>(page_.data());
        const auto timeline = number_at<std::uint32_t>(page_.data() + 4);
        if (magic == 0 || (magic_ != 0 && magic != magic_) || timeline == 0 ||
            timeline > timeline_ || number_at<std::uint64_t>(page_.data() + 8) != page.value)
            return false;
        magic_ = magic;
        loaded_ = page;
        return true;
    }

    std::optional<lsn> first_record(lsn page) {
        for (; load(page); page.value += wal_page_size) {
            const std::size_t header = header_at(page);
            const std::uint64_t rest =
                (flags() & continues_record) != 0 ? wal_aligned(remaining()) : std::uint64_t{0};
            if (rest < wal_page_size - header) return lsn{page.value + header + rest};
        }
        return std::nullopt;
    }

    record read(lsn at, std::uint64_t previous) {
        const lsn start = at;
        lsn page = page_of(at);
        body_.clear();
        if (!load(page)) return {};
        const auto length = number_at<std::uint32_t>(
            page_.data() + static_cast<std::size_t>(at.value - page.value));
        if (length < record_header) return {};
        std::array<char, record_header> head{};
        std::uint32_t sum = 0;
        std::uint32_t done = 0;
        for (;;) {
            const auto offset = static_cast<std::size_t>(at.value - page.value);
            std::string_view piece(page_.data() + offset,
                                   std::min<std::size_t>(wal_page_size - offset, length - done));
            const auto size = static_cast<std::uint32_t>(piece.size());
            if (done < head.size()) {
                const std::size_t part = std::min(piece.size(), head.size() - done);
                std::memcpy(head.data() + done, piece.data(), part);
                piece.remove_prefix(part);
            }
            // Early, so that old data in a recycled segment is not followed to further pages.
            if (previous != 0 && done + size >= previous_end &&
                number_at<std::uint64_t>(head.data() + 8) != previous)
                return {};
            sum = crc32c(piece, sum);
            if (visit_) body_ += piece;
            done += size;
            if (done == length) {
                at.value += wal_aligned(size);
                break;
            }
            page.value += wal_page_size;
            if (!load(page)) return {};
            // After a crash in the middle of a record the next record replaced its rest.
            if ((flags() & replaces_record(magic_)) != 0) return {outcome::replaced, page};
            if ((flags() & continues_record) == 0 || remaining() != length - done) return {};
            at = lsn{page.value + header_at(page)};
        }
        if (crc32c({head.data(), checksummed_header}, sum) !=
            number_at<std::uint32_t>(head.data() + checksummed_header))
            return {};
        const auto info = static_cast<std::uint8_t>(head[16]);
        const auto manager = static_cast<std::uint8_t>(head[17]);
        if (manager == xlog_manager && (info & 0xF0U) == switch_record)
            at.value = (at.value + segment_size_ - 1) / segment_size_ * segment_size_;
        last_ = {start,   at,    number_at<std::uint32_t>(head.data() + 4),     info,
                 manager, body_, lsn{number_at<std::uint64_t>(head.data() + 8)}};
        return {outcome::valid, at};
    }

    const wal_pages& pages_;
    timeline_id timeline_;
    std::uint64_t segment_size_;
    record_visitor visit_;
    wal_record last_{};
    std::string body_{};
    std::uint16_t magic_ = 0;
    std::optional<lsn> loaded_{};
    wal_page page_{};
};

}  // namespace

std::uint32_t crc32c(std::string_view bytes, std::uint32_t so_far) {
    std::uint32_t c = ~so_far;
    const char* p = bytes.data();
    std::size_t left = bytes.size();
    for (; left >= 8; left -= 8, p += 8) {
        const std::uint32_t low = c ^ number_at<std::uint32_t>(p);
        const auto high = number_at<std::uint32_t>(p + 4);
        c = crc_table[7][low & 0xFFU] ^ crc_table[6][low >> 8U & 0xFFU] ^
            crc_table[5][low >> 16U & 0xFFU] ^ crc_table[4][low >> 24U] ^
            crc_table[3][high & 0xFFU] ^ crc_table[2][high >> 8U & 0xFFU] ^
            crc_table[1][high >> 16U & 0xFFU] ^ crc_table[0][high >> 24U];
    }
    for (; left > 0; --left, ++p)
        c = c >> 8U ^ crc_table[0][(c ^ static_cast<std::uint8_t>(*p)) & 0xFFU];
    return ~c;
}

void read_records(const wal_pages& pages, const wal_position& from, std::uint64_t segment_size,
                  const record_visitor& visit) {
    scanner(pages, from.timeline, segment_size, visit).last_end_from(page_of(from.end));
}

std::optional<lsn> end_of_records(const wal_pages& pages, const wal_position& from,
                                  std::uint64_t segment_size) {
    // Goes further and further back: the record at `from` may be incomplete, or the last one.
    constexpr std::uint64_t pages_back_max = 4096;
    const lsn page = page_of(from.end);
    for (std::uint64_t back = 0; back <= pages_back_max; back = back == 0 ? 1 : back * 4) {
        if (back * wal_page_size > page.value) break;
        scanner fresh(pages, from.timeline, segment_size);
        if (const auto end = fresh.last_end_from(lsn{page.value - back * wal_page_size}))
            return end;
    }
    // A switch record leaves the rest of its segment empty, and may itself begin in the one before.
    for (std::uint64_t back = 1; back <= 2 && page.value % segment_size == 0; ++back) {
        if (back * segment_size > page.value) break;
        scanner fresh(pages, from.timeline, segment_size);
        if (const auto end = fresh.last_end_from(lsn{page.value - back * segment_size})) return end;
    }
    return std::nullopt;
}

}  // namespace repld::postgres
