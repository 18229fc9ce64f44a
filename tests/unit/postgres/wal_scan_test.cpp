// The end of valid WAL, on WAL that is written here record by record.
#include "postgres/format/wal_scan.hpp"

#include <cstring>
#include <random>
#include <string>
#include <vector>

#include "catch.hpp"

using namespace repld;
using namespace repld::postgres;

namespace {

constexpr std::uint64_t scan_segment = 1 << 20;
constexpr std::uint64_t wal_begin = 5 * scan_segment;  // the first byte that is there

// As PostgreSQL lays records out: a header on each page, records aligned to 8.
class written_wal {
public:
    written_wal() { next_ = wal_begin; }

    // The end of the record.
    lsn record(std::uint32_t length, std::uint8_t manager = 10, std::uint8_t info = 0) {
        std::string bytes(length, '\0');
        for (std::size_t i = 24; i < bytes.size(); ++i)
            bytes[i] = static_cast<char>(random_() & 0xFFU);
        put(bytes, 0, length);
        put(bytes, 8, previous_);
        bytes[16] = static_cast<char>(info);
        bytes[17] = static_cast<char>(manager);
        const std::uint32_t sum = crc32c(std::string_view(bytes).substr(24));
        put(bytes, 20, crc32c(std::string_view(bytes).substr(0, 20), sum));
        return append(bytes);
    }
    // The rest of its segment is left as it is.
    lsn switch_segment() {
        record(24, 0, 0x40);
        next_ = (next_ + scan_segment - 1) / scan_segment * scan_segment;
        return lsn{next_};
    }
    char& at(lsn where) { return bytes_[where.value - wal_begin]; }
    void forget_from(lsn where) { bytes_.resize(where.value - wal_begin); }

    [[nodiscard]] std::optional<lsn> end(lsn from, timeline_id timeline = 3) const {
        const wal_pages pages = [this](lsn page, wal_page& into) {
            if (page.value < wal_begin || page.value - wal_begin + into.size() > bytes_.size())
                return false;
            std::memcpy(into.data(), bytes_.data() + (page.value - wal_begin), into.size());
            return true;
        };
        return end_of_records(pages, {timeline, from}, scan_segment);
    }

private:
    template <class T>
    static void put(std::string& into, std::size_t at, T n) {
        std::memcpy(into.data() + at, &n, sizeof n);
    }
    void page(std::uint32_t remaining) {
        const bool first = next_ % scan_segment == 0;
        std::string header(first ? 40 : 24, '\0');
        put(header, 0, std::uint16_t{0xD110});
        put(header, 2, static_cast<std::uint16_t>((remaining > 0 ? 1 : 0) | (first ? 2 : 0)));
        put(header, 4, timeline_id{3});
        put(header, 8, next_);
        put(header, 16, remaining);
        bytes_.resize((next_ - wal_begin) / wal_page_size * wal_page_size + wal_page_size);
        copy(header);
    }
    void copy(std::string_view piece) {
        std::memcpy(bytes_.data() + (next_ - wal_begin), piece.data(), piece.size());
        next_ += piece.size();
    }
    lsn append(std::string_view bytes) {
        if (next_ % wal_page_size == 0) page(0);
        previous_ = next_;
        for (;;) {
            const std::size_t room = wal_page_size - next_ % wal_page_size;
            copy(bytes.substr(0, room));
            if (bytes.size() <= room) break;
            bytes.remove_prefix(room);
            page(static_cast<std::uint32_t>(bytes.size()));
        }
        next_ = (next_ + 7) / 8 * 8;
        return lsn{next_};
    }

    std::string bytes_{};
    std::uint64_t next_ = 0;
    std::uint64_t previous_ = 0;
    std::mt19937 random_{7};
};

}  // namespace

TEST_CASE("crc32c: the published check value, in one piece or several") {
    CHECK(crc32c("123456789") == 0xE3069283U);
    CHECK(crc32c("56789", crc32c("1234")) == 0xE3069283U);
    CHECK(crc32c("") == 0);
}

TEST_CASE("the end of WAL is that of the last record, wherever the search begins") {
    written_wal wal;
    std::mt19937 random(1);
    std::vector<lsn> ends;
    for (int i = 0; i < 2000; ++i)
        ends.push_back(
            wal.record(24 + static_cast<std::uint32_t>(random() % (i % 50 == 0 ? 60000U : 400U))));
    for (int i = 0; i < 300; ++i) {
        const lsn from = i == 0 ? ends.back() : ends[random() % ends.size()];
        CHECK(wal.end(from) == ends.back());
        CHECK(wal.end(lsn{from.value - 5}) == ends.back());
    }
}

TEST_CASE("a record that is not whole is no part of it") {
    written_wal wal;
    for (int i = 0; i < 100; ++i) wal.record(300);
    const lsn good = wal.record(300);
    const lsn torn = wal.record(50000);
    wal.record(300);
    SECTION("a byte of it is another") {
        wal.at(lsn{torn.value - 9}) ^= 1;
    }
    SECTION("its last pages") {
        const std::uint64_t last = (torn.value / wal_page_size - 1) * wal_page_size;
        SECTION("were never written") {
            wal.forget_from(lsn{last});
        }
        SECTION("hold what was there before the segment was recycled") {
            for (std::uint64_t page = last; page < torn.value; page += wal_page_size)
                wal.at(lsn{page + 10}) ^= 1;
        }
        // Flushed WAL may end in the middle of a record.
        CHECK(wal.end(lsn{good.value + 9000}) == good);
    }
    CHECK(wal.end(good) == good);
    CHECK(wal.end(lsn{wal_begin}) == good);
}

TEST_CASE("a switch of the segment fills it") {
    written_wal wal;
    wal.record(100);
    const lsn end = wal.switch_segment();
    CHECK(end.value == wal_begin + scan_segment);
    CHECK(wal.end(lsn{wal_begin}) == end);
    CHECK(wal.end(end) == end);
}

TEST_CASE("WAL of a later timeline, and none at all") {
    written_wal wal;
    const lsn end = wal.record(100);
    CHECK(wal.end(end, 4) == end);
    CHECK_FALSE(wal.end(end, 2));
    CHECK_FALSE(wal.end(lsn{wal_begin - 100}));
}
