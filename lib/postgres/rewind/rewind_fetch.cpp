#include "postgres/rewind/rewind_fetch.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/archive/archive_fetch.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/rewind/rewind_source.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t chunk_bytes = 4 * 1024 * 1024;
constexpr duration archived_segment_limit = std::chrono::minutes(5);

result<void> write_chunk(const fs::path& path, std::uint64_t offset, const std::string& bytes) {
    const int flags = O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | (offset == 0 ? O_TRUNC : 0);
    const platform::unique_fd fd(::open(path.c_str(), flags, S_IRUSR | S_IWUSR));
    if (!fd.valid()) return platform::path_error("create file", path, errno);
    static_cast<void>(::fchmod(fd.get(), file_mode_in(path.parent_path())));
    std::size_t done = 0;
    while (done < bytes.size()) {
        const ssize_t n = ::pwrite(fd.get(), bytes.data() + done, bytes.size() - done,
                                   static_cast<off_t>(offset + done));
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return platform::path_error("write file", path, errno);
        done += static_cast<std::size_t>(n);
    }
    return {};
}

// Returns restore_command; empty: there is none.
result<std::string> prepare_fetch(const fs::path& data) {
    if (auto gone = platform::remove_file_durably(data / fetched_wal); !gone) return gone.error();
    return configured_restore_command(data);
}

// Recovery trusts a file with this name, so only a complete segment gets it.
result<void> name_segment(const fs::path& data, const std::string& name, const wal_fork& where) {
    const fs::path fresh = data / fetched_wal;
    const platform::unique_fd fd(::open(fresh.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd.valid() || ::fsync(fd.get()) != 0)
        return platform::path_error("fsync file", fresh, errno);
    if (std::error_code failed; fs::file_size(fresh, failed) != where.segment_size)
        return error{errc::refused, "the archive's copy is incomplete"};
    if (::rename(fresh.c_str(), (data / "pg_wal" / name).c_str()) != 0)
        return platform::path_error("rename file", fresh, errno);
    if (auto synced = platform::sync_directory(data / "pg_wal"); !synced) return synced;
    return keep_common_wal(data, where);
}

}  // namespace

task<result<bool>> fetch_from_source(local_server& server, std::string conninfo_text,
                                     std::string name, std::uint64_t size, boot_time deadline) {
    const fs::path fresh = server.settings().data_directory / fetched_wal;
    auto opened = co_await open_source(std::move(conninfo_text), until(deadline));
    if (!opened) co_return std::move(opened).error();
    for (std::uint64_t offset = 0; offset < size; offset += chunk_bytes) {
        const std::uint64_t wanted = std::min(chunk_bytes, size - offset);
        auto read = co_await read_source_wal(**opened, name, offset, wanted, deadline);
        if (!read) co_return std::move(read).error();
        if (!*read) co_return false;
        auto written = co_await server.on_disk(
            async::job(write_chunk, fresh, offset, std::move(**read)), until(deadline));
        if (!written) co_return std::move(written).error();
    }
    co_return true;
}

std::optional<wal_segment> missing_segment(std::string_view words, const wal_fork& where) {
    // could not open file "/data/pg_wal/000000010000000000000002": No such file or directory
    constexpr std::string_view mark = "could not open file \"";
    const auto at = words.find(mark);
    if (at == std::string_view::npos || where.timeline == 0) return std::nullopt;
    words.remove_prefix(at + mark.size());
    const auto end = words.find('"');
    if (end == std::string_view::npos || !words.substr(end).starts_with("\": No such file"))
        return std::nullopt;
    return parse_segment_name(fs::path(words.substr(0, end)).filename().string(),
                              where.segment_size);
}

bool is_common(const wal_segment& segment, const wal_fork& where) {
    return segment.timeline <= where.timeline &&
           segment.number < segment_of(where.timeline, where.fork, where.segment_size).number;
}

task<result<void>> fetch_segment(local_server& server, std::string conninfo_text,
                                 wal_segment segment, wal_fork where, boot_time deadline) {
    const fs::path data = server.settings().data_directory;
    const std::string name = segment_name(segment, where.segment_size);
    const auto archive =
        co_await server.read_disk(async::job(prepare_fetch, data), until(deadline));
    if (!archive) co_return archive.error();
    result<bool> got = false;
    if (is_common(segment, where))
        got = co_await fetch_from_source(server, std::move(conninfo_text), name, where.segment_size,
                                         deadline);
    if (!got) co_return got.error();
    if (!*got) {
        if (archive->empty())
            co_return error{errc::refused,
                            "the source does not have it; if an archive does, set restore_command "
                            "and run \"replctl node rejoin\"",
                            "", "", error_kind::rewind_lacks_wal};
        const auto archived =
            co_await fetch_archived(server, *archive, name, fetched_wal, archived_segment_limit);
        if (!archived.value_or(false))
            co_return error{errc::refused, "neither the source nor the archive has it", "", "",
                            error_kind::rewind_lacks_wal};
    }
    co_return co_await server.on_disk(async::job(name_segment, data, name, where), until(deadline));
}

// pg_rewind writes the end of its source's WAL into the control file, as the point from which the
// data are consistent. On no other server are the data files ahead of the local WAL.
task<result<std::optional<wal_position>>> missing_after_rewind(local_server& server,
                                                               duration limit) {
    const server_settings& settings = server.settings();
    const auto control =
        co_await read_control_data(settings.bin_directory, settings.data_directory, limit);
    if (!control) co_return control.error();
    const wal_position needed{control->min_recovery_end_timeline, control->min_recovery_end};
    if (!needed.end.valid()) co_return std::optional<wal_position>();
    std::function<result<wal_position>()> look =
        [data = settings.data_directory, needed,
         from = wal_position{control->timeline, control->checkpoint},
         segment_size = control->wal_segment_size] {
            return find_end_of_history(data, from, needed.timeline, segment_size);
        };
    const auto end = co_await server.read_disk(std::move(look), limit);
    if (!end && end.error().code != errc::refused) co_return end.error();
    if (end && end->end >= needed.end) co_return std::optional<wal_position>();
    co_return std::optional(needed);
}

}  // namespace repld::postgres
