#include "features/archive/archive_record.hpp"

#include <algorithm>

#include "api/codec.hpp"
#include "node/limits.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld {
namespace {

constexpr duration archive_record_limit = std::chrono::seconds(10);
constexpr std::size_t archive_record_bytes_max = std::size_t{1} << 20U;

postgres::segment_number skip_archived(const std::filesystem::path& data,
                                       postgres::wal_segment from, std::uint64_t size) {
    for (std::error_code failed;; ++from.number) {
        const std::string name = postgres::segment_name(from, size);
        if (postgres::archive_state_of(data, name) != postgres::archive_state::done ||
            !std::filesystem::exists(data / "pg_wal" / name, failed))
            return from.number;
    }
}

}  // namespace

archive_store::archive_store(const node_services& node)
    : node_(node), file_(node.host.config.paths.state / "archive.json") {}

archive_record& archive_store::now() {
    const std::uint64_t identifier = node_.cluster.durable().system_identifier;
    if (identifier != 0 && now_.system_identifier != identifier)
        now_ = {.system_identifier = identifier};
    return now_;
}

task<void> archive_store::load() {
    const auto text = co_await node_.host.disk.run(
        async::job(platform::read_file, file_, archive_record_bytes_max), archive_record_limit);
    if (!text) co_return;
    const auto read = api::decode<archive_record>(json::parse(*text, nullptr, false));
    if (read && read->version == now_.version)
        now_ = saved_ = *read;
    else
        node_.events.log.warning("ignoring invalid file \"" + file_.string() + "\"");
}

task<result<void>> archive_store::save() {
    const archive_record wanted = now();
    if (wanted == saved_ || wanted.ledger.waiting.timeline == 0) co_return result<void>{};
    std::function<result<void>()> write = [file = file_, text = api::encode(wanted).dump()] {
        return platform::write_file_durably(file, text, 0600);
    };
    const auto written = co_await node_.host.disk.run(std::move(write), archive_record_limit);
    if (written) saved_ = wanted;
    co_return written;
}

void archive_store::adopt(const node_status& status) {
    if (!status.leads || !status.writable || status.id != node_.cluster.leader()) return;
    if (!status.archive)  // archiving is off
        now().ledger.waiting.begin = 0;
    else if (status.archive->ledger)
        now().ledger = *status.archive->ledger;
}

task<std::uint64_t> archive_store::first_unarchived(api::segment_range range) {
    const postgres::wal_segment from{range.timeline, range.begin};
    const std::uint64_t size = node_.server->last().wal_segment_size;
    if (from.timeline == 0 || size == 0) co_return range.begin;
    postgres::local_server& server = node_.server->instance();
    const auto next = co_await server.read_disk(
        async::job(skip_archived, server.settings().data_directory, from, size), look_limit);
    co_return next.value_or(range.begin);
}

task<void> archive_store::advance_own() {
    const api::segment_range before = now().own;
    const std::uint64_t next = co_await first_unarchived(before);
    api::segment_range& own = now().own;
    if (own.timeline != before.timeline) co_return;
    own.begin = std::max(own.begin, next);
    own.end = std::max(own.begin, own.end);
}

}  // namespace repld
