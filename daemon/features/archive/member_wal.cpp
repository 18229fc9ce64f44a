#include "features/archive/member_wal.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cerrno>

#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/segment_check.hpp"
#include "postgres/rewind/rewind_fetch.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;

constexpr duration member_step_limit = std::chrono::seconds(10);
constexpr duration member_copy_limit = std::chrono::minutes(2);
// PostgreSQL stops if it cannot create its next segment.
constexpr std::uintmax_t spare_segments = 4;

struct wanted_segment {
    fs::path data{};
    std::string name{};
    std::string following{};
    lsn start{};
    std::uint64_t size = 0;

    [[nodiscard]] bool is_valid(const fs::path& file) const {
        const auto found = postgres::check_segment(file, data / "pg_wal" / following);
        return found.complete && found.start == start;
    }
};

result<bool> has_valid_copy(const wanted_segment& wanted) {
    return wanted.is_valid(wanted.data / "pg_wal" / wanted.name);
}

result<bool> has_room_for(const wanted_segment& wanted) {
    std::error_code failed;
    const fs::space_info room = fs::space(wanted.data / "pg_wal", failed);
    return !failed && room.available >= spare_segments * wanted.size;
}

result<void> install_copy(const wanted_segment& wanted) {
    const fs::path copy = wanted.data / postgres::fetched_wal;
    if (!wanted.is_valid(copy)) return error{errc::corrupt, "the copy is not valid"};
    const platform::unique_fd fd(::open(copy.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd.valid() || ::fsync(fd.get()) != 0)
        return platform::path_error("fsync file", copy, errno);
    // A checkpoint removes a segment that counts as archived.
    const auto open = postgres::archive_state::open;
    if (auto set = postgres::set_archive_state(wanted.data, wanted.name, open); !set) return set;
    if (::rename(copy.c_str(), (wanted.data / "pg_wal" / wanted.name).c_str()) != 0)
        return platform::path_error("rename file", copy, errno);
    return platform::sync_directory(wanted.data / "pg_wal");
}

}  // namespace

member_wal::member_wal(const node_services& node, const recovery_path& path)
    : node_(node), server_(node.server->instance()), path_(path) {}

// A standby that has diverged may have another server's WAL under the same names.
std::vector<node_id> member_wal::sources(timeline_id of) const {
    std::vector<node_id> found;
    if (node_.cluster.state() == nullptr) return found;
    for (const member& m : node_.cluster.state()->members) {
        const node_status* const status = node_.peers.status(m.id);
        if (m.id == node_.cluster.id() || m.role != node_role::data || status == nullptr ||
            !status->is_running() || !node_.peers.is_linked(m.id))
            continue;
        const bool wrote_it = status->archive && status->archive->own.timeline == of;
        if (status->streaming || status->awaits_delay() || wrote_it) found.push_back(m.id);
    }
    return found;
}

task<std::vector<std::string>> member_wal::files_of(node_id source) {
    std::vector<std::string> names;
    auto opened =
        co_await postgres::open_source(node_.host.conninfo.upstream(source), member_step_limit);
    if (!opened) co_return names;
    const auto rows = co_await (*opened)->query_simple(
        "SELECT pg_catalog.pg_ls_dir('pg_wal', true, false) AS name", member_step_limit);
    for (std::size_t row = 0; rows && row < rows->size(); ++row)
        names.emplace_back(rows->text(row, "name"));
    co_return names;
}

task<std::optional<std::set<postgres::segment_number>>> member_wal::list() {
    const auto own = co_await server_.read_disk(
        async::job(postgres::list_directory, server_.settings().data_directory / "pg_wal"),
        member_step_limit);
    if (!own) co_return std::nullopt;
    std::vector<std::string> names;
    for (const fs::path& file : *own) names.push_back(file.filename().string());
    std::set<node_id> members;
    for (const api::segment_range& leg : path_.legs())
        for (const node_id source : sources(leg.timeline)) members.insert(source);
    for (const node_id source : members) {
        const auto theirs = co_await files_of(source);
        names.insert(names.end(), theirs.begin(), theirs.end());
    }
    std::set<postgres::segment_number> numbers;
    for (const std::string& name : names)
        if (const auto segment = postgres::parse_segment_name(name, path_.segment_size());
            segment && path_.segment(segment->number) == *segment)
            numbers.insert(segment->number);
    co_return numbers;
}

task<std::optional<bool>> member_wal::obtain(postgres::segment_number number) {
    const std::uint64_t size = path_.segment_size();
    const wanted_segment wanted{server_.settings().data_directory, path_.name(number),
                                path_.name(number + 1), postgres::segment_start(number, size),
                                size};
    const auto own =
        co_await server_.read_disk(async::job(has_valid_copy, wanted), member_step_limit);
    if (!own) co_return std::nullopt;
    if (*own) co_return true;
    const std::vector<node_id> members = sources(path_.segment(number).timeline);
    for (const node_id source : members) {
        const auto room =
            co_await server_.read_disk(async::job(has_room_for, wanted), member_step_limit);
        if (!room.value_or(false)) break;
        const auto copied = co_await postgres::fetch_from_source(
            server_, node_.host.conninfo.upstream(source), wanted.name, size,
            platform::boot_now() + member_copy_limit);
        if (copied.value_or(false) && node_.cluster.leads()) {
            const auto installed =
                co_await server_.on_disk(async::job(install_copy, wanted), member_step_limit);
            if (installed) co_return true;
        }
        const auto removed = co_await server_.on_disk(
            async::job(platform::remove_file_durably, wanted.data / postgres::fetched_wal),
            member_step_limit);
        static_cast<void>(removed.has_value());  // the next copy replaces it
    }
    co_return false;
}

}  // namespace repld
