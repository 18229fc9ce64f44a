#include "postgres/format/wal_fingerprint.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <sstream>

#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/control_file.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

// The segments of one timeline in pg_wal.
class timeline_files {
public:
    timeline_files(const std::filesystem::path& data, timeline_id timeline, std::uint64_t size)
        : directory_(data / "pg_wal"), timeline_(timeline), size_(size) {}

    // Visits the records that start on the page of `from` or later.
    void scan(lsn from, const record_visitor& visit) {
        const wal_pages pages = [this](lsn at, wal_page& into) {
            if (!open(at)) return false;
            const ssize_t got = ::pread(file_.get(), into.data(), into.size(),
                                        static_cast<off_t>(at.value % size_));
            if (got < 0) failure_ = platform::path_error("read file", path_, errno);
            return got == ssize_t{wal_page_size};
        };
        read_records(pages, {timeline_, from}, size_, visit);
    }

    // A server syncs each segment before it writes to the next one.
    void sync(lsn end) {
        if (open(lsn{end.value - 1}) && ::fdatasync(file_.get()) != 0)
            failure_ = platform::path_error("fsync file", path_, errno);
    }

    [[nodiscard]] bool missed_a_file() const { return missed_; }
    [[nodiscard]] const std::optional<error>& failure() const { return failure_; }

private:
    bool open(lsn at) {
        const auto path = directory_ / segment_name(segment_of(timeline_, at, size_), size_);
        if (path == path_) return file_.valid();
        path_ = path;
        const int fd = ::open(path_.c_str(), O_RDONLY | O_CLOEXEC);
        if (fd < 0 && errno != ENOENT) failure_ = platform::path_error("open file", path_, errno);
        missed_ = missed_ || fd < 0;
        file_.reset(fd);
        return file_.valid();
    }

    std::filesystem::path directory_;
    timeline_id timeline_;
    std::uint64_t size_;
    std::filesystem::path path_{};
    platform::unique_fd file_{};
    bool missed_ = false;
    std::optional<error> failure_{};
};

wal_fingerprint fingerprint_of(timeline_id timeline, const wal_record& record) {
    const std::string header =
        fmt::format("{} {} {} {}", record.previous.value, record.xid, record.manager, record.info);
    return {timeline, record.start, record.end, crc32c(record.body, crc32c(header))};
}

}  // namespace

std::string encode(const wal_fingerprint& record) {
    return fmt::format("{} {} {} {}", record.timeline, to_string(record.start),
                       to_string(record.end), record.checksum);
}

std::optional<wal_fingerprint> parse_fingerprint(std::string_view text) {
    wal_fingerprint record;
    std::string start;
    std::string end;
    std::istringstream words{std::string(text)};
    if (!(words >> record.timeline >> start >> end >> record.checksum)) return std::nullopt;
    record.start = parse_lsn(start).value_or(lsn{});
    record.end = parse_lsn(end).value_or(lsn{});
    if (record.timeline == 0 || !record.start.valid() || record.end <= record.start)
        return std::nullopt;
    return record;
}

result<wal_fingerprint> last_record_up_to(const std::filesystem::path& data_directory,
                                          const wal_position& position) {
    const auto size = stored_wal_segment_size(data_directory);
    if (!size) return size.error();
    timeline_files files(data_directory, position.timeline, *size);
    wal_fingerprint last;
    const record_visitor keep = [&](const wal_record& record) {
        if (record.end <= position.end) last = fingerprint_of(position.timeline, record);
        return record.end < position.end;
    };
    // A large record, or a WAL switch, begins long before its end, even in the previous segment.
    const std::uint64_t end = position.end.value;
    const std::uint64_t segment = (std::max<std::uint64_t>(end, 1) - 1) / *size * *size;
    for (const std::uint64_t first : {segment, segment - std::min(segment, *size)})
        for (std::uint64_t from = end, back = wal_page_size; from > first && !last.end.valid();
             back *= 4) {
            from = end - std::min(back, end - first);
            files.scan(lsn{from}, keep);
        }
    if (last.end.valid()) files.sync(last.end);
    if (files.failure()) return *files.failure();
    if (last.end.valid()) return last;
    return error{errc::refused,
                 fmt::format("could not find a valid WAL record before {}", to_string(position))};
}

result<bool> lacks_record(const std::filesystem::path& data_directory,
                          const wal_fingerprint& record) {
    const auto size = stored_wal_segment_size(data_directory);
    if (!size) return size.error();
    timeline_files files(data_directory, record.timeline, *size);
    bool found = false;
    files.scan(record.start, [&](const wal_record& each) {
        found = fingerprint_of(record.timeline, each) == record;
        return each.start < record.start;
    });
    if (found) return false;
    if (files.failure()) return *files.failure();
    // The segment may also have been recycled while it was open.
    timeline_files again(data_directory, record.timeline, *size);
    again.scan(record.start, [&](const wal_record& each) { return each.start < record.start; });
    if (!again.missed_a_file()) return true;
    // PostgreSQL removes no WAL from its last checkpoint on.
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    return control->checkpoint <= record.start;
}

}  // namespace repld::postgres
